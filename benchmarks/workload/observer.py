"""Watches a run's objects, and tells when a write has taken effect."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import msgspec

from benchmarks.apiserver.load import Generator
from benchmarks.harness import BenchmarkError
from benchmarks.workload.pods import Pod, PodTracker
from benchmarks.workload.preparation import Preparation, Template
from benchmarks.workload.readiness import is_pod_ready
from benchmarks.workload.rows import Measurement
from benchmarks.workload.streams import Event, Object, Watch


@dataclass(slots=True)
class Operation:
    """The requests of one verb for one copy. It ends when nothing is ``outstanding``."""

    verb: str
    copy: int
    due: float
    outstanding: int
    on_end: Callable[["Operation", float], None]

    def complete_part(self, now: float) -> None:
        self.outstanding -= 1
        if not self.outstanding:
            self.on_end(self, now)


@dataclass(slots=True)
class Tracked:
    """An object of a copy. The events of a write can arrive before its response, or after it."""

    template: Template
    version: int = 0
    is_ready: bool = False
    operation: Operation | None = None
    sent: float = 0.0
    version_when_sent: int = 0
    awaited: int | None = None
    """The version in the response to the operation's write."""

    def settle(self, now: float) -> None:
        if self.is_ready and self.awaited is not None and self.version >= self.awaited:
            operation = self.operation
            self.operation = None
            self.awaited = None
            operation.complete_part(now)


class Observer:
    """Has one watch for each kind of the watched workloads, and one for pods."""

    def __init__(self, generator: Generator, prepared: Preparation) -> None:
        self._generator = generator
        self._prepared = prepared
        self.measurement = Measurement()
        self.pods = PodTracker()
        self._deletions: dict[str, Operation] = {}
        self.ignored_copies: set[str] = set()
        """The labels of copies whose workload is not watched."""
        watched = [
            each.collection
            for name, templates in prepared.templates.items()
            if prepared.plan.workloads[name].watch
            for each in templates
        ]
        if watched:
            watched.append(prepared.target.pods)
        self.objects: dict[str, dict[str, Tracked]] = {collection: {} for collection in watched}
        self.watches: dict[str, Watch] = {}
        for collection, objects in self.objects.items():
            is_pod = collection == prepared.target.pods
            on_event = partial(self._handle_pod_event if is_pod else self._handle_event, objects)
            [self.watches[collection]] = self.open_watches(
                collection, 1, form=Pod if is_pod else Object, on_event=on_event
            )

    def open_watches(self, collection: str, count: int, **options: object) -> list[Watch]:
        endpoint = self._prepared.target.endpoint
        query = self._prepared.build_query(collection)
        version = int(endpoint.call("GET", f"{query}limit=1")["metadata"]["resourceVersion"])
        watches = [Watch(self._generator, endpoint, query, version, **options) for _ in range(count)]
        for watch in watches:
            watch.dispatch()
        return watches

    def expect(self, operation: Operation, template: Template, now: float) -> Tracked:
        """Makes the operation wait for an object that it is about to write."""
        objects = self.objects[template.collection]
        name = template.name_of(operation.copy)
        if operation.verb == "create":
            objects[name] = Tracked(template)
        elif name not in objects:
            raise BenchmarkError(f"something else has deleted the {template.source.kind} {name}")
        tracked = objects[name]
        tracked.operation = operation
        tracked.sent = now
        tracked.version_when_sent = tracked.version
        operation.outstanding += 1
        return tracked

    def expect_no_pods(self, operation: Operation) -> None:
        if str(operation.copy) in self.pods.by_copy:
            self._deletions[str(operation.copy)] = operation
            operation.outstanding += 1

    def _handle_pod_event(
        self, objects: dict[str, Tracked], event: Event[Pod], line: bytes, now: float
    ) -> None:
        pod = event.object
        name = pod.metadata.name
        copy = pod.metadata.labels.copy
        if event.type == "ADDED" and copy not in self.ignored_copies:
            self.pods.add(pod, objects[name].sent if name in objects else now)
        if name in self.pods.records:
            self.pods.update(pod, now, self.measurement, is_gone=event.type == "DELETED")
        if copy in self._deletions and copy not in self.pods.by_copy:
            self._deletions.pop(copy).complete_part(now)
        self._handle_event(objects, event, line, now)

    def _handle_event(self, objects: dict[str, Tracked], event: Event, line: bytes, now: float) -> None:
        metadata = event.object.metadata
        tracked = objects.get(metadata.name)
        if tracked is None:
            return
        if event.type == "DELETED":
            del objects[metadata.name]
            if tracked.operation is None:
                return
            if tracked.operation.verb != "delete":
                raise BenchmarkError(
                    f"the {tracked.template.source.kind} {metadata.name} was deleted before it became ready"
                )
            tracked.operation.complete_part(now)
            return
        tracked.version = metadata.resource_version
        is_ready = tracked.template.is_ready
        if is_ready is is_pod_ready:  # pods have the most events, so they are not decoded twice
            tracked.is_ready = event.object.is_ready
        else:
            tracked.is_ready = is_ready is None or is_ready(msgspec.json.decode(line)["object"])
        tracked.settle(now)

    def explain(self) -> list[str]:
        """Describes the pods that are stuck, or else one object that is."""
        if stuck := self.pods.explain():
            return stuck
        for collection, objects in self.objects.items():
            for name, tracked in objects.items():
                if tracked.operation is None:
                    continue
                found = self._prepared.target.endpoint.call("GET", f"{collection}/{name}", allowed=404)
                who = f"the {tracked.template.source.kind} {name}"
                if found is None or int(found["metadata"]["resourceVersion"]) > tracked.version:
                    return [f"the watch has not reported the last change of {who}"]
                if tracked.operation.verb == "delete":
                    return [
                        f"{who} still exists, with the finalizers {found['metadata'].get('finalizers', [])}"
                    ]
                return [f"{who} never became ready: its status is {json.dumps(found.get('status'))[:1000]}"]
        return []
