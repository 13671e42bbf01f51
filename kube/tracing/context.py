"""Span contexts and their encoding in HTTP headers (W3C Trace Context)."""

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

TRACEPARENT_HEADER: Final = "traceparent"
TRACESTATE_HEADER: Final = "tracestate"
_TRACEPARENT_PATTERN: Final = re.compile(
    r"([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?", re.ASCII
)
_TRACE_DEADLINE_PATTERN: Final = re.compile(r"(?:^|,)\s*kube-actors=([0-9]{1,15})\s*(?:,|$)", re.ASCII)
_SAMPLED_FLAG: Final = 1


class SpanContext(Struct, frozen=True):
    trace_id: int
    span_id: int
    is_sampled: bool = True
    until: float = float("inf")
    """The wall-clock time after which no more spans are added to the trace, even if its work continues."""


def to_headers(context: SpanContext) -> dict[str, str]:
    """Returns the trace headers for a sampled context."""
    return {
        TRACEPARENT_HEADER: f"00-{context.trace_id:032x}-{context.span_id:016x}-{_SAMPLED_FLAG:02x}",
        TRACESTATE_HEADER: f"kube-actors={context.until:.0f}",
    }


def span_context_from_headers(headers: Mapping[str, str]) -> SpanContext | None:
    """Returns the span context from the headers, or None if it is missing or invalid."""
    match = _TRACEPARENT_PATTERN.fullmatch(headers.get(TRACEPARENT_HEADER, "").strip())
    if match is None or match[1] == "ff" or (match[1] == "00" and match[5]):
        return None
    trace_id, span_id, flags = (int(digits, 16) for digits in match.group(2, 3, 4))
    if not trace_id or not span_id:
        return None
    until = _TRACE_DEADLINE_PATTERN.search(headers.get(TRACESTATE_HEADER, ""))
    return SpanContext(
        trace_id, span_id, bool(flags & _SAMPLED_FLAG), float("inf") if until is None else float(until[1])
    )
