"""Upstream's leader election flags, for components that must have only one active instance."""

from collections.abc import Callable
from typing import Any, Final

import click

lazy from kube.apimachinery.time import duration_seconds
lazy from kube.client.leaderelection.candidate import ElectionConfig


class _Duration(click.ParamType):  # type: ignore[type-arg]  # generic in some versions of click
    """A duration in seconds, written as in Go: ``15s``, ``1m30s``, ``500ms``."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        try:
            return duration_seconds(value)
        except ValueError:
            self.fail(f"{value!r} is not a duration; write it like 15s or 1m30s", param, ctx)


DURATION: Final = _Duration()

_DURATIONS: Final = frozendict(
    {
        "lease-duration": (
            "15s",
            "How long other processes wait after the Lease's last renewal before they take over.",
        ),
        "renew-deadline": ("10s", "How long this process keeps leading after the Lease's last renewal."),
        "retry-period": ("2s", "How often the Lease is renewed."),
    }
)


def add_leader_election_options[C: Callable[..., Any]](function: C) -> C:
    """Adds the options ``leader_elect``, ``lease_duration``, ``renew_deadline`` and ``retry_period``, to be
    passed to ``build_election_config``.
    """
    for name, (default, text) in reversed(_DURATIONS.items()):
        flags = f"--leader-elect-{name}", name.replace("-", "_")
        function = click.option(*flags, default=default, show_default=True, type=DURATION, help=text)(
            function
        )
    return click.option(
        "--leader-elect",
        is_flag=False,
        flag_value="true",
        default="true",
        show_default=True,
        type=click.BOOL,
        help="Run the scheduler or controllers only while this process holds their leader election Lease. With "
        "false, always run them.",
    )(function)


def make_lease_options_decorator[C: Callable[..., Any]](name: str) -> Callable[[C], C]:
    """Adds the ``lease_name`` and ``lease_namespace`` options."""

    def add_options(function: C) -> C:
        function = click.option(
            "--leader-elect-resource-namespace",
            "lease_namespace",
            default="kube-system",
            show_default=True,
            help="The Lease's namespace.",
        )(function)
        return click.option(
            "--leader-elect-resource-name",
            "lease_name",
            help=f"The Lease's name.  [default: {name}]",
        )(function)

    return add_options


def build_election_config(
    leader_elect: bool, lease_duration: float, renew_deadline: float, retry_period: float
) -> Any:
    """Returns an ElectionConfig, or False if leader election is off. Raises click.UsageError for inconsistent
    durations.
    """
    if not leader_elect:
        return False
    try:
        return ElectionConfig(lease_duration, renew_deadline, retry_period)
    except ValueError as error:
        raise click.UsageError(
            f"leader election: {error}. Change one of --leader-elect-lease-duration={lease_duration:g}s, "
            f"--leader-elect-renew-deadline={renew_deadline:g}s and --leader-elect-retry-period={retry_period:g}s"
        ) from None
