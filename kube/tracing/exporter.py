"""Buffers finished spans and sends them to a receiver in batches, without ever blocking the cluster."""

from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from contextvars import Context
from itertools import islice
from typing import Final

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.backoff import Backoff, BackoffState
from kube.base.cache import estimate_size_bytes
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.base.unpatched import asyncio
from kube.tracing.receivers import ExportError, Receiver
from kube.tracing.tracer import Span

MAX_SPANS: Final = 10_000
"""New spans are dropped while this many are buffered. A Deployment with 500 pods produces about this many in
two seconds.
"""
MAX_BYTES: Final = 16 << 20
"""The limit on the total bytes of the strings in buffered spans. It is needed because clients control some of
the strings, such as paths and user agents.
"""
MAX_SPANS_PER_BATCH: Final = 512
DELAY: Final = 1.0
"""Seconds to wait after the first span before sending, so that a batch can fill."""
MAX_RETRY_AFTER: Final = 600.0
"""The longest Retry-After delay that is honored, in seconds."""
_CLOSE_SECONDS: Final = 1.0


class SpanExporter:
    def __init__(
        self, receiver: Receiver, metrics: Metrics, resource_attributes: Mapping[str, str] = EMPTY_MAP
    ) -> None:
        self._resource_attributes = resource_attributes
        self._receiver = receiver
        self._waiting: deque[Span] = deque()
        self._bytes = 0
        self._tasks = TaskOwner("traces")
        self._sending: asyncio.Task[None] | None = None
        self._full = asyncio.Event()
        """Set when a batch is full, so that it is sent immediately."""
        self._closing = asyncio.Event()
        self._backoff = BackoffState(Backoff(1.0, 30.0))
        self._last_error = ""
        self._log = get_logger(__name__)
        counter = metrics.counter("kube_tracing_spans_total", "Spans, by what became of them.", ["result"])
        self._sent, self._dropped = (
            counter.get_or_create_series("sent"),
            counter.get_or_create_series("dropped"),
        )

    def start(self) -> None:
        """Sends an empty export request, so that a misconfigured endpoint is logged immediately."""
        self._start_export_task(0)

    def add(self, span: Span) -> None:
        if len(self._waiting) >= MAX_SPANS or self._bytes >= MAX_BYTES or self._closing.is_set():
            self._dropped.inc()
            return
        self._waiting.append(span)
        self._bytes += _estimate_span_size(span)
        if len(self._waiting) == MAX_SPANS_PER_BATCH:
            self._full.set()
        if self._sending is None:
            self._start_export_task(DELAY)

    def _start_export_task(self, delay: float) -> None:
        # Use an empty context, so that the task is not attributed to the current request.
        self._sending = Context().run(self._tasks.start, self._send_buffered_spans(delay), name="export")

    async def _send_buffered_spans(self, delay: float) -> None:
        """Sends batches until the buffer is empty."""
        await _wait_for_event_or_timeout(delay, self._full)
        while True:
            self._full.clear()
            batch = tuple(islice(self._waiting, MAX_SPANS_PER_BATCH))
            try:
                self._log_export_failure_once(await self._receiver.send(batch, self._resource_attributes))
            except ExportError as error:
                self._log_export_failure_once(str(error))
                if error.is_retryable and not self._closing.is_set():
                    asked = min(error.retry_after, MAX_RETRY_AFTER)
                    await _wait_for_event_or_timeout(max(self._backoff.next(), asked), self._closing)
                    continue
                self._dropped.inc(len(batch))
            else:
                self._backoff.reset()
                self._sent.inc(len(batch))
            for _ in batch:
                self._bytes -= _estimate_span_size(self._waiting.popleft())
            if not self._waiting:
                break
        self._sending = None

    def _log_export_failure_once(self, why: str) -> None:
        """Logs an error unless it is the same as the previous error."""
        if why and why != self._last_error:
            self._log.warning("traces can't be exported", error=why)
        self._last_error = why

    async def aclose(self) -> None:
        """Sends the buffered spans for up to a second, and then closes the connection to the trace receiver."""
        self._closing.set()
        self._full.set()
        if self._sending is not None:
            await wait_for_task(self._sending, _CLOSE_SECONDS)
        await self._tasks.aclose()
        self._dropped.inc(len(self._waiting))
        self._waiting.clear()
        await self._receiver.aclose()


def _estimate_span_size(span: Span) -> int:
    return len(span.name) + len(span.error) + estimate_size_bytes(span.attributes)


async def _wait_for_event_or_timeout(seconds: float, end: asyncio.Event) -> None:
    """Waits for ``seconds``, or until the event is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await end.wait()
