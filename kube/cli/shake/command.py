"""The command line of ``kube shake``."""

import re
import shlex
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from kube.base import logging
from kube.base.shell import split_command
from kube.cli.errors import CommandError
from kube.cli.flags.options import (
    add_image_registry_options,
    build_log_level_option,
    controllers_option,
    is_flag_set,
    output_option,
    runtime_option,
)
from kube.cli.flags.programs import host_image_option, load_image_rules
lazy from kube.cli.shake import project
lazy from kube.cli.shake.process import ShakeCommandRunner
lazy from kube.cli.shake.reports import ShakeReportWriter
lazy from kube.cluster.config import ClusterConfig
lazy from kube.sdk.manifest_reader import is_url
lazy from kube.shake.core.plan import validate_fault_pattern
lazy from kube.shake.settings import ShakeSetupError, build_settings

_CLUSTER_FLAGS: Final = ("nodes", "controllers", "runtime", "host_images", "plain_http", "registry_mirrors")
_REPLAY_COMMAND_FLAGS: Final = (
    "setup",
    "samples",
    "programs",
    "programs_file",
    "test",
    "ignore",
    "runs",
    "quiet",
    "patience",
    "timeout",
    *_CLUSTER_FLAGS,
)
"""The flags that are copied into the suggested ``kube shake --replay`` command."""
_CONFLICTING_FLAGS: Final = frozendict(
    {
        "replay": ("only", "shard", "list", "accept"),
        "list": ("junit", "known"),
    }
)
"""Maps a flag to the flags that have no effect when it is given."""


def _parse_shard(_context: click.Context, _parameter: click.Parameter, text: str) -> tuple[int, int]:
    found = re.fullmatch(r"([0-9]{1,6})/([0-9]{1,6})", text)
    if found is None or not 1 <= int(found[1]) <= int(found[2]):
        raise click.BadParameter(f"give a shard from 1 and the number of shards, as in 2/4, not {text!r}")
    return int(found[1]), int(found[2])


class _PathOrUrl(click.Path):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return value if is_url(value) else super().convert(value, param, ctx)


