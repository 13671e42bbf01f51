"""Resolves IntOrString values. Modelled on GetScaledValueFromIntOrPercent in apimachinery's util/intstr."""

from kube.controllers.framework.interface import InvalidObjectError


def resolve_int_or_percent(value: int | str, whole: int, *, round_up: bool) -> int:
    """Returns an int unchanged, or applies a percentage to ``whole``. Raises InvalidObjectError."""
    if isinstance(value, int):
        return value
    if not value.endswith("%"):
        raise InvalidObjectError("invalid value for IntOrString: invalid type: string is not a percentage")
    try:
        percent = int(value[:-1])
    except ValueError:
        raise InvalidObjectError(f'invalid value for IntOrString: invalid value "{value}"') from None
    return -(-whole * percent // 100) if round_up else whole * percent // 100
