"""Checks every write to a pod: it is bound once, to a node with room for it, and a Job creates no surplus pod."""

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.api.helpers.pods import is_pod_active, is_pod_terminal
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.quantity import parse_quantity
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError

TRACKING: Final = "batch.kubernetes.io/job-tracking"
"""The finalizer of each pod of a Job until the Job's status counts the pod."""
JOB_MEMORY: Final = 4
"""A Job's controller may have acted on any of this many latest versions of the Job."""


class PodChecker:
    """Follows the cluster through the store's writes alone."""

    def __init__(self) -> None:
        self.pods: dict[str, Pod] = {}
        """By uid."""
        self.assigned: set[str] = set()
        """Pods that were created with a node, and so without the scheduler."""
        self.nodes: dict[str, Node] = {}
        self.jobs: dict[str, deque[tuple[int, int]]] = {}
        """The parallelism and completions of each Job's latest versions, by the Job's uid."""
        self.succeeded: dict[str, set[str]] = {}
        """The succeeded pods of each Job that its status counts or may still count, by the Job's uid."""
        self.counted: set[str] = set()
        """Pods whose success is in their Job's status."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        known = new if old is None else old
        if isinstance(known, Pod):
            self._pod(revision, old, new)
        elif isinstance(known, Node):
            if new is None:
                self.nodes.pop(old.metadata.name, None)
            else:
                self.nodes[new.metadata.name] = new
        elif isinstance(known, Job) and new is not None:
            if (uncounted := new.status.uncounted_terminated_pods) is not None:
                self.counted.update(uncounted.succeeded)
            versions = self.jobs.setdefault(new.metadata.uid, deque(maxlen=JOB_MEMORY))
            wanted = (0 if new.spec.suspend else new.spec.parallelism or 0, new.spec.completions or 0)
            if not versions or versions[-1] != wanted:
                versions.append(wanted)

    def _pod(self, revision: int, old: Pod | None, new: Pod | None) -> None:
        if old is not None and (new is None or TRACKING in old.metadata.finalizers):
            self._forget_success(old, new)
        if new is None:
            assert old is not None
            del self.pods[old.metadata.uid]
            return
        self.pods[new.metadata.uid] = new
        if old is None:
            self._check_job(revision, new)
            if new.spec.node_name:
                self.assigned.add(new.metadata.uid)
        elif old.spec.node_name != new.spec.node_name:
            if old.spec.node_name:
                raise ViolationError(
                    "a pod is bound once",
                    f"{meta_namespace_key(new)} was bound to {old.spec.node_name}, and at revision {revision} to {new.spec.node_name}",
                )
            self._check_room(revision, new)
        if (
            new.status.phase == "Succeeded"
            and new.metadata.deletion_timestamp is None
            and TRACKING in new.metadata.finalizers
        ):
            owner = controller_of(new.metadata)
            if owner is not None and owner.kind == "Job":
                self.succeeded.setdefault(owner.uid, set()).add(new.metadata.uid)

    def _forget_success(self, old: Pod, new: Pod | None) -> None:
        """Forget a success that the Job did not count. The controller removed that pod as surplus, because
        its cache still had it running.
        """
        owner = controller_of(old.metadata)
        is_tracked = new is not None and TRACKING in new.metadata.finalizers
        if owner is not None and not is_tracked and old.metadata.uid not in self.counted:
            self.succeeded.get(owner.uid, set()).discard(old.metadata.uid)

    def _check_room(self, revision: int, pod: Pod) -> None:
        """The requests of all pods on the node must fit, as of the revision of the binding."""
        node = self.nodes.get(pod.spec.node_name)
        if node is None:
            return  # it was deleted while the binding was in flight
        self.checked += 1
        there = [
            each
            for each in self.pods.values()
            if each.spec.node_name == pod.spec.node_name
            and not is_pod_terminal(each)
            and each.metadata.uid not in self.assigned
        ]
        asked = total(there)
        for resource, amount in node.status.allocatable.items():
            if asked.get(resource, 0) > parse_quantity(amount):
                raise ViolationError(
                    "a node's resources are not given away twice",
                    f"{pod.spec.node_name} has {amount} of {resource}, and with {meta_namespace_key(pod)} at revision {revision}"
                    f" its pods ask for {asked[resource] / 10**9:g}: {', '.join(map(meta_namespace_key, there))}",
                )

    def _check_job(self, revision: int, pod: Pod) -> None:
        """A controller always knows the pods that it has made itself, even if its cache lacks them.

        It may not know yet that some have ended, so running and succeeded pods count here, and failed ones do
        not.
        """
        owner = controller_of(pod.metadata)
        if owner is None or owner.kind != "Job" or owner.uid not in self.jobs:
            return
        self.checked += 1
        versions = self.jobs[owner.uid]
        active = [each for each in self.pods.values() if _is_active_pod_of(each, owner.uid)]
        succeeded = len(self.succeeded.get(owner.uid, ()))
        most = max(parallelism for parallelism, _ in versions)
        completions = max(completions for _, completions in versions)
        if len(active) > most or len(active) + succeeded > completions:
            raise ViolationError(
                "a Job creates no surplus pod",
                f"{owner.name} asks for {completions}, {most} at once; {succeeded} have succeeded, and with "
                f"{meta_namespace_key(pod)} at revision {revision} these pods are active: "
                f"{', '.join(map(meta_namespace_key, active))}",
            )


def _is_active_pod_of(pod: Pod, job: str) -> bool:
    owner = controller_of(pod.metadata)
    return owner is not None and owner.uid == job and is_pod_active(pod)


def total(pods: Iterable[Pod]) -> Mapping[str, int]:
    """The pods' requests by resource, in billionths of a unit. Simulated pods have neither init containers
    nor overhead.
    """
    sums: dict[str, int] = {"pods": 0}
    for pod in pods:
        sums["pods"] += 10**9
        for container in pod.spec.containers:
            for resource, amount in container.resources.requests.items():
                sums[resource] = sums.get(resource, 0) + parse_quantity(amount)
    return sums
