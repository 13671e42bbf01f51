"""Judges a cluster's objects in one pass, with pauses for other tasks.

``index`` relates the objects, and ``workloads`` and ``other_objects`` judge them. This module passes each step's
result to the next, and adds what only the running programs can tell.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Final

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Container, ContainerStatus, Pod, Service
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.cluster.health import other_objects, rules
from kube.cluster.health.components import iter_workload_failures
from kube.cluster.health.index import ObjectIndex, ObjectKey, identify
from kube.cluster.health.interface import CheckedCluster
from kube.cluster.health.workloads import (
    LostReadiness,
    ReviewContext,
    TroubledPod,
    find_pod_trouble,
    judge_workload,
)
from kube.cri.programs.network import find_target_ports
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.cri.simulated.exec_commands import parse_command
from kube.health.evidence import Evidence
from kube.health.ledger import (
    DEADLINE_SECONDS,
    RECENT_SECONDS,
    START_SECONDS,
    HealthEntry,
    Ledger,
    WaitTracker,
)
from kube.health.locations import locate_await
from kube.kubelet.volumes.files import mount_path

_OBJECT_COST_MICROSECONDS: Final = 10


async def review_objects(  # noqa: PLR0917  # the inputs of one check
    cluster: CheckedCluster,
    evidence: Evidence,
    index: ObjectIndex,
    ledger: Ledger,
    waits: WaitTracker,
    lost_readiness: Mapping[str, LostReadiness],
    *,
    has_failing_webhook: bool,
) -> tuple[list[TroubledPod], dict[str, LostReadiness]]:
    """Returns the pods that need an explanation, and the next review's ``lost_readiness``."""
    async for obj in _iterate([*index.controllers.values(), *index.objects["Pod"]]):
        index.add(obj)
    failed_nodes = await _check_nodes(cluster, index, waits, ledger)
    errors = _collect_controller_errors(cluster, index)
    context = ReviewContext(
        waits, cluster.config.autoscales, has_failing_webhook, failed_nodes, errors, lost_readiness
    )

    tasks = cluster.machines.programs.runner.get_tasks() if cluster.config.image_rules else {}
    troubled: list[TroubledPod] = []
    lost: dict[str, LostReadiness] = {}
    starting: set[ObjectKey] = set()
    async for workload in _iterate(list(index.workloads.values())):
        top, pods, meta = workload.top, workload.pods, workload.top.metadata
        entry = open_object_entry(cluster, ledger, top)
        troubles = [
            (found, pod)
            async for pod in _iterate(pods)
            if (found := find_pod_trouble(index, context, top, pod))
        ]
        outcome = judge_workload(index, context, workload, troubles, entry)
        troubled += outcome.troubled_pods
        if outcome.lost_readiness:
            lost[meta.uid] = outcome.lost_readiness
        if outcome.is_starting:
            starting.add(identify(top))
            starting.update((each.kind, meta.namespace, each.name) for each in meta.owner_references)
        ready = next(filter(is_pod_ready, pods), None)
        is_probed = ready is not None and _check_readiness_is_evidence(cluster, index, tasks, ready, entry)
        _check_tracebacks(evidence, pods, entry, is_probed=is_probed)

    await _check_other_objects(cluster, index, waits, starting, ledger)
    return troubled, lost


async def _check_nodes(
    cluster: CheckedCluster, index: ObjectIndex, waits: WaitTracker, ledger: Ledger
) -> set[str]:
    """Returns the names of the nodes that have failed."""
    leases = {
        each.metadata.name: each
        for each in index.objects["Lease"]
        if each.metadata.namespace == "kube-node-lease"
    }
    failures = cluster.machines.describe_failures()
    healthy, failed = 0, set()
    async for node in _iterate(index.objects["Node"]):
        name = node.metadata.name
        troubles = other_objects.judge_node(node, leases.get(name), failures.get(name), index, ledger)
        healthy += not troubles
        if any(each.seconds >= each.limit for each in troubles):
            failed.add(name)
    other_objects.judge_node_list(index.objects["Node"], healthy, cluster.nodes, waits, ledger)
    return failed


def _collect_controller_errors(cluster: CheckedCluster, index: ObjectIndex) -> dict[str, str]:
    errors = {(kind, key): error for kind, key, error in iter_workload_failures(cluster.system)}
    return {
        index.find_top_owner(each).metadata.uid: error
        for each in index.controllers.values()
        if (error := errors.get((each.kind, f"{each.metadata.namespace}/{each.metadata.name}")))
    }


