"""Defines a simulated container's behaviour in Python or in a file, and converts the definition to pod
annotations. Does no I/O.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import asdict, force_setattr

from kube.apimachinery.config_files import ConfigFieldError
from kube.base.durations import Span, unwrap_timedelta
from kube.cri.simulated.behaviour import PREFIX, validate_annotation_value

if TYPE_CHECKING:
    from kube.cri.simulated.distributions import Distribution, Weighted
    from kube.cri.simulated.timelines import Phase

    Duration = Span | Distribution
    Durations = Duration | Sequence[Duration]
    ExitCodes = int | str | Weighted | Sequence[int | str | Weighted]
    Amounts = float | str | Phase | Sequence[Phase | str]
    Outcomes = bool | str | Phase | Sequence[Phase | str]
    Count = int | str
    Lines = str | Sequence[str]
else:
    Duration = Durations = ExitCodes = Amounts = Outcomes = Count = Lines = Any


class Script(
    Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True, rename="kebab"
):
    """Defines the behaviour of a simulated container. The fields are the annotation keys described in
    docs/guides/simulated-nodes.md. Raises FieldError if a value is invalid.

    A duration is a number of seconds, a string such as ``500ms``, a timedelta, or a distribution.

    If a field is set to a list, the first value applies to the container's first start, the second to its
    second start, and so on. For resource usage and probe results, a list instead gives the values over time.
    """

    start_delay: Durations | None = None
    """The time from the container's creation until it runs."""
    run_time: Durations | None = None
    """The time from the container's start until it exits."""
    exit_code: ExitCodes | None = None
    """The exit code when the container exits on its own: 0 to 255, or a signal such as ``SIGSEGV``."""
    stop_delay: Durations | None = None
    """The time that the container takes to exit after SIGTERM. If the grace period ends first, the container
    is killed.
    """
    stop_exit_code: ExitCodes | None = None
    """The exit code when the container is stopped."""
    readiness_delay: Durations | None = None
    """The time from the container's start until it is ready, even without a readiness probe."""
    readiness: Outcomes | None = None
    """Whether the container is ready. This setting also applies to containers that have no readiness probe."""
    liveness_fail_after: Durations | None = None
    """The time from the container's start until its liveness probe fails."""
    liveness: Outcomes | None = None
    """Whether the simulated container's liveness probe succeeds."""
    startup_delay: Durations | None = None
    """The time from the container's start until its startup probe succeeds."""
    startup: Outcomes | None = None
    """Whether the startup probe succeeds."""
    create_error: str | None = None
    """If set, creating the container fails with ``CreateContainerError`` and this message."""
    termination_message: str | None = None
    """The message in the container's ``state.terminated``."""
    cpu_usage: Amounts | None = None
    """The CPU that the container uses, as a quantity such as ``250m``. The default is ``1m``."""
    memory_usage: Amounts | None = None
    """The memory that the container uses, as a quantity such as ``64Mi``. Above its limit, it is OOMKilled."""
    logs: Lines | None = None
    """The lines of the container's log."""
    log_interval: Duration | None = None
    """The time between log lines. By default, all lines are there from the start."""
    log_repeat: Count | None = None
    """How many times the log lines are written: a number or ``forever``."""
    exec: Lines | None = None
    """Sample commands with their output. The simulated container replies to ``kubectl exec`` from this transcript."""
    image_pull_delay: Duration | None = None
    """How long each image pull takes. Setting this also makes the node pull the pod's images, instead of
    treating them as present.
    """
    image_pull_failures: Count | None = None
    """How many image pulls fail before one succeeds: a number or ``forever``."""
    seed: Count | None = None
    """If set, a container's random values depend only on this seed, the pod and container names, and how
    often the container has started.
    """

    def __post_init__(self) -> None:
        for name, value in asdict(self).items():
            if value is not None:
                key, text = (
                    name.replace("_", "-"),
                    _to_annotation_value(value, "\n" if name in ("logs", "exec") else ", "),
                )
                try:
                    validate_annotation_value(key, text)
                except ValueError as error:
                    raise ConfigFieldError(key, str(error)) from None
                force_setattr(self, name, text)

    @property
    def annotations(self) -> Mapping[str, str]:
        """The script as pod annotations."""
        return {f"{PREFIX}{key}": text for key, text in self.specified_fields_as_strings.items()}

    @property
    def specified_fields_as_strings(self) -> Mapping[str, str]:
        """The fields that are not None, as strings, keyed by their kebab-case names."""
        return {name.replace("_", "-"): text for name, text in asdict(self).items() if text is not None}


def _to_annotation_value(value: Any, separator: str) -> str:
    if isinstance(value, list | tuple):
        return separator.join([_to_annotation_value(each, separator) for each in value])
    return str(value).lower() if isinstance(value, bool) else str(unwrap_timedelta(value))
