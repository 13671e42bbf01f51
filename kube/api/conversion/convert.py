"""Converts an object of one version to another version."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.api.conversion.autoscaling import hpa_from_v1, hpa_to_v1
from kube.api.conversion.events import from_events_v1, to_events_v1
from kube.api.types import autoscaling_v1, autoscaling_v2, core_v1, events_v1

CONVERSIONS: Final[Mapping[tuple[type, type], Callable[[Any], Any]]] = frozendict(
    {
        (autoscaling_v1.HorizontalPodAutoscaler, autoscaling_v2.HorizontalPodAutoscaler): hpa_from_v1,
        (autoscaling_v2.HorizontalPodAutoscaler, autoscaling_v1.HorizontalPodAutoscaler): hpa_to_v1,
        (core_v1.Event, events_v1.Event): to_events_v1,
        (events_v1.Event, core_v1.Event): from_events_v1,
    }
)
"""Maps each (source type, target type) pair to its conversion function."""


def convert_api_version(obj: Any, cls: type) -> Any:
    """Converts ``obj`` to the type ``cls``. Raises LookupError if there is no conversion."""
    if type(obj) is cls:
        return obj
    function = CONVERSIONS.get((type(obj), cls))
    if function is None:
        raise LookupError(f"no conversion from {type(obj).__name__} to {cls.__module__}.{cls.__name__}")
    return function(obj)