async def _check_other_objects(
    cluster: CheckedCluster, index: ObjectIndex, waits: WaitTracker, starting: set[ObjectKey], ledger: Ledger
) -> None:
    async for service in _iterate(index.objects["Service"]):
        if service.spec.selector and service.spec.type != "ExternalName":
            entry = open_object_entry(cluster, ledger, service)
            ready = other_objects.judge_service(service, index, entry)
            if ready and cluster.config.image_rules:
                await _check_target_ports(cluster, service, ready, index.now, entry)
    is_failing = any(each.last_error for each in cluster.api.metric_functions.values())
    for kind, objects in index.objects.items():
        async for obj in _iterate(() if kind in ("Pod", "Node") else objects):
            for each in other_objects.iter_object_troubles(
                obj, index, waits, starting, has_failing_metric=is_failing
            ):
                open_object_entry(cluster, ledger, obj).record_trouble(*each)


def _check_tracebacks(evidence: Evidence, pods: list[Pod], entry: HealthEntry, *, is_probed: bool) -> None:
    """Any client can make a server log tracebacks, so they don't outweigh a probe that passes."""
    now = evidence.clock.monotonic()
    if not evidence.tracebacks:
        return
    for pod in pods:
        found = evidence.tracebacks.get(f"{pod.metadata.namespace}/{pod.metadata.name}")
        if found is None:
            continue
        age = now - found.recurrence.last_at
        detail = f"pod {pod.metadata.name} has logged a traceback {age:.0f} s ago: {found.text}"
        is_ongoing = found.recurrence.is_ongoing(now)
        if is_pod_ready(pod) and (is_ongoing or age < RECENT_SECONDS):
            entry.record_failure(detail, is_current=is_ongoing and not is_probed)
        elif age < DEADLINE_SECONDS:
            entry.notes.append(detail)


def _check_readiness_is_evidence(
    cluster: CheckedCluster, index: ObjectIndex, tasks: Mapping[str, object], pod: Pod, entry: HealthEntry
) -> bool:
    """Returns whether probes have run. Without them, a program that hangs is as Ready as one that works."""
    statuses = {each.name: each for each in pod.status.container_statuses}
    is_probed = True
    for container in pod.spec.containers:
        status = statuses.get(container.name) or ContainerStatus()
        is_simulated_node = pod.spec.node_name in index.simulated_nodes
        if is_simulated_node and PROGRAM_ID_PREFIX not in status.container_id:
            if cluster.config.image_rules:
                detail = f"runs nothing, because no program has the image {container.image}"
                entry.record("not checked", f"the container {container.name} {detail}")
        elif gap := _find_probe_gap(container, status, index.now, is_simulated_node=is_simulated_node):
            is_probed = False
            task = tasks.get(f"{pod.metadata.namespace}/{pod.metadata.name}/{container.name}")
            activity = f"waits in {place}" if (place := locate_await(task)) else "runs"
            entry.record("not checked", f"the container {container.name} {activity}, and {gap}")
    return is_probed


def _find_probe_gap(
    container: Container, status: ContainerStatus, now: float, *, is_simulated_node: bool
) -> str:
    """Returns "" if a probe of a ready container has really run."""
    runs_commands = not is_simulated_node or f"{PROGRAM_ID_PREFIX}image-" in status.container_id
    uptime = rules.measure_age(status.state.running and status.state.running.started_at, now)
    gap = "has no probe to show that it works"
    for probe in filter(None, (container.readiness_probe, container.liveness_probe)):
        if probe.exec is not None and not runs_commands:
            # Only the test for a mounted file is carried out.
            paths = map(mount_path, container.volume_mounts)
            if not isinstance(parse_command(probe.exec.command, paths), str):
                gap = "its exec probe is not run: use an httpGet or tcpSocket probe, or a host image"
                continue
        # Until it has failed often enough, a liveness probe leaves no trace in the status.
        first_verdict = probe.initial_delay_seconds + probe.period_seconds * (probe.failure_threshold - 1)
        if probe is container.readiness_probe or uptime > first_verdict:
            return ""
        gap = "its liveness probe has no verdict yet"
    return gap


async def _check_target_ports(
    cluster: CheckedCluster, service: Service, ready: list[Pod], now: float, entry: HealthEntry
) -> None:
    network = cluster.machines.programs.runner.network
    for port in sorted(set(find_target_ports(service, ready[0]).values())):
        if await network.refuses_connections(ready, port):
            # Without a readiness probe, a pod is ready before it listens.
            seconds = min(rules.measure_readiness_age(each, now) for each in ready)
            detail = f"it refuses connections, because no ready pod listens on its targetPort {port}"
            entry.record_trouble(detail, seconds, START_SECONDS)


def open_object_entry(cluster: CheckedCluster, ledger: Ledger, obj: Any) -> HealthEntry:
    kind = cluster.api.loopback.resources().qualify_kind(obj.api_version.rpartition("/")[0], obj.kind)
    name = f"{obj.metadata.namespace}/{obj.metadata.name}".removeprefix("/").removeprefix("default/")
    return ledger.open_entry("workloads", f"{kind} {name}")


async def _iterate(objects: Sequence[Any]) -> AsyncIterator[Any]:
    async for batch in iter_batches_with_checkpoints(objects, _OBJECT_COST_MICROSECONDS):
        for each in batch:
            yield each
