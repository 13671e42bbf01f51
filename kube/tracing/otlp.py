"""Encodes spans as an OTLP ExportTraceServiceRequest. The field numbers are defined in opentelemetry-proto."""

from collections.abc import Iterable, Mapping
from struct import pack
from typing import Final

from kube.base.version import VERSION
from kube.base.wire.protowire import FIXED64, bytes_field, field_tag, number_field, string_field
from kube.tracing.context import SpanContext
from kube.tracing.tracer import Span

_SERVERS: Final = ("apiserver", "etcd")
"""The services whose spans have kind SERVER, because they handle requests. All other services react to watch events."""
_INTERNAL: Final = 1
_SERVER: Final = 2
_ERROR: Final = 2


def encode_export_request(spans: Iterable[Span], resource_attributes: Mapping[str, str]) -> bytes:
    """Encodes the spans with one OTLP resource per service, so that trace viewers can distinguish the services."""
    services: dict[str, list[bytes]] = {}
    for span in spans:
        services.setdefault(span.service, []).append(bytes_field(2, _encode_span(span)))
    scope = bytes_field(1, string_field(1, "kube-actors") + string_field(2, VERSION))
    resources = (
        bytes_field(1, _encode_attributes(1, {**resource_attributes, "service.name": service}))
        + bytes_field(2, scope + b"".join(encoded))
        for service, encoded in services.items()
    )
    return b"".join(bytes_field(1, resource) for resource in resources)


def _encode_span(span: Span) -> bytes:
    parts = [
        _encode_ids(span.context),
        bytes_field(4, span.parent_id.to_bytes(8, "big")) if span.parent_id else b"",
        _encode_string(5, span.name),
        number_field(6, _SERVER if span.service in _SERVERS else _INTERNAL),
        field_tag(7, FIXED64) + pack("<Q", span.start),
        field_tag(8, FIXED64) + pack("<Q", span.end),
        _encode_attributes(9, span.attributes),
        bytes_field(13, _encode_ids(span.link)) if span.link is not None else b"",
        bytes_field(15, _encode_string(2, span.error) + number_field(3, _ERROR)) if span.error else b"",
    ]
    return b"".join(parts)


def _encode_string(field: int, text: str) -> bytes:
    """Escapes lone surrogates (from a file name, for example), which would otherwise make the whole batch fail."""
    return bytes_field(field, text.encode(errors="backslashreplace"))


def _encode_ids(context: SpanContext) -> bytes:
    return bytes_field(1, context.trace_id.to_bytes(16, "big")) + bytes_field(
        2, context.span_id.to_bytes(8, "big")
    )


def _encode_attributes(field: int, attributes: Mapping[str, str | int]) -> bytes:
    encoded = b""
    for key, value in attributes.items():
        any_value = _encode_string(1, value) if isinstance(value, str) else number_field(3, value)
        encoded += bytes_field(field, _encode_string(1, key) + bytes_field(2, any_value))
    return encoded
