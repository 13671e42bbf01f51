"""Executes a scenario's steps through the API, as an administrator would."""

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from itertools import count, filterfalse
from math import inf
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_mirror_pod, is_pod_terminal
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.policy_v1 import Eviction, PodDisruptionBudget
from kube.apimachinery.errors import ApiError, NotFoundError
from kube.apimachinery.labels import parse_selector_or_match_nothing
from kube.apimachinery.meta.accessor import controller_of, has_condition
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.client.cache.lister import Lister
from kube.cri.simulated.distributions import draw_if_distribution
from kube.kubelet.simulated.node_groups import (
    MAX_NODE_PROVISION_SECONDS,
    find_node_group,
    split_replacement_name,
)
from kube.scenarios.coverage import is_job_pod, is_movable
from kube.scenarios.cross_checks import compute_free_room, find_exhausted_resource
from kube.scenarios.end_state import find_crowded_out, find_stranded, needs_node_later
from kube.scenarios.inputs.definition import AdminAction
from kube.scenarios.inputs.files import LoadedScenario
from kube.scenarios.measuring.availability import Losses, WorkloadAvailabilityStats
from kube.scenarios.measuring.control_plane import find_control_plane_nodes
from kube.scenarios.measuring.measurements import ScenarioMeasurements
from kube.scenarios.names import format_name_list, format_reference, object_reference
from kube.scenarios.result import DrainImpact, StepResult, list_availability_gap_causes
from kube.scenarios.virtual_cluster import ScenarioWorld
from kube.snapshots.marks import get_original_controller_kind

FIELD_MANAGER: Final = "kube-simulate"
_EVICTION_RETRY_SECONDS: Final = 5.0
"""Seconds between retries of a rejected eviction, as in ``kubectl drain``."""
_POLL_SECONDS: Final = 1.0
_DEFAULT_DRAIN_TIMEOUT_SECONDS: Final = 600.0
"""The default per-node timeout of a node-by-node drain, in seconds."""
_DEFAULT_NOTICE_SECONDS: Final = 120.0
"""The notice that EC2 gives before it interrupts a spot instance."""
_DEFAULT_BOOT_SECONDS: Final = 120.0
_MAX_ORIGINAL_NAME_LENGTH: Final = 58
"""A replacement's name must fit into the 63 characters of its hostname label."""
_REPLACING_CONTROLLERS: Final = ("Job", "ReplicaSet", "ReplicationController", "StatefulSet")
"""The controller kinds that replace an evicted pod."""


