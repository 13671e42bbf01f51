"""Validates probes, lifecycle hooks and their handlers.

Source of the semantics: pkg/apis/core/validation, KEP-3960 (sleep), KEP-4960 (stop signals).
"""

from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation import checks
from kube.api.validation_base.field import Field
from kube.apimachinery import names

_MULTIPLE_HANDLERS_MESSAGE: Final = "may not specify more than 1 handler type"
_SCHEMES: Final = ("HTTP", "HTTPS")


def validate_liveness_probe(probe: v1.Probe, grace_period: int | None, field: Field) -> None:
    """Validates a liveness or startup probe."""
    _validate_probe(probe, grace_period, field)
    if probe.success_threshold != 1:
        field.child("successThreshold").report_invalid(probe.success_threshold, "must be 1")


def validate_readiness_probe(probe: v1.Probe, grace_period: int | None, field: Field) -> None:
    _validate_probe(probe, grace_period, field)
    if (seconds := probe.termination_grace_period_seconds) is not None:
        field.child("terminationGracePeriodSeconds").report_invalid(
            seconds, "must not be set for readinessProbes"
        )


def _validate_probe(probe: v1.Probe, grace_period: int | None, field: Field) -> None:
    _validate_handler(probe, grace_period, field)
    field.check_non_negative_attributes(probe, "initial_delay_seconds", "timeout_seconds", "period_seconds")
    field.check_non_negative_attributes(probe, "success_threshold", "failure_threshold")
    seconds = probe.termination_grace_period_seconds
    if seconds is not None and seconds <= 0:
        field.child("terminationGracePeriodSeconds").report_invalid(seconds, "must be greater than 0")


def validate_lifecycle(lifecycle: v1.Lifecycle, grace_period: int | None, os_name: str, field: Field) -> None:
    """Validates a container's lifecycle hooks and stop signal. ``os_name`` is the pod's ``os.name``, or "" if
    it is not set.
    """
    if lifecycle.post_start is not None:
        _validate_handler(lifecycle.post_start, grace_period, field.child("postStart"))
    if lifecycle.pre_stop is not None:
        _validate_handler(lifecycle.pre_stop, grace_period, field.child("preStop"))
    if lifecycle.stop_signal is not None:
        _validate_stop_signal(lifecycle.stop_signal, os_name, field.child("stopSignal"))


def _validate_handler(
    handler: v1.Probe | v1.LifecycleHandler, grace_period: int | None, field: Field
) -> None:
    """Requires exactly one action. If several are set, only the first is validated."""
    own = "grpc" if isinstance(handler, v1.Probe) else "sleep"
    given = field.non_null_attributes_with_paths(handler, "exec", "http_get", "tcp_socket", own)
    if not given:
        field.required("must specify a handler type")
        return
    at, action = given[0]
    match action:
        case v1.ExecAction():
            at.require_attributes(action, "command")
        case v1.HTTPGetAction():
            _validate_http_get(action, at)
        case v1.TCPSocketAction() | v1.GRPCAction():
            checks.validate_port_number_or_name(action.port, at.child("port"))
        case v1.SleepAction() if grace_period is not None:
            _validate_sleep(action.seconds, grace_period, at)
    for at, _ in given[1:]:
        at.forbidden(_MULTIPLE_HANDLERS_MESSAGE)


def _validate_sleep(seconds: int, grace_period: int, field: Field) -> None:
    limit = f"less than terminationGracePeriodSeconds ({grace_period})"
    if "PodLifecycleSleepActionAllowZero" in field.features:
        if not 0 <= seconds <= grace_period:
            field.report_invalid(seconds, f"must be non-negative and {limit}")
    elif not 0 < seconds <= grace_period:
        hint = "Enable AllowPodLifecycleSleepActionZeroValue feature gate for zero sleep."
        field.report_invalid(seconds, f"must be greater than 0 and {limit}. {hint}")


def _validate_http_get(action: v1.HTTPGetAction, field: Field) -> None:
    if not action.path:
        field.child("path").required()
    checks.validate_port_number_or_name(action.port, field.child("port"))
    field.child("scheme").check_enum(action.scheme, _SCHEMES)
    for header in action.http_headers:
        field.child("httpHeaders").check(header.name, names.check_http_header_name)


_SIGNALS: Final = (
    "ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT SEGV STKFLT STOP SYS TERM"
    " TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ RTMIN RTMAX"
)
_LINUX_SIGNALS: Final = frozenset(
    {
        *(f"SIG{name}" for name in _SIGNALS.split()),
        *(f"SIGRTMIN+{n}" for n in range(1, 16)),
        *(f"SIGRTMAX-{n}" for n in range(1, 15)),
    }
)
_WINDOWS_SIGNALS: Final = ("SIGKILL", "SIGTERM")


def _validate_stop_signal(signal: str, os_name: str, field: Field) -> None:
    if not os_name:
        field.forbidden("may not be set for containers with empty `spec.os.name`")
    else:
        field.check_enum(signal, _WINDOWS_SIGNALS if os_name == "windows" else sorted(_LINUX_SIGNALS))
