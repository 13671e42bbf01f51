"""Keeps a DaemonSet's pods running on their nodes. Modelled on DaemonSetsController in pkg/controller/daemon."""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.apps_v1 import ControllerRevision, DaemonSet
from kube.api.types.core_v1 import Node, Pod
from kube.base.backoff import Backoff
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.daemonset.placement import (
    daemon_pod_tolerations,
    node_should_run_daemon_pod,
    pin_to_node,
    pods_by_node,
)
from kube.controllers.daemonset.plan import (
    GENERATION_LABEL,
    ON_DELETE,
    TEMPLATE_GENERATION,
    DaemonSetPlan,
    DaemonSetSnapshot,
    plan_one_pod_per_node,
    plan_rolling_update,
)
from kube.controllers.daemonset.status import calculate_daemon_set_status
from kube.controllers.framework import history
from kube.controllers.framework.dependents import OwnerKeyMapper, changes_replica_state
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    describe_keys_missing_from_cache,
)
from kube.controllers.framework.ownership import (
    INDEXES,
    ControllerRefManager,
    parse_owner_selector,
    validate_owner_selector,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import BURST, PodControl, pod_from_template
from kube.controllers.framework.replacement import ReplacementBackoff, shortest_delay
from kube.controllers.framework.status_writer import OwnStatusWriter

FAILED_BACKOFF: Final = Backoff(initial=1.0, cap=900.0)
"""The backoff between deletions of failed pods on one node. Without it, a kubelet that rejects every new pod
would cause a tight loop of creations and deletions.
"""


class DaemonSetController:
    """Reconciles DaemonSets. Work queue keys are ``namespace/name``."""

    name = "daemonset"
    workers = 2

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._sets = environment.listers.lister(DaemonSet)
        self._pods = environment.listers.lister(Pod)
        self._nodes = environment.listers.lister(Node)
        self._control = PodControl(environment)
        self._refs = ControllerRefManager(environment.client, environment.gather)
        revisions = environment.listers.lister(ControllerRevision)
        self._history = history.RevisionHistory(environment.client, self._refs, revisions)
        self._pacing = ReconcileThrottle(environment.monotonic)
        self._statuses = OwnStatusWriter(environment.client)
        self._replacements = ReplacementBackoff(environment.monotonic, FAILED_BACKOFF)

    def watches(self) -> Sequence[Watch[Any]]:
        owners = OwnerKeyMapper("DaemonSet", "apps", self._sets, parse_owner_selector)
        pods = partial(_queue_keys_for_pod_change, owners)
        return (
            Watch(DaemonSet, self._statuses.queue_key_unless_own_write, SELECTOR_INDEX),
            self._pacing.throttle_watch(Watch(Pod, pods, INDEXES), self._environment.enqueue_after),
            Watch(ControllerRevision, history.make_revision_event_handler(owners), INDEXES),
            Watch(Node, self._queue_keys_for_node_change),
        )

    def _queue_keys_for_node_change(self, old: Node | None, new: Node | None) -> Iterable[str]:
        """Returns the DaemonSets for which the node's eligibility has changed. Heartbeats are ignored."""
        if old is not None and new is not None and _has_same_labels_and_taints(old, new):
            return ()
        none = (False, False)
        return [
            meta_namespace_key(each)
            for each in self._sets.list()
            if (none if old is None else node_should_run_daemon_pod(each, old))
            != (none if new is None else node_should_run_daemon_pod(each, new))
        ]

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(
            (*self._pacing, *self._statuses, *self._replacements), self._sets
        )

    async def reconcile(self, key: str) -> Result:
        daemon_set = self._sets.get_by_key(key)
        if daemon_set is None:
            self._pacing.forget(key)
            self._replacements.forget(key)
            return Result()
        selector = parse_owner_selector(daemon_set)
        if selector.empty:
            message = "This daemon set is selecting all pods. A non-empty selector is required."
            self._environment.recorder.event(daemon_set, WARNING, "SelectingAll", message)
            return Result()
        if daemon_set.metadata.deletion_timestamp is not None:
            return Result()
        validate_owner_selector(daemon_set, selector)
        if (early := self._pacing.defer_if_throttled(key, daemon_set.metadata.generation)) is not None:
            return early
        return Result(await self._sync(key, daemon_set))

    async def _sync(self, key: str, daemon_set: DaemonSet) -> float | None:
        """Syncs one DaemonSet, and returns the seconds until it is requeued."""
        current, surplus, old = await self._history.sync_revisions(daemon_set)
        await self._deduplicate_revisions(daemon_set, current, surplus)
        pods = await self._refs.claim(daemon_set, parse_owner_selector(daemon_set), self._pods, Pod)
        nodes = {node.metadata.name: node for node in self._nodes.list()}
        revision_hash = current.metadata.labels.get(history.HASH_LABEL, "")
        view = DaemonSetSnapshot(
            daemon_set, nodes, pods_by_node(pods), revision_hash, self._environment.now()
        )
        plan = plan_one_pod_per_node(view)
        more = max(len(plan.create), len(plan.delete)) > BURST
        wait = self._plan_terminated_pod_deletions(key, daemon_set, plan)
        error = await self._apply_plan(view, plan)
        rolls = daemon_set.spec.update_strategy.type != ON_DELETE
        if rolls and not plan.create and not plan.delete:
            error = await self._apply_plan(view, plan_rolling_update(view))
        live = (pod.metadata.labels.get(history.HASH_LABEL, "") for pod in pods)
        await self._delete_revisions(history.find_revisions_to_delete(daemon_set, old, live))
        self._pacing.throttle_by_pod_count(
            key, daemon_set.metadata.generation, max(len(pods), len(nodes)), more=more
        )
        status = calculate_daemon_set_status(view)
        if status != daemon_set.status:
            await self._statuses.write(daemon_set, status)
        if error is not None:
            raise error
        if status.number_ready != status.number_available:
            wait = shortest_delay(wait, daemon_set.spec.min_ready_seconds)
        return wait

    # Pods

    def _plan_terminated_pod_deletions(
        self, key: str, daemon_set: DaemonSet, plan: DaemonSetPlan
    ) -> float | None:
        """Adds terminated pods to the plan's deletions. A failed pod is left out until its backoff expires.
        Returns the seconds until the first backoff expires, or None.
        """
        wait: float | None = None
        for pod in plan.ended:
            node = pod.spec.node_name
            name = f"{pod.metadata.namespace}/{pod.metadata.name}"
            if pod.status.phase == "Succeeded":
                message = f"Found succeeded daemon pod {name} on node {node}, will try to delete it"
                self._environment.recorder.event(daemon_set, NORMAL, "SucceededDaemonPod", message)
                plan.delete.append(pod)
                continue
            left = self._replacements.reserve_replacement_or_get_delay(key, node)
            if left > 0:
                wait = shortest_delay(wait, left)
                continue
            message = f"Found failed daemon pod {name} on node {node}, will try to kill it"
            self._environment.recorder.event(daemon_set, WARNING, "FailedDaemonPod", message)
            plan.delete.append(pod)
        return wait

    async def _apply_plan(self, view: DaemonSetSnapshot, plan: DaemonSetPlan) -> Exception | None:
        """Creates and deletes the planned pods, and returns the first error."""
        create = [self._build_pod(view, node) for node in plan.create[:BURST]]
        made = await self._control.create(view.daemon_set, create)
        gone = await self._control.delete(view.daemon_set, plan.delete[:BURST])
        return made.error or gone.error

    def _build_pod(self, view: DaemonSetSnapshot, node: str) -> Pod:
        daemon_set = view.daemon_set
        template = daemon_set.spec.template
        labels = {**template.metadata.labels, history.HASH_LABEL: view.hash}
        generation = daemon_set.metadata.annotations.get(TEMPLATE_GENERATION)
        if generation is not None:
            labels[GENERATION_LABEL] = generation
        spec = replace(pin_to_node(template.spec, node), tolerations=daemon_pod_tolerations(template.spec))
        metadata = replace(template.metadata, labels=labels)
        return pod_from_template(replace(template, metadata=metadata, spec=spec), daemon_set)

    # Revisions

    async def _deduplicate_revisions(
        self, daemon_set: DaemonSet, kept: ControllerRevision, surplus: Sequence[ControllerRevision]
    ) -> None:
        """Deletes the duplicate ControllerRevisions in ``surplus``, after relabelling their pods with the
        hash of the revision ``kept``.
        """
        if not surplus:
            return
        label = kept.metadata.labels.get(history.HASH_LABEL, "")
        patch = {"metadata": {"labels": {history.HASH_LABEL: label}}}
        hashes = {each.metadata.labels.get(history.HASH_LABEL) for each in surplus}
        for pod in await self._refs.claim(daemon_set, parse_owner_selector(daemon_set), self._pods, Pod):
            if pod.metadata.labels.get(history.HASH_LABEL) in hashes:
                await self._environment.client.patch(
                    Pod, pod.metadata.name, patch, type="merge", namespace=pod.metadata.namespace
                )
        await self._delete_revisions(surplus)

    async def _delete_revisions(self, revisions: Sequence[ControllerRevision]) -> None:
        for each in revisions:
            await delete(self._environment.client, each)


def _queue_keys_for_pod_change(
    owners: OwnerKeyMapper[DaemonSet], old: Pod | None, new: Pod | None
) -> Iterable[str]:
    if (
        old is None
        or new is None
        or old.spec.node_name != new.spec.node_name
        or changes_replica_state(old, new)
    ):
        return owners(old, new)
    return ()


def _has_same_labels_and_taints(old: Node, new: Node) -> bool:
    return old.metadata.labels == new.metadata.labels and old.spec.taints == new.spec.taints