class AdminActionRunner:
    """Executes a scenario's administrator actions, such as draining a node."""

    def __init__(
        self,
        world: ScenarioWorld,
        loaded: LoadedScenario,
        measured: ScenarioMeasurements,
        *,
        pods: Lister[Pod],
        now: Callable[[], float],
        explain: Callable[[WorkloadAvailabilityStats], Awaitable[None]],
    ) -> None:
        self.results: list[StepResult] = []
        """One entry per started action. Draining nodes one by one also adds an entry per node."""
        self.unfinished = len(loaded.scenario.steps)
        self.evicted: dict[str, Pod] = {}
        """One pod of each workload that a drain has tried to evict."""
        self._world = world
        self._cluster = cluster = world.cluster
        self._client = cluster.reader
        self._loaded = loaded
        self._measured = measured
        self._pods = pods
        self._now = now
        self._explain_pod_scheduling = explain
        self._dormant = list(filter(needs_node_later, loaded.origin.stored.values() if loaded.origin else ()))
        self._replacements: set[str] = set()
        """The names of the nodes that upgrades have started."""
        self._rng = SeededRandom(cluster.config.seed or 0).fork("steps")

    async def run(self, index: int, step: AdminAction) -> None:
        """Executes one step. If the cluster rejects it, the step is marked incomplete and the scenario continues."""
        entry = self._add_step_result(step.description)
        try:
            completed = await self._execute_scenario_step(index, step, entry)
        except (ApiError, LookupError) as error:
            completed = False
            self._update_step_result(
                entry, obstacle=error.message if isinstance(error, ApiError) else str(error)
            )
        self._update_step_result(entry, end=self._now(), completed=completed)
        self.unfinished -= 1

    def _add_step_result(self, what: str, node: str = "") -> int:
        self.results.append(StepResult(begin=round(self._now(), 3), what=what, node=node))
        return len(self.results) - 1

    def _update_step_result(self, entry: int, **changes: object) -> None:
        self.results[entry] = replace(self.results[entry], **changes)

    async def _execute_scenario_step(self, index: int, step: AdminAction, entry: int) -> bool:
        client = self._cluster.client
        if step.apply is not None:
            await client.apply(
                [tree for tree, _ in self._loaded.applied[index]], field_manager=FIELD_MANAGER, force=True
            )
        elif step.scale:
            await client.scale(self._loaded.targets[index], replicas=step.replicas)
        elif step.delete:
            await client.delete(self._loaded.targets[index], propagation_policy="Background")
        else:
            selector = step.nodes
            assert selector is not None
            nodes = [
                each
                for each in await self._client.list(Node)
                if selector.matches(each.metadata.name, each.metadata.labels)
            ]
            if not nodes:
                raise LookupError("no such node exists at that time")
            if step.each:
                return await self._drain_one_by_one(nodes, step, entry)
            if step.upgrade is not None:
                return await self._upgrade(nodes, step, entry)
            names = [node.metadata.name for node in nodes]
            if step.interrupt is not None:
                notice = _DEFAULT_NOTICE_SECONDS if step.notice is None else step.notice
                return await self._interrupt(names, entry, self._now() + notice)
            if step.drain is not None:
                return await self._drain(names, entry, self._now() + (step.timeout or inf))
            for name in names:
                await self._remove_node(name, entry)
        return True

    def _record_destruction(self, pod: Pod, entry: int) -> None:
        """Records what is lost with the pod: the pod itself if it has no owner, and its emptyDir volumes."""
        if is_pod_terminal(pod) or not _is_evicted_by_drain(pod):
            return
        name = object_reference(pod)
        directories = [each.name for each in pod.spec.volumes if each.empty_dir is not None]
        self._add_losses(
            entry,
            destroyed=() if pod.metadata.owner_references or get_original_controller_kind(pod) else (name,),
            lost_data=(f"{name}: emptyDir {', '.join(directories)}",) if directories else (),
        )

    def _add_losses(self, entry: int, *, destroyed: Sequence[str], lost_data: Sequence[str]) -> None:
        if destroyed or lost_data:
            before = self.results[entry]
            self._update_step_result(
                entry,
                destroyed=tuple(dict.fromkeys((*before.destroyed, *destroyed))),
                lost_data=tuple(dict.fromkeys((*before.lost_data, *lost_data))),
            )

    def _finish_node_entry(self, entry: int, whole: int, *, completed: bool) -> None:
        """Ends the entry of one node, and adds its losses to the entry of the whole step."""
        self._update_step_result(entry, end=self._now(), completed=completed)
        self._add_losses(
            whole, destroyed=self.results[entry].destroyed, lost_data=self.results[entry].lost_data
        )

    async def _remove_node(self, name: str, entry: int) -> None:
        """Removes a node as a cloud provider would. Its pods remain in the API until PodGC deletes them."""
        for pod in await self._list_pods_on_node(name):
            self._record_destruction(pod, entry)
        with suppress(KeyError):  # the node is already powered off
            await self._cluster.kill_node(name)
        with suppress(NotFoundError):
            await self._client.delete(Node, name)

    # Draining

    async def _cordon(self, name: str, *, unschedulable: bool = True) -> None:
        with suppress(NotFoundError):  # the autoscaler may have removed the node
            await self._client.patch(Node, name, {"spec": {"unschedulable": unschedulable}})

    async def _list_pods_on_node(self, node: str) -> Sequence[Pod]:
        return (await self._client.list(Pod, field_selector=f"spec.nodeName={node}")).items

    async def _drain(self, nodes: Sequence[str], entry: int, deadline: float) -> bool:
        """Drains nodes like ``kubectl drain --force --ignore-daemonsets --delete-emptydir-data``. Returns
        whether all pods were deleted before the deadline.
        """
        for name in nodes:
            await self._cordon(name)
        staying = leaving = [
            pod for name in nodes for pod in await self._list_pods_on_node(name) if _is_evicted_by_drain(pod)
        ]
        while staying := [pod for pod in staying if not await self._evict(pod, entry)]:
            if self._now() + _EVICTION_RETRY_SECONDS > deadline:
                await self._explain_blocker(entry)
                return False
            await asyncio.sleep(_EVICTION_RETRY_SECONDS)
        waited_for = self.results[entry]
        while leaving := [pod for pod in leaving if self._pod_exists(pod)]:
            self._update_step_result(
                entry,
                obstacle=f"These pods are still terminating: {format_name_list([*map(object_reference, leaving)])}",
                blocker=self._name_blocker(leaving[0]),
            )
            if self._now() >= deadline:
                return False
            await asyncio.sleep(_POLL_SECONDS)
        self._update_step_result(entry, obstacle=waited_for.obstacle, blocker=waited_for.blocker)
        return True

    def _name_blocker(self, pod: Pod) -> str:
        tracker = self._measured.tracker
        return tracker.get_workload_readiness(pod)[0] or tracker.name_workload(pod)

    async def _explain_blocker(self, entry: int) -> None:
        """Adds why the workload lacks the replicas that its PodDisruptionBudget waits for."""
        step = self.results[entry]
        replicas = self._measured.tracker.workloads.get(step.blocker)
        if replicas is not None and (gap := replicas.gap) is not None:
            await self._explain_pod_scheduling(replicas)
            if causes := list_availability_gap_causes(gap):
                obstacle = f"{step.obstacle.removesuffix('.')}. A replica is missing: {causes[-1].text}"
                self._update_step_result(entry, obstacle=obstacle)

    def _pod_exists(self, pod: Pod) -> bool:
        found = self._pods.get(pod.metadata.namespace, pod.metadata.name)
        return found is not None and found.metadata.uid == pod.metadata.uid

    async def _evict(self, pod: Pod, entry: int) -> bool:
        """Evicts the pod. Returns False if the eviction was rejected."""
        if not self._pod_exists(pod):
            return True
        name, namespace = pod.metadata.name, pod.metadata.namespace
        self.evicted[self._measured.tracker.name_workload(pod)] = pod
        eviction = Eviction(metadata=ObjectMeta(name=name, namespace=namespace))
        try:
            await self._client.create_subresource(Pod, name, "eviction", eviction, namespace=namespace)
        except NotFoundError:
            pass
        except ApiError as error:
            why = (
                error.causes[0].message
                if error.causes
                else f"{error.message} {await self._describe_pdbs(pod)}"
            )
            self._update_step_result(
                entry,
                obstacle=f"{object_reference(pod)} can't be evicted: {why}".strip(),
                blocker=self._name_blocker(pod),
            )
            return False
        self._record_destruction(pod, entry)
        return True

    async def _describe_pdbs(self, pod: Pod) -> str:
        """Returns a sentence that names the pod's PodDisruptionBudgets. The API server's eviction error does
        not name them if the pod has more than one.
        """
        budgets = await self._client.list(PodDisruptionBudget, namespace=pod.metadata.namespace)
        labels = pod.metadata.labels
        names = [
            each.metadata.name
            for each in budgets
            if parse_selector_or_match_nothing(each.spec.selector).matches(labels)
        ]
        return f"Its PodDisruptionBudgets are {format_name_list(names)}." if names else ""

    # Spot interruptions and upgrades

    async def _interrupt(self, nodes: Sequence[str], entry: int, deadline: float) -> bool:
        """Drains the nodes as a termination handler would, and removes them at the deadline in any case.
        Returns whether their pods had left by then.
        """
        if deadline > self._now():
            is_drained = await self._drain(nodes, entry, deadline)
        else:
            pods = [pod for name in nodes for pod in await self._list_pods_on_node(name)]
            is_drained = all(is_pod_terminal(pod) or not _is_evicted_by_drain(pod) for pod in pods)
        await asyncio.sleep(max(deadline - self._now(), 0))
        if not is_drained:
            why = f"The notice ended before all pods had left. {self.results[entry].obstacle}"
            self._update_step_result(entry, obstacle=why.strip())
        for name in nodes:
            await self._remove_node(name, entry)
        return is_drained

    async def _upgrade(self, nodes: Sequence[Node], step: AdminAction, whole: int) -> bool:
        """Replaces the nodes, maxSurge plus maxUnavailable at a time, as managed node pools do. The upgrade
        stops at a node that can't be drained. Returns whether all nodes were replaced.
        """
        if own := sorted(find_control_plane_nodes(nodes, self._pods.list())):
            raise LookupError(
                f"only workers can be upgraded: select nodes other than {format_name_list(own)}"
            )
        queue, failed = deque(nodes), list[str]()

        async def replace_nodes(*, surges: bool) -> None:
            while queue and not failed:
                node = queue.popleft()
                entry = self._add_step_result(f"upgrade {node.metadata.name}", node.metadata.name)
                is_replaced = await self._replace_node(node, step, entry, surges=surges)
                self._finish_node_entry(entry, whole, completed=is_replaced)
                if not is_replaced:
                    failed.append(node.metadata.name)

        surge, unavailable = step.count_upgrade_slots(len(nodes))
        async with TaskOwner("upgrade") as tasks:
            slots = [replace_nodes(surges=slot < surge) for slot in range(surge + unavailable)]
            await asyncio.gather(*(tasks.start(each, name="slot") for each in slots))
        if failed:
            left = f"{len(queue) + len(failed):,} of {len(nodes):,} nodes were not replaced"
            self._update_step_result(whole, obstacle=f"It stopped at {format_name_list(failed)}, so {left}")
        return not failed

    async def _replace_node(self, node: Node, step: AdminAction, entry: int, *, surges: bool) -> bool:
        """Replaces one node. With ``surges``, the new node is Ready before the old one is drained."""
        name = node.metadata.name
        try:
            await self._client.get(Node, name)
        except NotFoundError:  # the autoscaler or another step has removed it
            return True
        if surges and not await self._add_replacement(node, step, entry):
            return False
        if not await self._drain(
            [name], entry, self._now() + (step.timeout or _DEFAULT_DRAIN_TIMEOUT_SECONDS)
        ):
            await self._cordon(name, unschedulable=node.spec.unschedulable)
            return False
        await self._remove_node(name, entry)
        return surges or await self._add_replacement(node, step, entry)

    async def _add_replacement(self, node: Node, step: AdminAction, entry: int) -> bool:
        """Starts a node like this one. Returns whether it has become Ready in time."""
        original, number = split_replacement_name(node.metadata.name)
        stem = original[-_MAX_ORIGINAL_NAME_LENGTH:].lstrip(".-")
        taken = self._replacements | self._measured.collector.nodes.keys()
        name = next(each for each in (f"{stem}-r{later}" for later in count(number + 1)) if each not in taken)
        self._replacements.add(name)
        group = find_node_group(self._loaded.scenario.nodes, node.metadata.name, node.metadata.labels)
        usual = draw_if_distribution((group and group.boot) or _DEFAULT_BOOT_SECONDS, self._rng)
        deadline = self._now() + MAX_NODE_PROVISION_SECONDS
        await self._world.launch_node_like(node, name, usual if step.boot is None else step.boot)
        while self._now() < deadline:
            with suppress(NotFoundError):
                if is_node_ready(await self._client.get(Node, name)):
                    return True
            await asyncio.sleep(_POLL_SECONDS)
        self._update_step_result(entry, obstacle=f"The new node {name} did not become Ready")
        return False

    # Node-by-node drains

    async def _drain_one_by_one(self, nodes: Sequence[Node], step: AdminAction, whole: int) -> bool:
        """Drains the nodes one at a time, and returns whether that succeeded for all of them."""
        removes, completed = step.each == "remove", True
        ordered = sorted(nodes, key=self._node_removal_sort_key) if removes else nodes
        for node in ordered:
            name = node.metadata.name
            entry = self._add_step_result(f"{'remove' if removes else 'drain'} {name}", name)
            is_done = await self._drain_single_node(
                node, entry, step.timeout or _DEFAULT_DRAIN_TIMEOUT_SECONDS, removes=removes
            )
            self._finish_node_entry(entry, whole, completed=is_done)
            completed &= is_done
        return completed

    def _node_removal_sort_key(self, node: Node) -> tuple[int, float]:
        """Sorts nodes so that the smallest is removed first, with ties broken by lowest utilization."""
        record = self._measured.collector.nodes[node.metadata.name]
        return record.allocatable.get("cpu", 0), record.fullness.value

    async def _explain_why_node_stays(self, node: Node, pods: Sequence[Pod]) -> str:
        """Returns what rules out the node's removal even before a drain, or an empty string."""
        if find_control_plane_nodes([node], pods):
            return "It belongs to the control plane"
        if bound := [object_reference(pod) for pod in pods if _would_not_be_recreated(pod)]:
            return f"No controller would replace {format_name_list(bound)}"
        others = [each for each in await self._client.list(Node) if each.metadata.name != node.metadata.name]
        if stranded := list(find_stranded(self._dormant, [node], others)):
            return f"It is the last node for {format_name_list(stranded)}"
        scenario = self._loaded.scenario
        # A drain that can't succeed is expensive. Skip it unless something may make room meanwhile.
        if (
            self._loaded.changes_only_nodes
            and len(scenario.steps) == 1
            and not (scenario.nodes or scenario.pods)
        ):
            rooms = compute_free_room(others, filterfalse(is_job_pod, self._pods.list()))
            if resource := find_exhausted_resource(
                rooms, [pod for pod in pods if is_movable(pod) and not is_job_pod(pod)]
            ):
                return f"Other nodes have no room for its pods: they lack {resource}"
        return ""

    async def _explain_why_drained_node_stays(self, name: str) -> str:
        # A pod with a nodeName, or one that tolerates the cordon, can come back.
        if returned := list(filter(is_movable, await self._list_pods_on_node(name))):
            return f"These pods came back to it: {format_name_list([*map(object_reference, returned)])}"
        if self._dormant and self._loaded.origin is not None:
            others = [each for each in await self._client.list(Node) if each.metadata.name != name]
            if crowded := list(find_crowded_out(self._loaded.origin, others, self._pods.list())):
                return f"Other nodes have no room for the next Job of {format_name_list(crowded)}"
        return ""

    async def _drain_single_node(self, node: Node, entry: int, timeout: float, *, removes: bool) -> bool:  # noqa: ASYNC109  # the timeout comes from the scenario
        """Drains a node and waits for its pods to be replaced. Then removes or uncordons the node."""
        name, windows = node.metadata.name, self._measured.tracker.windows
        pods = await self._list_pods_on_node(name)
        if removes and (obstacle := await self._explain_why_node_stays(node, pods)):
            self._update_step_result(entry, obstacle=obstacle)
            return False
        losses = windows[entry] = {}
        waiting, deadline = len(self._measured.collector.waiting), self._now() + timeout
        earlier = {pod.metadata.uid for pod in self._pods.list()} if removes else set()
        is_drained = await self._drain([name], entry, deadline)
        stuck = await self._wait_for_job_pods(pods, earlier, deadline) if removes and is_drained else ""
        is_recovered = await self._wait_for_recovery(losses, waiting, deadline) and not stuck
        if removes and is_drained and (obstacle := await self._explain_why_drained_node_stays(name)):
            stuck = obstacle
            is_recovered = False
        impacts = [await self._measure_impact(replicas, losses) for replicas in list(losses)]
        self._update_step_result(entry, impacts=tuple(each for each in impacts if each.fewest < each.desired))
        if removes and is_drained and is_recovered:
            await self._remove_node(name, entry)
        else:
            # Blame the workload that did not recover, even if a PodDisruptionBudget blocked the drain. The
            # workload is the root cause.
            if removes and not is_recovered:
                short = (f"{each.name}: {each.cause}" for each in impacts if not each.recovered)
                self._update_step_result(
                    entry, obstacle=next(short, stuck or "Other nodes have no room for its pods")
                )
            await self._cordon(name, unschedulable=node.spec.unschedulable)
            await self._wait_for_recovery(losses, waiting, self._now() + timeout)
        del windows[entry]
        return is_drained and (is_recovered or not removes)

    async def _wait_for_job_pods(self, evicted: Sequence[Pod], earlier: set[str], deadline: float) -> str:
        """Waits until the Jobs have replaced their evicted pods, which they do only after a back-off, and the
        new pods have nodes. ``earlier`` holds the uids of all pods before the drain. Returns the obstacle, or "".
        """
        for (namespace, name), lost in _count_job_pods(
            pod for pod in evicted if not is_pod_terminal(pod)
        ).items():
            while True:
                pods = self._pods.objects_in_namespace(namespace).values()
                placed = (pod for pod in pods if pod.spec.node_name and pod.metadata.uid not in earlier)
                try:
                    conditions = (await self._client.get(Job, name, namespace=namespace)).status.conditions
                except NotFoundError:
                    break
                if _count_job_pods(placed)[namespace, name] >= lost or has_condition(conditions, "Complete"):
                    break
                if has_condition(conditions, "Failed"):
                    return f"{format_reference(namespace, 'Job', name)} fails if its pod is evicted"
                if self._now() >= deadline:
                    return f"No other node has taken the pods of {format_reference(namespace, 'Job', name)}"
                await asyncio.sleep(_POLL_SECONDS)
        return ""

    async def _wait_for_recovery(self, losses: Losses, waiting: int, deadline: float) -> bool:
        """Waits until the workloads in ``losses`` have regained their ready replicas and at most ``waiting``
        pods are unscheduled. Returns False on timeout, or if a lost pod has no controller to replace it.
        """
        while True:
            # Don't wait for pods without a controller, because they are never recreated.
            is_short = any(
                not _has_regained_ready_replicas(each, losses) for each in losses if each.kind != "Pod"
            )
            if not is_short and len(self._measured.collector.waiting) <= waiting:
                return all(_has_regained_ready_replicas(each, losses) for each in losses)
            if self._now() >= deadline:
                return False
            await asyncio.sleep(_POLL_SECONDS)

    async def _measure_impact(self, replicas: WorkloadAvailabilityStats, losses: Losses) -> DrainImpact:
        await self._explain_pod_scheduling(replicas)
        loss = losses[replicas]
        return DrainImpact(
            name=replicas.name,
            desired=replicas.desired,
            fewest=loss.fewest,
            recovered=_has_regained_ready_replicas(replicas, losses),
            cause=" ".join(each.text for each in list_availability_gap_causes(loss.gap)),
        )


def _has_regained_ready_replicas(replicas: WorkloadAvailabilityStats, losses: Losses) -> bool:
    return replicas.ready >= min(losses[replicas].before, replicas.desired)


def _count_job_pods(pods: Iterable[Pod]) -> Counter[tuple[str, str]]:
    """Counts the pods of each Job, by its namespace and name."""
    owners = ((pod.metadata.namespace, controller_of(pod.metadata)) for pod in pods)
    return Counter((namespace, owner.name) for namespace, owner in owners if owner and owner.kind == "Job")


def _is_evicted_by_drain(pod: Pod) -> bool:
    return not is_mirror_pod(pod) and get_original_controller_kind(pod) != "DaemonSet"


def _would_not_be_recreated(pod: Pod) -> bool:
    """Returns whether nothing would recreate the pod if its node were removed, as for a pod without a
    controller or a static control plane pod.
    """
    owner = controller_of(pod.metadata)
    if is_mirror_pod(pod):
        return pod.metadata.labels.get("tier") == "control-plane"
    return (
        not is_pod_terminal(pod)
        and _is_evicted_by_drain(pod)
        and (owner is None or owner.kind not in _REPLACING_CONTROLLERS)
    )
