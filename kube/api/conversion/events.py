"""Converts Events between the core group and ``events.k8s.io/v1``, which differ only in field names.

Source of the semantics: pkg/apis/events/v1/conversion.go; KEP-383.
"""

from typing import Final

from msgspec.structs import asdict

from kube.api.types import core_v1, events_v1

_CORE_TO_EVENTS_V1_FIELDS: Final = frozendict(
    {
        **{
            name: name
            for name in (
                "metadata",
                "event_time",
                "reporting_instance",
                "action",
                "reason",
                "related",
                "type",
            )
        },
        **{name: f"deprecated_{name}" for name in ("source", "first_timestamp", "last_timestamp", "count")},
        "reporting_component": "reporting_controller",
        "involved_object": "regarding",
        "message": "note",
    }
)
"""Maps the attributes of a core Event to their names in events.k8s.io. ``series`` is converted separately,
because its type differs.
"""


def to_events_v1(event: core_v1.Event) -> events_v1.Event:
    series = None if event.series is None else events_v1.EventSeries(**asdict(event.series))
    return events_v1.Event(
        series=series, **{new: getattr(event, old) for old, new in _CORE_TO_EVENTS_V1_FIELDS.items()}
    )


def from_events_v1(event: events_v1.Event) -> core_v1.Event:
    series = None if event.series is None else core_v1.EventSeries(**asdict(event.series))
    return core_v1.Event(
        series=series, **{old: getattr(event, new) for old, new in _CORE_TO_EVENTS_V1_FIELDS.items()}
    )
