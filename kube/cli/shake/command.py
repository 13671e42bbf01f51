"""``kube shake``: its flags."""

import shlex
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from kube.base import logging
from kube.cli.flags.options import controllers_option, is_given, log_level, output_option

_REPLAYED: Final = ("setup", "test", "ignore", "runs", "quiet", "patience", "timeout", "nodes", "controllers")
"""The flags that a replay needs."""


@click.command(context_settings={"allow_interspersed_args": False})
@click.argument("operator", metavar="-- OPERATOR...", nargs=-1, required=True, type=click.UNPROCESSED)
@click.option(
    "--test",
    required=True,
    metavar="COMMAND",
    help="A line for the shell that changes objects and waits for the operator's work.",
)
@click.option(
    "--setup",
    multiple=True,
    type=click.Path(path_type=Path, exists=True),
    help="A file or folder of manifests to apply before the operator starts. Can be repeated.",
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
    help="Run only these trials: kill, lose-answer, fail, conflict, hold, hide, stale, or names with *. Can be repeated.",
)
@click.option("--replay", metavar="TRIAL", help="Run this trial, and leave its cluster running until Ctrl-C.")
@click.option("--jobs", "-j", type=int, help="Trials at a time.  [default: three for each core, at most 8]")
@click.option("--budget", metavar="DURATION", help="Begin no trial after this time, such as 5m.")
@click.option("--runs", default=3, show_default=True, help="Runs without faults to learn from.")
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
    help="The time that a wrong state must last. It should be longer than the operator's back-off.",
)
@click.option(
    "--timeout",
    metavar="DURATION",
    default="60s",
    show_default=True,
    help="The limit for the operator's start, for the test, and for the cluster to settle.",
)
@click.option("--nodes", type=click.IntRange(min=0), default=1, show_default=True, help="Simulated nodes.")
@controllers_option
@output_option
@log_level("error")  # the warnings would be about the faults
def shake(replay: str | None, output: str, log_level: str, **flags: Any) -> None:
    """Find an operator's bugs by running its test with one fault at a time.

    The operator is killed after each of its writes, loses answers, is refused, and sees late, missed and old states.
    Each trial must end as the runs without faults do. The operator and the test find their cluster through $KUBECONFIG.

    \b
      kube shake --setup config/crd --test ./create-and-scale.sh -- python operator.py

    The exit status is 1 if there are findings, and 2 if the test can't pass even without faults.
    """  # noqa: D301  # click keeps the lines of a paragraph that begins with a backspace
    from kube.cli.shake.process import ShakeProcess  # noqa: PLC0415  # help comes without the cluster
    from kube.shake.settings import settings_of  # noqa: PLC0415  # as above

    if replay is not None and flags["only"]:
        raise click.UsageError("--replay names one trial: leave out --only")
    command = partial(
        _replay_command, [word for name in _REPLAYED for word in _words(name, flags[name])], flags["operator"]
    )
    cluster = {name: flags.pop(name) for name in ("nodes", "controllers")}
    try:
        process = ShakeProcess(
            settings_of(**flags, cluster=cluster, replay=command), as_json=output == "json"
        )
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    logging.configure(level=log_level.upper())
    process.run(replay)


def _words(name: str, value: Any) -> list[str]:
    """A flag as the user has given it."""
    if not is_given(name):
        return []
    values = [",".join(value)] if name == "controllers" else value if isinstance(value, tuple) else [value]
    return [word for each in values for word in (f"--{name}", str(each))]


def _replay_command(flags: list[str], operator: tuple[str, ...], trial: str) -> str:
    return shlex.join(["kube", "shake", *flags, "--replay", trial, "--", *operator])
