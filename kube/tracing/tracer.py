"""Creates spans. The span context travels in ``Cause`` objects, which link each piece of work to the work
that triggered it.

The semantics follow the OpenTelemetry specification, and k8s.io/component-base/tracing for sampling.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Final

from msgspec import Struct, structs

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.cause import CURRENT, Attributes, Cause, CauseFactory, because
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.tracing.context import SpanContext, span_context_from_headers, to_headers

TRACE_SECONDS: Final = 300.0
"""The maximum duration of a trace. Without a limit, periodic work such as probes would extend a trace forever."""


class Span(Struct):
    """Times are in nanoseconds since the epoch. ``parent_id`` is 0 for the root span."""

    service: str
    name: str
    context: SpanContext
    parent_id: int
    start: int
    end: int = 0
    attributes: Attributes = {}
    error: str = ""
    link: SpanContext | None = None
    """A span from another trace that led to this span."""


class CauseWithSpan(Cause, frozen=True, kw_only=True):
    """A ``Cause`` that carries a span, so that all work that it triggers belongs to the same trace."""

    span: SpanContext


class SpanInheritingCauseFactory(CauseFactory):
    """Creates ``Cause`` objects, which record what triggered a piece of work. Each one inherits the trace
    span of its parent ``Cause``.
    """

    def __init__(self, tracer: SpanTracer) -> None:
        super().__init__()
        self.tracer = tracer

    def create_cause(self, name: str, parent: Cause | None = None) -> Cause:
        cause, above = super().create_cause(name, parent), parent if parent is not None else CURRENT.get()
        return _with_span(cause, above.span) if isinstance(above, CauseWithSpan) else cause


def _with_span(cause: Cause | None, span: SpanContext) -> CauseWithSpan:
    known = cause if cause is not None else Cause("", "")
    return CauseWithSpan(known.id, known.name, known.parent, known.depth, span=span)


class SpanTracer:
    """Implements ``kube.base.cause.Tracer``. ``finish`` is called with each finished span, and ``rate`` is
    the fraction of requests that start a trace.
    """

    def __init__(
        self, rate: float, finish: Callable[[Span], object], clock: Clock, rng: SeededRandom
    ) -> None:
        self._limit = rate * 2**63
        self._finish = finish
        self._clock = clock
        self._rng = rng

    def span(
        self, service: str, name: str, attributes: Mapping[str, str | int] = EMPTY_MAP
    ) -> AbstractContextManager[Attributes]:
        cause = CURRENT.get()
        if not isinstance(cause, CauseWithSpan) or self._clock.now() > cause.span.until:
            return nullcontext({})
        return self._record_span(service, name, attributes, cause.span)

    def trace_external_request(
        self,
        service: str,
        name: str,
        attributes: Mapping[str, str | int] = EMPTY_MAP,
        *,
        headers: Mapping[str, str] = EMPTY_MAP,
        trusted: bool = False,
    ) -> AbstractContextManager[Attributes]:
        remote, now = span_context_from_headers(headers), self._clock.now()
        until = now + TRACE_SECONDS
        if remote is not None and trusted:
            above, link = structs.replace(remote, until=min(until, remote.until)), None
        else:
            trace_id = self._rng.getrandbits(128) or 1
            above, link = SpanContext(trace_id, 0, self._is_sampled(trace_id), until), remote
        if not above.is_sampled or now > above.until:
            return nullcontext({})
        return self._record_span(service, name, attributes, above, link)

    def to_headers(self, cause: Cause | None) -> Mapping[str, str]:
        return to_headers(cause.span) if isinstance(cause, CauseWithSpan) else EMPTY_MAP

    def cause_from_headers(self, headers: Mapping[str, str]) -> Cause | None:
        context = span_context_from_headers(headers)
        return None if context is None else _with_span(None, context)

    def _is_sampled(self, trace_id: int) -> bool:
        """Samples like the Go SDK's TraceIDRatioBased, so that servers with the same rate make the same
        decision for a trace.
        """
        return (trace_id & 2**64 - 1) >> 1 < self._limit

    @contextmanager
    def _record_span(
        self,
        service: str,
        name: str,
        attributes: Mapping[str, str | int],
        above: SpanContext,
        link: SpanContext | None = None,
    ) -> Iterator[Attributes]:
        context = structs.replace(above, span_id=self._rng.getrandbits(64) or 1)
        span = Span(
            service,
            name,
            context,
            above.span_id,
            self._now_nanoseconds(),
            attributes=dict(attributes),
            link=link,
        )
        try:
            with because(_with_span(CURRENT.get(), context)):
                yield span.attributes
        except BaseException as error:
            span.error = str(error) or type(error).__name__
            raise
        finally:
            span.end = self._now_nanoseconds()
            self._finish(span)

    def _now_nanoseconds(self) -> int:
        return int(self._clock.now() * 1e9)
