"""Watches a run's objects, and tells when a write has taken effect."""

import json
from collections import Counter, defaultdict
from dataclasses import dataclass
from functools import partial
from typing import Any

import msgspec

from kube.api import readiness
from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.http.load import Generator
from kube.bench.http.streams import CallPool, Object, StreamEvent, TimedWatch
from kube.bench.inputs.sources import Tree, get_map
from kube.bench.rows import Measurement
from kube.bench.running.operations import CopyOperation
from kube.bench.running.owners import OwnerResolver
from kube.bench.running.pods import READY, Key, Pod, PodTracker
from kube.bench.running.preparation import Preparation, Template

OWNER_CONNECTIONS = 4
_KOPF_HANDLED = "kopf.zalando.org/last-handled-configuration"
"""kopf reports in this annotation, and not in the status, that its handlers have finished."""


@dataclass(slots=True)
class Tracked:
    """An object of a copy. The events of a write can arrive before its response, or after it."""

    template: Template
    copy: int
    version: int = 0
    is_ready: bool = False
    operation: CopyOperation | None = None
    sent: float = 0.0
    version_when_sent: int = 0
    awaited: int | None = None
    """The version in the response to the operation's write."""
    acknowledged: bytes = b""
    """The response to the last write. Only a run with faults keeps it."""
    wanted: object = None
    reported: object = None
    is_stale: bool = False
    """Whether what is ``wanted`` of the object has changed since what it ``reported`` last did."""

    def compare(self, wanted: object, reported: object) -> None:
        if reported != self.reported:
            self.is_stale = False
        elif self.wanted is not None and wanted != self.wanted:
            self.is_stale = True
        self.wanted = wanted
        self.reported = reported

    def settle(self, now: float) -> None:
        operation = self.operation
        if self.is_ready and self.awaited is not None and self.version >= self.awaited:
            assert operation is not None
            self.operation = None
            self.awaited = None
            operation.complete_part(now)

    def update(self, tree: Tree) -> None:
        source = self.template.source
        goal = self.template.goal
        assert goal is not None
        try:
            self.is_ready = goal.is_met(tree)
        except ValueError as error:
            raise BenchmarkError(f"--until: {error}") from None
        handled = get_map(tree, "metadata", "annotations").get(_KOPF_HANDLED)
        if source.is_custom and (goal.reads_status or handled):  # many operators report no observedGeneration
            self.compare(tree["metadata"].get("generation"), (tree.get("status"), handled))
            self.is_ready &= bool(goal.name) or readiness.is_status_current(tree)
        elif source.has_pods and self.operation and self.operation.verb == "patch" and source.kind != "Job":
            self.is_ready &= readiness.is_ready(tree)  # a Deployment stays Available during its rollout


