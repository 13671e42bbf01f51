"""A container script, given in Python or in a file. It is serialized as the annotations that ``behaviour``
reads. Does no I/O.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import asdict, force_setattr

from kube.apimachinery.config_files import FieldError
from kube.cri.simulated.behaviour import PREFIX, validate_annotation_value

if TYPE_CHECKING:
    from kube.cri.simulated.distributions import Distribution, Weighted
    from kube.cri.simulated.timelines import Phase

    Duration = float | str | Distribution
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
    """Scripts a simulated container. The fields are the annotation keys described in
    docs/guides/simulated-nodes.md. A list gives one value per container start or, for resource usage and
    probe results, the phases of a timeline. Raises FieldError if a value is invalid.
    """

    start_delay: Durations | None = None
    run_time: Durations | None = None
    exit_code: ExitCodes | None = None
    stop_delay: Durations | None = None
    stop_exit_code: ExitCodes | None = None
    readiness_delay: Durations | None = None
    readiness: Outcomes | None = None
    liveness_fail_after: Durations | None = None
    liveness: Outcomes | None = None
    startup_delay: Durations | None = None
    startup: Outcomes | None = None
    create_error: str | None = None
    termination_message: str | None = None
    cpu_usage: Amounts | None = None
    memory_usage: Amounts | None = None
    logs: Lines | None = None
    log_interval: Duration | None = None
    log_repeat: Count | None = None
    exec: Lines | None = None
    image_pull_delay: Duration | None = None
    image_pull_failures: Count | None = None
    seed: Count | None = None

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
                    raise FieldError(key, str(error)) from None
                force_setattr(self, name, text)

    @property
    def annotations(self) -> Mapping[str, str]:
        """The script as pod annotations."""
        return {f"{PREFIX}{key}": text for key, text in self.texts.items()}

    @property
    def texts(self) -> Mapping[str, str]:
        """Maps each key that is set to its value as a string."""
        return {name.replace("_", "-"): text for name, text in asdict(self).items() if text is not None}


def _to_annotation_value(value: Any, separator: str) -> str:
    if isinstance(value, list | tuple):
        return separator.join([_to_annotation_value(each, separator) for each in value])
    return str(value).lower() if isinstance(value, bool) else str(value)