@click.command(context_settings={"allow_interspersed_args": False})
@click.argument("operator", metavar="[-- OPERATOR...]", nargs=-1, type=click.UNPROCESSED)
@click.option(
    "--test",
    metavar="COMMAND",
    help="A shell command that changes objects and waits for the operator's work.",
)
@click.option(
    "--setup",
    multiple=True,
    type=_PathOrUrl(path_type=Path, exists=True),
    help="Manifests to apply before the operator starts: a file or its URL, a folder, a kustomize folder or a Helm chart. "
    "Can be repeated.",
)
@click.option(
    "--samples",
    multiple=True,
    type=_PathOrUrl(path_type=Path, exists=True),
    help="Sample custom resources. The command changes their fields one at a time. Without --test, it also "
    "generates the test from them. Can be repeated.",
)
@click.option(
    "--program",
    "programs",
    multiple=True,
    metavar="IMAGE=COMMAND",
    help="Run this command for the pods with this image, as kube up does. Can be repeated. If you give no "
    "OPERATOR command after --, the first --program is the operator. A Deployment in --setup must then use "
    "IMAGE, and the operator runs as its pod.",
)
@click.option(
    "--programs",
    "programs_file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A YAML file that maps images to programs, for pods other than the operator's.",
)
@click.option(
    "--ignore",
    multiple=True,
    metavar="[KIND:]FIELD",
    help="A field or a kind not to compare, such as Site:status.lastSync or Secret. Can be repeated.",
)
@click.option(
    "--only",
    multiple=True,
    metavar="TRIAL",
    help="Run only one kind of trial: kill, lose-answer, fail, conflict, hold, hide, stale, fail-read, "
    "timeout-read, change, rbac or baseline. Or give a trial's name, with * as a wildcard. Can be repeated.",
)
@click.option("--replay", metavar="TRIAL", help="Run this trial, and leave its cluster running until Ctrl-C.")
@click.option(
    "--list", is_flag=True, help="Run the test without faults, and print the trials instead of running them."
)
@click.option(
    "--shard",
    metavar="I/N",
    default="1/1",
    callback=_parse_shard,
    help="Run one part of the trials, such as 2/4.",
)
@click.option(
    "--junit", type=click.Path(path_type=Path, dir_okay=False), help="Write the result as JUnit XML."
)
@click.option(
    "--known",
    type=click.Path(path_type=Path, dir_okay=False),
    help="A file of accepted findings, which are reported but do not fail the run.",
)
@click.option("--accept", is_flag=True, help="Record this run's findings in the --known file.")
@click.option(
    "--jobs",
    "-j",
    type=int,
    help="The number of concurrent trials.  [default: as many as the processors and the memory allow]",
)
@click.option(
    "--budget",
    metavar="DURATION",
    help="Start no more trials after this time, such as 5m. Running trials get extra time: --timeout or the "
    "length of a fault-free run, whichever is longer.",
)
@click.option(
    "--min-coverage",
    metavar="SHARE",
    default="10%",
    show_default=True,
    help='The share of the planned trials that must be conclusive, which means the verdict "clean" or '
    '"finding".',
)
@click.option("--runs", default=3, show_default=True, help="The number of baseline runs without faults.")
@click.option(
    "--quiet",
    metavar="DURATION",
    default="500ms",
    show_default=True,
    help="The time without changes after which the operator's work counts as done.",
)
@click.option(
    "--patience",
    metavar="DURATION",
    default="10s",
    show_default=True,
    help="How long the operator gets to correct a wrong state. It should be longer than the operator's "
    "back-off and polling period.",
)
@click.option(
    "--timeout",
    metavar="DURATION",
    default="60s",
    show_default=True,
    help="How long to wait for the operator to start, and for writes to stop. A test counts as hung if no "
    "object changes for this long.",
)
@click.option(
    "--nodes", type=click.IntRange(min=0), default=1, show_default=True, help="The number of nodes."
)
@runtime_option
@host_image_option
@add_image_registry_options
@controllers_option
@output_option
@build_log_level_option("error")  # hide warnings, since the injected faults cause them
def shake(replay: str | None, output: str, log_level: str, **flags: Any) -> None:
    """Find an operator's bugs by running its test with one fault at a time.

    A trial is a test run with one fault. The operator is killed after a write, loses a response, gets an
    error, misses a state, or sees a delayed or stale one. If the cluster ends in a different state than
    without faults, that is a finding. The operator and the test find their cluster through $KUBECONFIG.

    \b
      kube shake -- ./bin/manager    # in a kubebuilder project
      kube shake --setup chart --program 'example.com/operator=./operator' --samples site.yaml
      kube shake --setup config/crd --test ./create-and-scale.sh -- python websites.py

    The exit status is 1 for findings that you have not accepted (see --known), and 2 if the test can't pass
    even without faults. It is 3 if a trial was "not reached" (its fault never happened) or "not confirmed"
    (inconclusive). It is also 3 if fewer than --min-coverage of the trials were conclusive, or if one kind of
    fault had no conclusive trial.
    """  # noqa: D301  # click keeps the lines of a paragraph that begins with a backspace
    for name, others in _CONFLICTING_FLAGS.items():
        for other in filter(is_flag_set, others if is_flag_set(name) else ()):
            raise click.UsageError(f"--{other} has no effect with --{name}: leave out --{other}")
    is_listing = flags.pop("list")
    files = {name: flags.pop(name) for name in ("junit", "known", "accept")}
    command = partial(
        _format_replay_command,
        [word for name in _REPLAY_COMMAND_FLAGS for word in _flag_to_args(name, flags[name])],
        flags["operator"],
    )
    try:
        flags["image"], flags["operator"], programs = _parse_programs(
            flags.pop("programs"), flags["operator"]
        )
        if replay is not None:
            validate_fault_pattern(replay)
        if flags["test"] is None:
            project.fill_flags_from_project_layout(flags)
        if flags["setup"] and not (flags["image"] or programs or flags["programs_file"]):
            project.replace_operator_with_webhooks(flags)
        cluster = {name: flags.pop(name) for name in _CLUSTER_FLAGS}
        cluster["programs"] = load_image_rules(programs, flags.pop("programs_file"))
        ClusterConfig(**cluster)  # raises ValueError for flags that don't go together
        settings = build_settings(**flags, cluster=cluster, replay=command)
        process = ShakeCommandRunner(settings, ShakeReportWriter(as_json=output == "json", **files))
    except (ValueError, ShakeSetupError, CommandError) as error:
        raise click.UsageError(str(error)) from None
    logging.configure(level=log_level.upper())
    process.run(replay, is_listing=is_listing)


def _parse_programs(
    programs: tuple[str, ...], words: tuple[str, ...]
) -> tuple[str, tuple[str, ...], tuple[str, ...]]:
    """Returns the operator's image (or ""), its command, and the rules for other pods. Raises ValueError."""
    is_repeated = any(tuple(split_command(each.partition("=")[2])) == words for each in programs if words)
    if is_repeated or not (programs or words):
        raise ValueError("give the operator's command once: after --, or with --program IMAGE=COMMAND")
    if words:
        return "", words, programs
    image, _, command = programs[0].partition("=")
    if not image or not command.strip():
        raise ValueError(
            f"--program takes IMAGE=COMMAND, as in controller=./bin/manager, not {programs[0]!r}"
        )
    return image, tuple(split_command(command)), programs[1:]


def _flag_to_args(name: str, value: Any) -> list[str]:
    """Rebuilds the command-line arguments for a flag, or returns [] if the user did not set it."""
    if not is_flag_set(name):
        return []
    if name == "controllers":
        value = ",".join(value)
    elif name == "registry_mirrors":
        value = tuple(f"{registry}={url}" for registry, urls in value.items() for url in urls)
    flag = next(each.opts[0] for each in click.get_current_context().command.params if each.name == name)
    values = value if isinstance(value, tuple) else (value,)
    return [word for each in values for word in (flag, str(each))]


def _format_replay_command(flags: list[str], operator: tuple[str, ...], trial: str) -> str:
    return shlex.join(["kube", "shake", *flags, "--replay", trial, *(["--", *operator] if operator else [])])
