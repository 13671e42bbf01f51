"""Compares the scheduler's state with the objects of the API server.

It covers the cache, each column, the kept results and the queue. Every difference is a bug that could put a
pod on a wrong node. Kubernetes has a similar debugger in pkg/scheduler/backend/cache/debugger.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import numpy as np

from kube.actors.scheduler.actor import SchedulerActor
from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.core_v1 import Node, Pod
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.evaluation import NodeFilterScoreResults
from kube.scheduler.queue.queued_pod import SubQueueName
from kube.scheduler.queue.scheduling_queue import SchedulingQueue
from kube.scheduler.schedule_one import SchedulingCycle
from kube.scheduler.scheduler import Scheduler
from tests.scheduler.cache.description import describe_all, describe_row


def differences(scheduler: Scheduler, nodes: Iterable[Node], pods: Iterable[Pod]) -> list[str]:
    """One line for each difference from these objects, which are all nodes and pods. No binding may be in progress."""
    scheduler.nominations.remove_all_from_cache()
    cache, queue, cycles = scheduler.cache, scheduler.queue, scheduler.cycles
    expected = SchedulerCache()
    for node in nodes:
        expected.put_node(node)
    waiting: dict[str, Pod] = {}
    for pod in pods:
        if is_pod_terminal(pod):
            continue
        if pod.spec.node_name:
            expected.put_pod(pod)
        elif pod.spec.scheduler_name in cycles and pod.metadata.deletion_timestamp is None:
            waiting[pod.metadata.uid] = pod
    evaluations = [line for cycle in cycles.values() for line in _cached_evaluations(cycle)]
    return [*_pods(cache, expected), *_columns(cache, expected), *evaluations, *_queue(queue, waiting)]


def actor_differences(actor: SchedulerActor) -> list[str]:
    """The differences from the caches of the actor's informers."""
    return differences(actor.core, actor.informers.lister(Node).list(), actor.informers.lister(Pod).list())


def _named(pod: Pod) -> str:
    return f"pod {pod.metadata.namespace}/{pod.metadata.name} ({pod.metadata.uid})"


def _pods(cache: SchedulerCache, expected: SchedulerCache) -> Iterator[str]:
    for assigned in cache:
        if assigned.assumed:
            yield f"{_named(assigned.pod)} is assumed on {assigned.node} and not confirmed"
        elif expected.get(assigned.pod.metadata.uid) is None:
            yield f"{_named(assigned.pod)} counts on {assigned.node} and does not exist there"
    for assigned in expected:
        known = cache.get(assigned.pod.metadata.uid)
        if known is None:
            yield f"{_named(assigned.pod)} is on {assigned.node} and does not count"
        elif known.node != assigned.node:
            yield f"{_named(assigned.pod)} is on {assigned.node} and counts on {known.node}"


def _columns(cache: SchedulerCache, expected: SchedulerCache) -> Iterator[str]:
    found, wanted = cache.columns, expected.columns
    for name in sorted({*found.row_of, *wanted.row_of}):
        if name not in wanted.row_of:
            yield f"node {name} does not exist and has a row"
        elif name not in found.row_of:
            yield f"node {name} has no row"
        else:
            was = describe_row(found, found.row_of[name])
            yield from _unequal(f"node {name}", was, describe_row(wanted, wanted.row_of[name]))
    wanted.put_node(Node())
    wanted.remove_node("")
    empty = describe_row(wanted, wanted.size - 1)
    for row, node in enumerate(found.nodes):
        if node is None:
            yield from _unequal(f"free row {row}", describe_row(found, row), empty)
    yield from _unequal("all nodes", describe_all(found), describe_all(wanted))


def _unequal(what: str, was: Mapping[str, Any], should: Mapping[str, Any]) -> Iterator[str]:
    for key, value in should.items():
        if was[key] != value:
            yield f"{what}: {key} is {was[key]!r}, should be {value!r}"


def _cached_evaluations(cycle: SchedulingCycle) -> Iterator[str]:
    """Compares totals that were updated row by row with new ones."""
    names = cycle.cache.columns.names
    for signature, evaluation in tuple(cycle.evaluations.items()):
        if (
            cycle.framework.pod_signature(evaluation.pod) != signature
            or not evaluation.try_apply_cache_changes()
        ):
            continue  # no pod will be placed by it
        fresh = cycle.evaluate_uncached(evaluation.pod)
        assert isinstance(fresh, NodeFilterScoreResults)
        for row in np.flatnonzero(evaluation.total != fresh.total).tolist():
            yield f"node {names[row]}: a cached total is {evaluation.total[row]}, should be {fresh.total[row]}"


def _queue(queue: SchedulingQueue, waiting: Mapping[str, Pod]) -> Iterator[str]:
    known = {queued.pod.metadata.uid: queued for queued in queue}
    for uid, queued in known.items():
        if uid not in waiting:
            yield f"{_named(queued.pod)} is queued and does not wait"
        elif queued.place is SubQueueName.IN_FLIGHT:
            yield f"{_named(queued.pod)} is in flight"
    for uid, pod in waiting.items():
        if uid not in known:
            yield f"{_named(pod)} waits and is not queued"
        elif known[uid].pod.metadata.resource_version != pod.metadata.resource_version:
            yield f"{_named(pod)} is queued as it was before"
    yield from find_inconsistencies(queue)


def find_inconsistencies(queue: SchedulingQueue) -> Iterator[str]:
    """Yields inconsistencies in the queue: pods that would never be scheduled, and wrong counts."""
    heaps = (queue._active, queue._failed, queue._backoff)
    tickets = {ticket for heap in heaps for ticket in heap.tickets()}
    counts = dict.fromkeys(SubQueueName, 0)
    for uid, queued in queue._pods.items():
        counts[queued.place] += 1
        if queued.place in (SubQueueName.ACTIVE, SubQueueName.BACKOFF):
            is_there = queued.ticket in tickets
        else:
            is_there = (queued.place is SubQueueName.UNSCHEDULABLE) == (uid in queue._unschedulable)
        if not is_there:
            yield f"pod {uid} is {queued.place.value} and would never be tried"
    if counts != queue.counts:
        yield f"the queue counts {queue.counts}, should be {counts}"
