"""The top-level ``kube`` command group."""

import gc
import io
import os
import signal
import sys
import threading
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import click
lazy from click.shell_completion import CompletionItem

from kube.base.version import VERSION
from kube.cli.flags.text import require_utf8_arguments
lazy from kube.cli.kubectl import reject_other_tools_command

COMMANDS: Final = {
    "up": ("kube.cli.up.command", "Run a cluster, in the foreground unless --detach is given."),
    "list": ("kube.cli.clusters", "List the clusters of this user on this machine."),
    "down": ("kube.cli.clusters", "Stop clusters."),
    "data": ("kube.cli.data", "Back up, restore or delete a data directory, with its volumes."),
    "kubeconfig": (
        "kube.cli.kubeconfig",
        "Print the running cluster's kubeconfig, or merge it into your own.",
    ),
    "env": (
        "kube.cli.env",
        "Print a running cluster's address and a token, for curl and browsers.",
    ),
    "dashboard": ("kube.cli.dashboard", "Print the link to a running cluster's dashboard."),
    "why": ("kube.cli.why.command", "Explain why a pod is on its node, or why it is not running."),
    "doctor": ("kube.cli.doctor", "Test each container runtime on this machine, and suggest fixes."),
    "version": ("kube.cli.version", "Print the version of this program and its Kubernetes version."),
    "init": ("kube.cli.init", "Write a small project: an operator, a web application or what-if scenarios."),
    "crd": ("kube.cli.crd", "Print the CRDs of CustomResource classes as YAML."),
    "envtest": (
        "kube.cli.envtest.command",
        "Print a directory that replaces envtest's etcd and kube-apiserver.",
    ),
    "kind": ("kube.cli.kind.command", "Print a directory with a program that replaces kind."),
    "shake": (
        "kube.cli.shake.command",
        "Find an operator's bugs by running its test with one fault at a time.",
    ),
    "fault": ("kube.cli.testbench", "Inject faults into the API and the store, for tests."),
    "requests": ("kube.cli.testbench", "List what clients have done, or the role that they need."),
    "settled": ("kube.cli.testbench", "Wait until nothing writes to the cluster."),
    "advance": ("kube.cli.testbench", "Advance the cluster's clock, for tests."),
    "snapshot": ("kube.cli.testbench", "Save the cluster in a file for kube up --from."),
    "simulate": (
        "kube.cli.simulate.command",
        "Run a scenario in virtual time, and report what happened to its pods.",
    ),
    "bench": (
        "kube.cli.bench.command",
        "Measure your workload or operator on any cluster, and compare the results.",
    ),
    "image": ("kube.cli.image", "Pull, list, remove and import container images for real nodes."),
    "program": ("kube.cli.program", "Run an application or a coroutine function as a container's command."),
    "token": (
        "kube.cli.token",
        "Create, list and delete the tokens that machines use to join a cluster.",
    ),
    "join": ("kube.cli.join", "Make this machine a node of a cluster that runs elsewhere."),
    "store": ("kube.cli.store", "Run and back up a standalone store."),
    "scheduler": ("kube.cli.components.scheduler", "Run a standalone scheduler against an API server."),
    "controller-manager": (
        "kube.cli.components.controller_manager",
        "Run a standalone controller manager against an API server.",
    ),
    "kubelet": (
        "kube.cli.components.kubelet",
        "Run one node, or many simulated ones, against an API server.",
    ),
    "proxy": ("kube.cli.components.proxy", "Run a standalone kube-proxy against an API server."),
    "dns": ("kube.cli.components.dns", "Run a standalone cluster DNS server against an API server."),
}
"""Maps each command to its module and one-line help, so that ``kube --help`` needs no imports."""
_HEADINGS: Final = frozendict(
    {
        "up": "Run a cluster",
        "init": "Write and test operators",
        "simulate": "Simulate and measure",
        "image": "Real nodes",
        "store": "Standalone components",
    }
)
"""Maps the first command of each section of ``kube --help`` to its heading."""


