"""Admits, queues or rejects each HTTP request (API Priority and Fairness).

A request needs a free seat (concurrency slot) at its priority level. The configuration is reloaded from the
watch caches when they change.
"""

import time
from collections.abc import Iterator, Sequence
from typing import Final

from kube.api.types.flowcontrol_v1 import FlowSchema, PriorityLevelConfiguration
from kube.apimachinery.errors import ApiError
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.flowcontrol.default_objects import add_mandatory_objects
from kube.apiserver.flowcontrol.fair_queue import QueuedRequest
from kube.apiserver.flowcontrol.matching import RequestDigest, flow_schema_matches
from kube.apiserver.flowcontrol.metrics import FlowControlMetrics, FlowSchemaMetrics
from kube.apiserver.flowcontrol.schemas import (
    priority_level_name,
    sort_by_precedence,
    update_dangling_conditions,
)
from kube.apiserver.flowcontrol.seats import SERVER_SEATS, PriorityLevel, SeatAllocator
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient

# Seats alone can't limit CPU load: a GET finishes without yielding, so one seat can serve any number of GETs.
# Requests over this second limit are queued too.
WORK_LIMIT_PER_ITERATION: Final = 64
"""The maximum work per priority level in one event loop iteration: requests started plus response chunks sent."""
WAIT_SECONDS: Final = 15.0
"""The maximum time a request may wait in a queue: a quarter of the request timeout."""
OVERLOAD_WAIT_SECONDS: Final = 0.5
"""The maximum queue wait during overload. It is short so that little backlog remains when the overload ends."""
BURST_SECONDS: Final = 2.0
"""How long requests may keep queuing before their priority level counts as overloaded."""
_OVERLOAD_RESET_SECONDS: Final = 1.0
"""A priority level's burst or overload is over once none of its requests has been queued for this long."""
_FIELD_MANAGER: Final = "api-priority-and-fairness-config-consumer-v1"
_MAX_FLOWS: Final = 1024
"""The size of the cache that remembers which flow (FlowSchema and distinguisher) a request belongs to."""


class Flow:
    """The requests that match the same FlowSchema and have the same distinguisher."""

    __slots__ = ("headers", "key", "level", "metrics", "schema")

    def __init__(
        self, schema: FlowSchema, level: PriorityLevel, distinguisher: str, metrics: FlowSchemaMetrics
    ) -> None:
        self.metrics = metrics
        self.schema = schema.metadata.name
        self.level = level
        self.key = f"{self.schema}\0{distinguisher}"
        self.headers = (
            ("X-Kubernetes-PF-FlowSchema-UID", schema.metadata.uid),
            ("X-Kubernetes-PF-PriorityLevel-UID", level.uid),
        )
        """The response headers that identify the FlowSchema and priority level. They carry UIDs, because
        names could reveal a client's priority.
        """


class RejectedError(Exception):
    """The request was rejected because no seat was available."""


