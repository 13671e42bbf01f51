"""Sends audit events to a webhook in background batches, without blocking requests.

Source of the semantics: k8s.io/apiserver/plugin/pkg/audit (buffered, webhook); the page "Auditing".
"""

from contextlib import suppress
from typing import Final

from kube.apiserver.audit.options import WebhookOptions
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio

MAX_QUEUED_EVENTS: Final = 10_000
"""The maximum number of queued events. Further events are dropped and an error is logged."""
MAX_WAITING_BYTES: Final = 64 << 20
"""The maximum total size of queued events, which can contain whole objects."""
MAX_BATCH: Final = 400
_FLUSH_BYTES: Final = 4 << 20
"""A batch is sent as soon as it reaches this many bytes, even if it has fewer than MAX_BATCH events.
Otherwise large events could overflow the queue.
"""
_REQUEST_TIMEOUT_SECONDS: Final = 30.0
_ATTEMPTS: Final = 5
_BACKOFF: Final = Backoff(initial=10.0, cap=60.0, factor=1.5)
_SHUTDOWN_FLUSH_SECONDS: Final = 1.0
"""The time allowed for flushing the remaining events at shutdown."""
_HEADERS: Final = (("Content-Type", "application/json"), ("Accept", "application/json"))


class WebhookBackend:
    name = "webhook"

    def __init__(self, options: WebhookOptions, client: WebhookClient, clock: Clock) -> None:
        self._options = options
        self._client = client
        self._clock = clock
        self._tasks = TaskOwner("audit webhook")
        self._waiting: list[bytes] = []
        self._bytes = 0
        self._flush = asyncio.Event()
        """Set when the next batch is full or the API server is stopping."""
        self._is_stopping = False
        self._task: asyncio.Task[None] | None = None
        self._log = get_logger(__name__)

    def write(self, line: bytes) -> None:
        """Queues an event for the next batch."""
        if len(self._waiting) == MAX_QUEUED_EVENTS or self._bytes + len(line) > MAX_WAITING_BYTES:
            self._log.error("audit event lost", error="audit buffer queue blocked")
            return
        self._waiting.append(line)
        self._bytes += len(line)
        if self._is_batch_full():
            self._flush.set()
        if self._task is None and not self._tasks.closed:
            self._task = self._tasks.start(self._run_batch_send_loop(), name="send")

    async def aclose(self) -> None:
        """Flushes the remaining events, giving up after a short timeout."""
        self._is_stopping = True
        self._flush.set()
        if self._task is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(_SHUTDOWN_FLUSH_SECONDS):
                    await wait_for_task(self._task)
        await self._tasks.aclose()

    def _is_batch_full(self) -> bool:
        return len(self._waiting) >= MAX_BATCH or self._bytes >= _FLUSH_BYTES

    async def _run_batch_send_loop(self) -> None:
        while self._waiting:
            with suppress(TimeoutError):
                async with asyncio.timeout(self._options.max_wait):
                    await self._flush.wait()
            batch, self._waiting = self._waiting[:MAX_BATCH], self._waiting[MAX_BATCH:]
            self._bytes -= sum(map(len, batch))
            if not self._is_batch_full() and not self._is_stopping:
                self._flush.clear()
            await self._send(batch)
        self._task = None

    async def _send(self, batch: list[bytes]) -> None:
        head = b'{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":['
        body = head + b",".join(batch) + b"]}"
        for attempt in range(_ATTEMPTS):
            if attempt:
                await self._clock.sleep(_BACKOFF.delay(attempt - 1))
            try:
                response = await self._client.request(
                    self._options.target,
                    "POST",
                    headers=_HEADERS,
                    body=body,
                    seconds=_REQUEST_TIMEOUT_SECONDS,
                )
            except OutgoingRequestError as error:
                why = str(error)
            else:
                if 200 <= response.status < 300:
                    return
                why = f"the server answered {response.status}"
        self._log.error("audit events lost", events=len(batch), error=why)
