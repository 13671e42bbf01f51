"""Encodes spans as JSON for version 2 of Zipkin's API."""

import json
from collections.abc import Iterable, Mapping

from kube.tracing.otlp import SERVER_SPAN_SERVICES
from kube.tracing.tracer import Span


def encode_spans(spans: Iterable[Span], resource_attributes: Mapping[str, str]) -> bytes:
    # Unlike msgspec, this module accepts the lone surrogates that occur in some file names.
    return json.dumps([_convert_span(span, resource_attributes) for span in spans]).encode()


def _convert_span(span: Span, resource_attributes: Mapping[str, str]) -> dict[str, object]:
    tags = {key: str(value) for key, value in {**resource_attributes, **span.attributes}.items()}
    tags.pop("service.name", None)
    if span.error:
        tags["error"] = span.error
    if span.link is not None:  # Zipkin has no links
        tags["link.traceId"] = f"{span.link.trace_id:032x}"
    converted: dict[str, object] = {
        "traceId": f"{span.context.trace_id:032x}",
        "id": f"{span.context.span_id:016x}",
        "name": span.name,
        "timestamp": span.start // 1000,
        "duration": max(1, (span.end - span.start) // 1000),
        "localEndpoint": {"serviceName": span.service},
        "tags": tags,
    }
    if span.parent_id:
        converted["parentId"] = f"{span.parent_id:016x}"
    if span.service in SERVER_SPAN_SERVICES:
        converted["kind"] = "SERVER"
    return converted
