"""Encodes spans as an OTLP ExportTraceServiceRequest. The field numbers are defined in opentelemetry-proto."""

from collections.abc import Iterable, Mapping
from struct import pack
from typing import Final

from kube.base.version import VERSION
from kube.base.wire.protowire import (
    FIXED64,
    encode_bytes_field,
    encode_number_field,
    encode_string_field,
    field_tag,
)
from kube.tracing.context import SpanContext
from kube.tracing.tracer import Span

SERVER_SPAN_SERVICES: Final = ("apiserver", "etcd")
"""The services whose spans have kind SERVER, because they handle requests. All other services react to watch events."""
_SPAN_KIND_INTERNAL: Final = 1
_SPAN_KIND_SERVER: Final = 2
_STATUS_CODE_ERROR: Final = 2


def encode_export_request(spans: Iterable[Span], resource_attributes: Mapping[str, str]) -> bytes:
    """Encodes the spans with one OTLP resource per service, so that trace viewers can distinguish the services."""
    services: dict[str, list[bytes]] = {}
    for span in spans:
        services.setdefault(span.service, []).append(encode_bytes_field(2, _encode_span(span)))
    scope = encode_bytes_field(1, encode_string_field(1, "kube-actors") + encode_string_field(2, VERSION))
    resources = (
        encode_bytes_field(1, _encode_attributes(1, {**resource_attributes, "service.name": service}))
        + encode_bytes_field(2, scope + b"".join(encoded))
        for service, encoded in services.items()
    )
    return b"".join(encode_bytes_field(1, resource) for resource in resources)


def _encode_span(span: Span) -> bytes:
    parts = [
        _encode_ids(span.context),
        encode_bytes_field(4, span.parent_id.to_bytes(8, "big")) if span.parent_id else b"",
        _encode_string(5, span.name),
        encode_number_field(
            6, _SPAN_KIND_SERVER if span.service in SERVER_SPAN_SERVICES else _SPAN_KIND_INTERNAL
        ),
        field_tag(7, FIXED64) + pack("<Q", span.start),
        field_tag(8, FIXED64) + pack("<Q", span.end),
        _encode_attributes(9, span.attributes),
        encode_bytes_field(13, _encode_ids(span.link)) if span.link is not None else b"",
        encode_bytes_field(15, _encode_string(2, span.error) + encode_number_field(3, _STATUS_CODE_ERROR))
        if span.error
        else b"",
    ]
    return b"".join(parts)


def _encode_string(field: int, text: str) -> bytes:
    """Encodes a protobuf string field. Escapes lone surrogates, which occur in some file names. They are
    invalid in UTF-8 and would make the whole batch of spans fail.
    """
    return encode_bytes_field(field, text.encode(errors="backslashreplace"))


def _encode_ids(context: SpanContext) -> bytes:
    return encode_bytes_field(1, context.trace_id.to_bytes(16, "big")) + encode_bytes_field(
        2, context.span_id.to_bytes(8, "big")
    )


def _encode_attributes(field: int, attributes: Mapping[str, str | int]) -> bytes:
    encoded = b""
    for key, value in attributes.items():
        any_value = _encode_string(1, value) if isinstance(value, str) else encode_number_field(3, value)
        encoded += encode_bytes_field(field, _encode_string(1, key) + encode_bytes_field(2, any_value))
    return encoded