class Observer:
    """Has one watch for each kind of the watched workloads, and one for pods."""

    def __init__(self, generator: Generator, prepared: Preparation) -> None:
        self._generator = generator
        self._prepared = prepared
        self.measurement = Measurement()
        self.pods = PodTracker()
        self.deletions: dict[str, dict[int, str]] = defaultdict(dict)
        """The paths of the objects that this step has deleted, by query and version."""
        self.changes: Counter[int] = Counter()
        """The events of each copy's objects, by the copy's number."""
        self.has_seen_stale_status = False
        self.ignored_copies: set[str] = set()
        """The labels of copies whose workload is not watched."""
        self._unresolved: dict[Key, list[tuple[StreamEvent[Pod], float]]] = {}
        """The events of the pods whose owners are being read."""
        watched = [
            each.query
            for name, templates in prepared.templates.items()
            if prepared.plan.workloads[name].watch
            for each in templates
            if not each.source.is_scaffolding
        ]
        if watched:
            watched.append(prepared.pod_query)
        self.owners = OwnerResolver(
            CallPool(
                generator,
                prepared.target.endpoint,
                OWNER_CONNECTIONS if watched else 0,
                expects_failures=prepared.plan.has_faults,
            ),
            prepared,
        )
        self.objects: dict[str, dict[Key, Tracked]] = {query: {} for query in watched}
        self.watches: dict[str, TimedWatch] = {}
        for query, objects in self.objects.items():
            if query == prepared.pod_query:
                opened = self.open_watches(query, 1, form=StreamEvent[Pod], on_event=self._handle_pod_event)
            else:
                opened = self.open_watches(query, 1, on_event=partial(self._handle_event, objects))
            [self.watches[query]] = opened

    @property
    def is_settled(self) -> bool:
        return self.pods.is_settled and not self._unresolved

    def open_watches(self, query: str, count: int, **options: Any) -> list[TimedWatch]:
        endpoint = self._prepared.target.endpoint
        version = int(endpoint.call("GET", f"{query}limit=1")["metadata"]["resourceVersion"])
        watches = [TimedWatch(self._generator, endpoint, query, version, **options) for _ in range(count)]
        for watch in watches:
            watch.dispatch()
        return watches

    def expect(self, operation: CopyOperation, template: Template, now: float) -> Tracked | None:
        """Makes the operation wait for an object that it is about to write."""
        objects = self.objects[template.query]
        key = template.key_of(operation.copy)
        if operation.verb == "create":
            objects[key] = Tracked(template, operation.copy)
        elif key not in objects:
            if operation.verb == "delete":  # it can remove itself, as a Job with ttlSecondsAfterFinished does
                return None
            raise BenchmarkError(f"something else has deleted the {template.source.kind} {key[1]}")
        tracked = objects[key]
        tracked.operation = operation
        tracked.sent = now
        tracked.version_when_sent = tracked.version
        operation.outstanding += 1
        return tracked

    def _handle_pod_event(self, event: StreamEvent[Pod], line: bytes, now: float) -> None:
        self.measurement.has_seen_pods = True
        metadata = event.object.metadata
        target = self._prepared.target
        key = metadata.key
        if key in self._unresolved:
            self._unresolved[key].append((event, now))
        elif event.type != "ADDED" or self._prepared.plan.is_sample:
            self.pods.update(event.object, now, self.measurement, is_gone=event.type == "DELETED")
        elif metadata.namespace == target.namespace or metadata.namespace.startswith(target.run_id):
            self._unresolved[key] = [(event, now)]
            self.owners.resolve(metadata, partial(self._follow_pod, key))
        self._handle_event(self.objects[self._prepared.pod_query], event, line, now)

    def _follow_pod(self, key: Key, copy: str) -> None:
        events = self._unresolved.pop(key)
        if copy in self.ignored_copies or (not copy and self._prepared.target.guest_id):
            return
        if not copy:
            self.measurement.unowned_pods += 1
        tracked = self.objects[self._prepared.pod_query].get(key)
        for event, now in events:
            if event.type == "ADDED":
                self.pods.add(event.object, copy, tracked.sent if tracked else now)
            self.pods.update(event.object, now, self.measurement, is_gone=event.type == "DELETED")

    def _handle_event(
        self,
        objects: dict[Key, Tracked],
        event: StreamEvent[Object] | StreamEvent[Pod],
        line: bytes,
        now: float,
    ) -> None:
        obj = event.object
        key = obj.metadata.namespace, obj.metadata.name
        tracked = objects.get(key)
        if tracked is None:
            return
        self.changes[tracked.copy] += 1
        template = tracked.template
        operation = tracked.operation
        if event.type == "DELETED":
            del objects[key]
            if operation and operation.verb == "delete":
                self.deletions[template.query][obj.metadata.resource_version] = template.path_of(tracked.copy)
                operation.complete_part(now)
            elif operation and not tracked.is_ready:
                raise BenchmarkError(
                    f"the {template.source.kind} {key[1]} was deleted before it became ready"
                )
            return
        if operation and template.source.is_custom:
            self.owners.copies[obj.metadata.uid] = str(operation.copy)
        tracked.version = obj.metadata.resource_version
        if operation and operation.verb == "delete":
            return
        if isinstance(obj, Pod):  # a pod with a new image is Ready until its kubelet restarts the container
            tracked.compare(
                obj.spec.containers, [each.restart_count for each in obj.status.container_statuses]
            )
        if template.goal is None:
            tracked.is_ready = True
        elif isinstance(obj, Pod) and template.goal.is_met is readiness.is_ready:
            tracked.is_ready = readiness.is_ready(
                obj
            )  # pods have the most events, so they are not decoded twice
        else:
            tracked.update(msgspec.json.decode(line)["object"])
        tracked.is_ready &= not tracked.is_stale
        self.has_seen_stale_status |= tracked.is_stale
        tracked.settle(now)

    def explain(self) -> NotReadyError:
        """Describes the pods that are stuck, or else one object that is."""
        stuck = self.pods.explain()
        if self.pods.by_phase[READY] < len(self.pods.records):
            assert stuck is not None
            return stuck
        for objects in self.objects.values():
            for (namespace, name), tracked in objects.items():
                if tracked.operation:
                    source = tracked.template.source
                    why = self._explain_object(tracked, tracked.operation, f"the {source.kind} {name}")
                    return NotReadyError(why, namespace, f"{source.kind}/{name}" if source.has_pods else "")
        return stuck or NotReadyError("a watcher or a reader is still waiting for the server")

    def _explain_object(self, tracked: Tracked, operation: CopyOperation, who: str) -> str:
        found = self._prepared.target.endpoint.call(
            "GET", tracked.template.path_of(operation.copy), allowed=404
        )
        version = int(found["metadata"]["resourceVersion"]) if found else 0
        if operation.verb == "delete":
            is_lost = found and not found["metadata"].get("deletionTimestamp")
        else:
            is_lost = max(version, tracked.version) < (tracked.awaited or 0)
        if is_lost:
            return f"the server acknowledged the {operation.verb} of {who}, but has not stored it"
        if found is None or version > tracked.version:
            return f"the watch has not reported the last change of {who}"
        if operation.verb == "delete":
            return f"{who} still exists, with the finalizers {found['metadata'].get('finalizers', [])}"
        if tracked.is_stale:
            return (
                f"the status of {who} is still that from before the patch, so the patch's effect can't be timed. "
                "An operator can report it with observedGeneration"
            )
        return f"{who} never became ready: its status is {json.dumps(found.get('status'))[:1000]}"
