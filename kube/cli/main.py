"""The top-level ``kube`` command group."""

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

from kube.base.version import VERSION
from kube.cli.flags.text import require_utf8_arguments

COMMANDS: Final = {
    "up": ("kube.cli.up.command", "Run a cluster, in the foreground unless --detach is given."),
    "list": ("kube.cli.clusters", "List the clusters of this user on this machine."),
    "down": ("kube.cli.clusters", "Stop clusters."),
    "kubeconfig": (
        "kube.cli.kubeconfig",
        "Print the running cluster's kubeconfig, or merge it into your own.",
    ),
    "env": (
        "kube.cli.token.command",
        "Print a running cluster's address and a token, for curl and browsers.",
    ),
    "why": ("kube.cli.why.command", "Explain why a pod is on its node, or why it is not running."),
    "simulate": (
        "kube.cli.simulate.command",
        "Run a scenario in virtual time, and report what happened to its pods.",
    ),
    "envtest": (
        "kube.cli.envtest.command",
        "Print a directory that replaces envtest's etcd and kube-apiserver.",
    ),
    "kind": ("kube.cli.kind.command", "Print a directory with a program that replaces kind."),
    "fault": ("kube.cli.testbench", "Inject faults into requests and watches, for tests."),
    "requests": ("kube.cli.testbench", "List what clients have done, or the role that they need."),
    "settled": ("kube.cli.testbench", "Wait until nothing writes to the cluster."),
    "advance": ("kube.cli.testbench", "Advance the cluster's clock, for tests."),
    "snapshot": ("kube.cli.testbench", "Save the cluster in a file for kube up --from."),
    "shake": (
        "kube.cli.shake.command",
        "Find an operator's bugs by running its test with one fault at a time.",
    ),
    "init": ("kube.cli.init", "Write a small project: an operator, a web application or what-if scenarios."),
    "crd": ("kube.cli.crd", "Print the CRDs of CustomResource classes as YAML."),
    "doctor": ("kube.cli.doctor", "Test each container runtime on this machine, and suggest fixes."),
    "version": ("kube.cli.version", "Print the version of this program and its Kubernetes version."),
    "bench": (
        "kube.cli.bench",
        "Run benchmarks, optionally against Kubernetes too, and compare their results.",
    ),
    "scheduler": ("kube.cli.components.scheduler", "Run a standalone scheduler against an API server."),
    "controller-manager": (
        "kube.cli.components.controller_manager",
        "Run a standalone controller manager against an API server.",
    ),
    "kubelet": ("kube.cli.components.kubelet", "Run a standalone node against an API server."),
    "image": ("kube.cli.image", "Pull, list, remove and import the images of real nodes."),
    "proxy": ("kube.cli.components.proxy", "Run a standalone kube-proxy against an API server."),
    "token": (
        "kube.cli.token.command",
        "Create, list and delete the tokens that machines use to join a cluster.",
    ),
    "join": ("kube.cli.join.command", "Make this machine a node of a cluster that runs elsewhere."),
    "dns": (
        "kube.cli.components.dns",
        "Run a standalone cluster DNS server against an API server.",
    ),
    "store": ("kube.cli.store", "Run and back up a standalone store."),
}
"""Maps each command to its module and one-line help, so that ``kube --help`` needs no imports."""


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
        if ctx.parent is None and args and args[0] not in (*self._table, *ctx.help_option_names, "--version"):
            from kube.cli.kubectl import reject_kubectl_command  # noqa: PLC0415  # lazy import: only needed for unknown commands

            reject_kubectl_command(args)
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
        with formatter.section("Commands"):
            formatter.write_dl([(name, text) for name, (_, text) in self._table.items()])


@click.group(
    cls=LazyGroup,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Start with: kube up",
)
@click.version_option(VERSION, package_name="kube-actors", message="%(package)s %(version)s")
def kube() -> None:
    """A whole Kubernetes in one process: API server, scheduler, controllers and nodes."""


def main() -> None:
    """The console script. A user error prints one line and exits with code 1 or 2, without a traceback."""
    # If stdout is closed, the next file opened would get descriptor 1. Let /dev/null take it.
    if sys.stdout is None:
        sys.stdout = Path(os.devnull).open("w", encoding="utf-8")  # noqa: SIM115  # stdout stays open until the process exits
    try:
        kube.main(prog_name="kube", standalone_mode=False)
    except click.UsageError as error:
        error.show()
        sys.exit(2)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except (click.Abort, KeyboardInterrupt):
        sys.exit(130)
    except MemoryError:
        click.echo("Error: out of memory. Use a smaller input, or give this process more memory.", err=True)
        sys.exit(1)
    except BrokenPipeError:
        sys.stderr.close()
        sys.exit(1)


if __name__ == "__main__":
    main()
