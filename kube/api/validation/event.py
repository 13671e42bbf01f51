"""Validates Events.

Both core/v1 and events.k8s.io/v1 write the same stored kind, and the newer API has stricter rules.

Source of the semantics: pkg/apis/core/validation (events.go), KEP-383.
"""

from typing import Final

from kube.api.types.core_v1 import Event
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_REPORTING_COMPONENT_FIELD: Final = "reportingComponent"
_REPORTING_CONTROLLER_FIELD: Final = "reportingController"
_MAX_FIELD_LENGTH: Final = 128
_MAX_NOTE_LENGTH: Final = 1024
_NAMESPACE_MISMATCH_MESSAGE: Final = "does not match event.namespace"


def validate_event(event: Event, field: Field) -> None:
    """Validates an Event created through core/v1, where any valid path segment is allowed as the name."""
    _validate_common_event_fields(event, _REPORTING_COMPONENT_FIELD, field)
    if not field.errors:
        validate_object_meta(event.metadata, True, names.check_path_segment_name, field, any_finalizer=True)


def _validate_common_event_fields(event: Event, reporter: str, field: Field) -> None:
    """Runs the checks common to both Event APIs. ``reporter`` is the API's name for the field that says which
    component reported the event.
    """
    about, namespace = event.involved_object.namespace, event.metadata.namespace
    if event.event_time is None:
        matches = namespace == about or (not about and namespace in ("", "default"))
    else:
        matches = bool(about) or namespace in ("default", "kube-system")
    if not matches:
        field.child("involvedObject", "namespace").report_invalid(about, _NAMESPACE_MISMATCH_MESSAGE)
    if event.event_time is not None:
        _validate_reporting_fields(event, reporter, field)
    field.child("namespace").check(namespace, names.check_dns1123_subdomain)


def _validate_reporting_fields(event: Event, reporter: str, field: Field) -> None:
    controller = event.reporting_component
    if not controller:
        field.child(reporter).required()
    field.child(reporter).check(controller, names.check_label_key)
    for at, text in field.iter_attribute_paths_and_values(event, "reporting_instance", "action", "reason"):
        if not text:
            at.required()
        if names.exceeds_utf8_byte_limit(text, _MAX_FIELD_LENGTH):
            at.report_invalid("", f"can have at most {_MAX_FIELD_LENGTH} characters")
    if names.exceeds_utf8_byte_limit(event.message, _MAX_NOTE_LENGTH):
        field.child("message").report_invalid("", f"can have at most {_MAX_NOTE_LENGTH} characters")


def validate_event_update(new: Event, old: Event, field: Field) -> None:
    _validate_common_event_fields(new, _REPORTING_COMPONENT_FIELD, field)
    if not field.errors:
        validate_object_meta(new.metadata, True, names.check_path_segment_name, field, any_finalizer=True)
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)


def validate_events_v1_event(event: Event, field: Field) -> None:
    """Validates an Event created through events.k8s.io/v1."""
    _validate_common_event_fields(event, _REPORTING_CONTROLLER_FIELD, field)
    validate_object_meta(event.metadata, True, names.name_is_dns_subdomain, field)
    _validate_series(event, field)
    if event.event_time is None:
        field.child("eventTime").required()
    if event.type not in ("Normal", "Warning"):
        field.child("type").report_invalid("", f"has invalid value: {event.type}")
    for name, given in (
        ("firstTimestamp", event.first_timestamp is not None),
        ("lastTimestamp", event.last_timestamp is not None),
        ("count", event.count != 0),
        ("source", event.source.component or event.source.host),
    ):
        if given:
            field.child(name).report_invalid("", "needs to be unset")


def _validate_series(event: Event, field: Field) -> None:
    if event.series is None:
        return
    if event.series.count < 2:
        field.child("series.count").report_invalid("", "should be at least 2")
    if event.series.last_observed_time is None:
        field.child("series.lastObservedTime").required()


_IMMUTABLE: Final = (
    *(
        "involved_object",
        "reason",
        "message",
        "source",
        "first_timestamp",
        "last_timestamp",
        "count",
        "reason",
    ),
    *("type", "event_time", "action", "related"),
)


def validate_events_v1_update(new: Event, old: Event, field: Field) -> None:
    """Validates an Event update through events.k8s.io/v1. Only the series may change."""
    _validate_common_event_fields(new, _REPORTING_CONTROLLER_FIELD, field)
    validate_object_meta_update(new.metadata, old.metadata, field)
    if new.series != old.series:
        _validate_series(new, field)
    field.check_immutable(new, old, *_IMMUTABLE)
    field.child("reportingController").check_immutable(new.reporting_component, old.reporting_component)
    field.check_immutable(new, old, "reporting_instance")