class FlowController:
    def __init__(
        self,
        levels: CachedObjectReader,
        schemas: CachedObjectReader,
        *,
        client: TypedClient,
        tasks: TaskOwner,
        clock: Clock,
        metrics: Metrics,
        seats: int = SERVER_SEATS,
    ) -> None:
        """`client` is used to write FlowSchema conditions in the background."""
        self._levels = levels
        self._schemas = schemas
        self._client = client
        self._tasks = tasks
        self._clock = clock
        self._read: tuple[object, object] = (None, None)
        self._seats = SeatAllocator(WORK_LIMIT_PER_ITERATION, seats)
        self._is_turn_scheduled = False
        self._order: list[FlowSchema] = []
        self._by_name: dict[str, PriorityLevel] = {}
        self._flows: LruCache[RequestDigest, Flow] = LruCache(_MAX_FLOWS)
        self._metrics = FlowControlMetrics(metrics, lambda: self._by_name)
        self._log = get_logger(__name__)

    async def get_flow(self, request: RequestDigest) -> Flow:
        levels, schemas = await self._levels.list(), await self._schemas.list()
        if self._read[0] is not levels or self._read[1] is not schemas:
            self._read = (levels, schemas)
            self._load_flow_control_config(levels, schemas)
        flow = self._flows.get(request)
        if flow is None:
            flow = self._flows[request] = self._classify(request)
        return flow

    def _classify(self, request: RequestDigest) -> Flow:
        # Fall back to the last FlowSchema. That is `catch-all`, unless an administrator has added one that
        # sorts after it.
        last = self._order[-1]
        schema = next((schema for schema in self._order if flow_schema_matches(schema, request)), last)
        method = schema.spec.distinguisher_method
        by = "" if method is None else request.user if method.type == "ByUser" else request.namespace
        level = priority_level_name(schema)
        return Flow(schema, self._by_name[level], by, self._metrics.for_schema(level, schema.metadata.name))

    def _load_flow_control_config(
        self, levels: Sequence[PriorityLevelConfiguration], schemas: Sequence[FlowSchema]
    ) -> None:
        names = {level.metadata.name for level in levels}
        changed = tuple(update_dangling_conditions(schemas, names, time_from_unix_seconds(self._clock.now())))
        self._by_name = dict(self._seats.configure(add_mandatory_objects(levels, PriorityLevelConfiguration)))
        self._order = sort_by_precedence(add_mandatory_objects(schemas, FlowSchema), self._by_name)
        self._flows.clear()
        if changed and not self._tasks.closed:
            self._tasks.start(self._write_conditions(changed), name="flow schema conditions")

    async def _write_conditions(self, schemas: Sequence[FlowSchema]) -> None:
        """Writes the status of these FlowSchemas. A write conflict is not retried, because the other client's
        change makes this controller process the FlowSchemas again.
        """
        for schema in schemas:
            try:
                await self._client.update_status(schema, field_manager=_FIELD_MANAGER)
            except ApiError as error:
                self._log.debug("condition not written", schema=schema.metadata.name, error=error.message)

    async def acquire_seat(self, flow: Flow) -> QueuedRequest | None:
        """Waits for a seat, which must be released with ``release_seat``. Returns the queue entry if the
        request had to wait.

        Raises RejectedError.
        """
        waiter = None
        if self._seats.try_acquire(flow.level):
            flow.metrics.waits.recent.append(0.0)
        else:
            waiter = await self._wait_in_queue(flow)
        flow.metrics.dispatched.inc()
        if self._seats.steps:
            self._schedule_work_counter_reset()
        return waiter

    def count_chunks_toward_work_limit[T](self, flow: Flow, pieces: Iterator[T]) -> Iterator[T]:
        """Yields the chunks of a long response, and counts each toward the priority level's work limit."""
        # Take no concurrency seat here, because a stalled client would hold the seat forever.
        for piece in pieces:
            if not flow.level.exempt:
                self._seats.pieces[flow.level] = self._seats.pieces.get(flow.level, 0) + 1
                self._schedule_work_counter_reset()
            yield piece

    def _schedule_work_counter_reset(self) -> None:
        if not self._is_turn_scheduled:
            self._is_turn_scheduled = True
            self._tasks.loop.call_soon(self._reset_work_counters)

    def _reset_work_counters(self) -> None:
        self._is_turn_scheduled = False
        if self._seats.reset_work_and_admit_waiters():
            self._schedule_work_counter_reset()

    def release_seat(self, flow: Flow, waiter: QueuedRequest | None, seconds: float) -> None:
        """Releases the seat of a request that ran for ``seconds``."""
        if waiter is not None:
            waiter.record_duration(seconds)
        flow.metrics.seconds.recent.append(seconds)
        self._seats.release_seat(flow.level)

    async def _wait_in_queue(self, flow: Flow) -> QueuedRequest:
        level = flow.level
        waiter = None if level.rejects else self._seats.enqueue(level, flow.key)
        if waiter is None:
            raise self._record_rejection(flow, "concurrency-limit" if level.rejects else "queue-full")
        metrics = flow.metrics
        metrics.lengths.observe(len(waiter.queue.requests))
        metrics.waiting.inc()
        began = self._clock.monotonic()
        self._schedule_work_counter_reset()
        try:
            async with asyncio.timeout(_queue_timeout(level, began)):
                await waiter.future
        except TimeoutError:
            # Reject the request, unless it was granted a seat just as the timeout fired.
            if waiter.future.cancelled():
                level.queue.remove(waiter)
                raise self._record_rejection(flow, "time-out") from None
        except BaseException:
            if waiter.future.cancelled():
                level.queue.remove(waiter)
            else:
                self._seats.release_seat(level)
            raise
        finally:
            metrics.waiting.dec()
        metrics.waits.observe(self._clock.monotonic() - began)
        return waiter

    def _record_rejection(self, flow: Flow, reason: str) -> RejectedError:
        self._metrics.record_rejection(flow.level.name, flow.schema, reason)
        return RejectedError()


def _queue_timeout(level: PriorityLevel, now: float) -> float:
    """Records that a request is being queued at this priority level, and returns how many seconds it may wait."""
    # Measure CPU time, so that waiting for a webhook does not count as overload.
    used = time.process_time()
    if now - level.last_wait > _OVERLOAD_RESET_SECONDS:
        level.crowded_since = used
    level.last_wait = now
    return WAIT_SECONDS if used - level.crowded_since < BURST_SECONDS else OVERLOAD_WAIT_SECONDS