def _import_interruptibly(name: str) -> ModuleType:
    """Imports a module with SIGINT set to kill the process, because the import system can swallow a
    KeyboardInterrupt.
    """
    if os.name == "nt" or threading.current_thread() is not threading.main_thread():
        return import_module(name)
    handler = signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        return import_module(name)
    finally:
        signal.signal(signal.SIGINT, handler)


class LazyGroup(click.Group):
    """Imports a command's module only when the command is invoked. ``table`` has the format of ``COMMANDS``."""

    def __init__(self, *args: Any, table: Mapping[str, tuple[str, str]] = COMMANDS, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._table = table

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if args[:1] == ["help"] and not ctx.resilient_parsing:
            args = [*args[1:], "--help"]
        known = (*self._table, *ctx.help_option_names, "--version")
        if ctx.parent is None and args and args[0] not in known and not ctx.resilient_parsing:
            reject_other_tools_command(args)
        return super().parse_args(ctx, args)

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002  # click's signature
        return list(self._table)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:  # noqa: ARG002  # click's signature
        if cmd_name not in self._table:
            return None
        objects = vars(_import_interruptibly(self._table[cmd_name][0])).values()
        command = next(each for each in objects if isinstance(each, click.Command) and each.name == cmd_name)
        return require_utf8_arguments(command)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:  # noqa: ARG002  # click's signature
        sections: list[tuple[str, list[tuple[str, str]]]] = []
        for name, (_, text) in self._table.items():
            if not sections or (self._table is COMMANDS and name in _HEADINGS):
                sections.append((_HEADINGS[name] if self._table is COMMANDS else "Commands", []))
            sections[-1][1].append((name, text))
        for heading, rows in sections:
            with formatter.section(heading):
                formatter.write_dl(rows)

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Completes the names from the table. click would import every command for its help."""
        names = [
            CompletionItem(name, help=text)
            for name, (_, text) in self._table.items()
            if name.startswith(incomplete)
        ]
        return [*names, *click.Command.shell_complete(self, ctx, incomplete)]


@click.group(
    cls=LazyGroup,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Start with: kube up",
)
@click.version_option(VERSION, package_name="kube-actors", message="%(package)s %(version)s")
def kube() -> None:
    """A whole Kubernetes in one process: API server, scheduler, controllers and nodes."""


def _suggest_detach(error: click.UsageError) -> click.UsageError:
    """Click finds no similar option for ``-d``, which other tools have."""
    is_guess = isinstance(error, click.NoSuchOption) and error.option_name == "-d"
    if (
        is_guess
        and error.ctx is not None
        and any("--detach" in each.opts for each in error.ctx.command.params)
    ):
        return click.UsageError("No such option '-d'. Did you mean '--detach'?", error.ctx)
    return error


def main() -> None:
    """The console script. A user error prints one line and exits with code 1 or 2, without a traceback."""
    # If stdout is closed, the next file opened would get descriptor 1. Let /dev/null take it.
    if sys.stdout is None:
        sys.stdout = Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115  # stdout stays open until the process exits
    if os.name == "nt":  # pipes and files default to a legacy code page, which lacks most characters
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding="utf-8", errors=stream.errors)
    gc.set_threshold(20_000)  # a command begins with imports, which create many objects and little garbage
    try:
        kube.main(prog_name="kube", standalone_mode=False)
    except click.UsageError as error:
        _suggest_detach(error).show()
        sys.exit(2)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except click.Abort, KeyboardInterrupt:
        sys.exit(130)
    except MemoryError:
        click.echo("Error: out of memory. Use a smaller input, or give this process more memory.", err=True)
        sys.exit(1)
    except BrokenPipeError:
        sys.stderr.close()
        sys.exit(1)


if __name__ == "__main__":
    main()
