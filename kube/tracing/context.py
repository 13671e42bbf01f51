"""Span contexts and their encoding in HTTP headers (W3C Trace Context)."""

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

PARENT: Final = "traceparent"
STATE: Final = "tracestate"
_PARENT: Final = re.compile(r"([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?", re.ASCII)
_UNTIL: Final = re.compile(r"(?:^|,)\s*kube-actors=([0-9]{1,15})\s*(?:,|$)", re.ASCII)
_SAMPLED: Final = 1


class SpanContext(Struct, frozen=True):
    trace_id: int
    span_id: int
    is_sampled: bool = True
    until: float = float("inf")
    """The wall-clock time after which no more spans are added to the trace, even if its work continues."""


def to_headers(context: SpanContext) -> dict[str, str]:
    """Returns the trace headers for a sampled context."""
    return {
        PARENT: f"00-{context.trace_id:032x}-{context.span_id:016x}-{_SAMPLED:02x}",
        STATE: f"kube-actors={context.until:.0f}",
    }


def span_context_from_headers(headers: Mapping[str, str]) -> SpanContext | None:
    """Returns the span context from the headers, or None if it is missing or invalid."""
    match = _PARENT.fullmatch(headers.get(PARENT, "").strip())
    if match is None or match[1] == "ff" or (match[1] == "00" and match[5]):
        return None
    trace_id, span_id, flags = (int(digits, 16) for digits in match.group(2, 3, 4))
    if not trace_id or not span_id:
        return None
    until = _UNTIL.search(headers.get(STATE, ""))
    return SpanContext(
        trace_id, span_id, bool(flags & _SAMPLED), float("inf") if until is None else float(until[1])
    )
