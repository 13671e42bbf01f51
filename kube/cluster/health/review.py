"""Judges the nodes, workloads and other objects of a cluster in one pass, and relates them to each other."""

from collections import defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from math import inf
from typing import Any, Final, NamedTuple

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.helpers.nodes import is_simulated
from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.helpers.simulated_exits import NEVER_EXITS
from kube.api.readiness import ROLLOUT_KINDS, is_status_current
from kube.api.types.core_v1 import Container, ContainerStatus, Pod, PodTemplateSpec, Service
from kube.apimachinery.meta.accessor import controller_of, has_condition, is_controlled_by
from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.cluster.health import rules
from kube.cluster.health.components import iter_workload_failures
from kube.cluster.health.interface import CheckedCluster
from kube.cluster.health.rules import WORKLOAD_KINDS, Trouble
from kube.cri.programs.network import find_target_ports
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.cri.simulated.exec_commands import parse_command
from kube.health.evidence import Evidence
from kube.health.ledger import (
    DEADLINE_SECONDS,
    GRACE_SECONDS,
    HUNG_SECONDS,
    RECENT_SECONDS,
    START_SECONDS,
    Entry,
    Ledger,
    WaitTracker,
)
from kube.health.locations import locate_await
from kube.kubelet.volumes.files import mount_path
from kube.why.services import explain_service, select_pods

_OBJECT_COST_MICROSECONDS: Final = 10
_APPLY_SECONDS: Final = 2.0
"""A pod's Secret may come a moment later from the same manifests."""


class TroubledPod(NamedTuple):
    """One pod of a workload that needs an explanation."""

    pod: Pod
    entry: Entry
    detail: str = ""
    """Its short description in the workload's entry."""
    seconds: float = 0.0


class LostReadiness(NamedTuple):
    """A workload's failure, which outlasts the deletion of the pod that showed it."""

    pod_name: str
    template: PodTemplateSpec
    seen_at: float


class Review:
    def __init__(
        self,
        cluster: CheckedCluster,
        evidence: Evidence,
        objects: defaultdict[str, list[Any]],
        ledger: Ledger,
        waits: WaitTracker,
        *,
        started_at: float,
        has_failing_webhook: bool,
        lost_readiness: Mapping[str, LostReadiness],
    ) -> None:
        self._previous_lost_readiness = lost_readiness
        self.lost_readiness: dict[str, LostReadiness] = {}
        """By the UID of the workload. Pass it to the next review."""
        self._has_failing_webhook = has_failing_webhook
        self.troubled_pods: list[TroubledPod] = []
        self._tracebacks = evidence.tracebacks
        self._cluster = cluster
        self._objects = objects
        self._ledger = ledger
        self._waits = waits
        self._started_at = started_at
        self._now = cluster.system.clock.now()
        self._workloads = {each.metadata.uid: each for kind in WORKLOAD_KINDS for each in objects[kind]}
        self._simulated_nodes = {each.metadata.name for each in objects["Node"] if is_simulated(each)}
        self._tasks = cluster.machines.programs.runner.get_tasks() if cluster.config.image_rules else {}
        self._autoscalers = {_identify_target(each): each for each in objects["HorizontalPodAutoscaler"]}
        self._volume_sources = {
            _identify(each)
            for kind in ("Secret", "ConfigMap", "PersistentVolumeClaim")
            for each in objects[kind]
        }
        self._failed_nodes: set[str] = set()
        self._by_label: defaultdict[tuple[str, str, str, str], list[Any]] = defaultdict(list)
        """Pods, and workloads by the labels of their template."""
        self._namespaces_freeing_room: set[str] = set()
        self._namespaces_with_ending_pods: set[str] = set()
        self._namespaces_with_quotas = {each.metadata.namespace for each in objects["ResourceQuota"]}
        self._deleted_namespaces = {
            each.metadata.name for each in objects["Namespace"] if each.metadata.deletion_timestamp
        }
        self._fits: dict[str, bool] = {}
        self._starting: set[tuple[str, str, str]] = set()
        """The workloads whose pods are starting, and the owners of those workloads."""
        self._controller_errors: dict[str, str] = {}

    async def run(self) -> None:
        await self._check_nodes()
        await self._check_workloads()
        async for service in _iterate(self._objects["Service"]):
            if service.spec.selector and service.spec.type != "ExternalName":
                await self._check_service(service)
        for kind, objects in self._objects.items():
            if kind not in ("Pod", "Node"):
                await self._check_kind(kind, objects)

    async def _check_nodes(self) -> None:
        leases = {
            each.metadata.name: each
            for each in self._objects["Lease"]
            if each.metadata.namespace == "kube-node-lease"
        }
        nodes, running = self._objects["Node"], self._cluster.nodes
        failures = self._cluster.machines.describe_failures()
        healthy = 0
        async for node in _iterate(nodes):
            name = node.metadata.name
            troubles = list(rules.iter_node_troubles(node, leases.get(name), self._now, self._started_at))
            if name in failures:
                troubles.insert(0, Trouble(failures[name]))
            for trouble in troubles:
                self._ledger.open_entry("nodes", f"node {name}").record_trouble(*trouble)
            healthy += not troubles
            if any(each.seconds >= each.limit for each in troubles):
                self._failed_nodes.add(name)
        for name in sorted(set(running) - {each.metadata.name for each in nodes}):
            seconds = self._waits.measure(("node", name), done=0, waiting=1)
            self._ledger.open_entry("nodes", f"node {name}").record_trouble(
                "its kubelet runs, but its Node does not exist", seconds, GRACE_SECONDS
            )
        if nodes and all(each.spec.unschedulable for each in nodes):
            self._ledger.open_entry("nodes", "nodes").record(
                "not checked", "all are cordoned, so no new pod can start"
            )
        elif healthy:
            self._ledger.open_entry("nodes", "nodes" if healthy == len(nodes) else "other nodes").record(
                "healthy", f"{healthy:,} Ready, without pressure or missed heartbeats"
            )

    def _find_top_owner(self, obj: Any) -> Any:
        for _ in range(2):  # as from a pod to its ReplicaSet and its Deployment; owners can form a cycle
            if (owner := controller_of(obj.metadata)) is not None:
                obj = self._workloads.get(owner.uid, obj)
        return obj

    async def _check_workloads(self) -> None:
        tops = {uid: each for uid, each in self._workloads.items() if self._find_top_owner(each) is each}
        pods: defaultdict[str, list[Pod]] = defaultdict(list)
        jobs: defaultdict[str, list[Any]] = defaultdict(list)
        async for top in _iterate(list(tops.values())):
            spec = top.spec.job_template.spec if top.kind == "CronJob" else top.spec
            for label in spec.template.metadata.labels.items():
                self._by_label["template", top.metadata.namespace, *label].append(top)
        async for pod in _iterate(self._objects["Pod"]):
            top = self._find_top_owner(pod)
            tops[top.metadata.uid] = top
            pods[top.metadata.uid].append(pod)
            self._index_pod(pod)
        for job in self._objects["Job"]:
            jobs[self._find_top_owner(job).metadata.uid].append(job)
        self._collect_controller_errors()
        async for top in _iterate(list(tops.values())):
            await self._check_workload(top, jobs[top.metadata.uid], pods[top.metadata.uid])

    def _index_pod(self, pod: Pod) -> None:
        meta = pod.metadata
        for label in meta.labels.items():
            self._by_label["pod", meta.namespace, *label].append(pod)
        if rules.will_free_room(pod, self._now):
            self._namespaces_freeing_room.add(meta.namespace)
        if meta.deletion_timestamp:
            self._namespaces_with_ending_pods.add(meta.namespace)

    def _collect_controller_errors(self) -> None:
        errors = {(kind, key): error for kind, key, error in iter_workload_failures(self._cluster.system)}
        for each in self._workloads.values() if errors else ():
            if error := errors.get((each.kind, f"{each.metadata.namespace}/{each.metadata.name}")):
                self._controller_errors[self._find_top_owner(each).metadata.uid] = error

    async def _check_workload(self, top: Any, jobs: list[Any], pods: list[Pod]) -> None:
        entry = open_object_entry(self._ledger, top)
        await self._check_pods(top, pods, entry)
        self._check_nodes_of(pods, entry)
        error = self._controller_errors.get(top.metadata.uid)
        if top.metadata.deletion_timestamp:
            entry.record("healthy", "it is being deleted")
        elif error and self._has_failing_webhook:
            entry.record_failure("its changes are refused", is_current=True, is_symptom=True)
        elif top.kind in ROLLOUT_KINDS:
            self._check_rollout(top, pods, entry)
        elif top.kind == "Pod":
            self._check_bare_pod(top, entry)
        else:
            self._check_jobs(top, jobs, pods, entry)
        if error:
            entry.record("not checked", "it is being retried")
            entry.notes.append(f"its controller fails for {error}")
        ready = next(filter(is_pod_ready, pods), None)
        if ready is not None and rules.measure_readiness_age(ready, self._now) < HUNG_SECONDS:
            self._mark_starting(top)  # autoscalers and operators have yet to notice
        is_probed = ready is not None and self._check_readiness_is_evidence(ready, entry)
        self._check_tracebacks(pods, entry, is_probed=is_probed)

    def _check_bare_pod(self, pod: Pod, entry: Entry) -> None:
        detail = f"its phase is {pod.status.phase}"
        if pod.status.phase != "Failed":
            entry.record("healthy", detail)
        elif controller_of(pod.metadata):
            entry.record("not checked", f"{detail}, and its controller may replace it")
        elif "batch.kubernetes.io/controller-uid" in pod.metadata.labels:
            entry.record("healthy", f"{detail}, but its Job was deleted without propagation to its pods")
        else:
            entry.record("unhealthy", detail)
            self.troubled_pods.append(TroubledPod(pod, entry))

    def _check_tracebacks(self, pods: list[Pod], entry: Entry, *, is_probed: bool) -> None:
        """Any client can make a server log tracebacks, so they don't outweigh a probe that passes."""
        now = self._cluster.system.clock.monotonic()
        for pod in pods if self._tracebacks else ():
            found = self._tracebacks.get(f"{pod.metadata.namespace}/{pod.metadata.name}")
            if found is None:
                continue
            age = now - found.recurrence.last_at
            detail = f"pod {pod.metadata.name} has logged a traceback {age:.0f} s ago: {found.text}"
            is_ongoing = found.recurrence.is_ongoing(now)
            if is_pod_ready(pod) and (is_ongoing or age < RECENT_SECONDS):
                entry.record_failure(detail, is_current=is_ongoing and not is_probed)
            elif age < DEADLINE_SECONDS:
                entry.notes.append(detail)

    def _check_nodes_of(self, pods: list[Pod], entry: Entry) -> None:
        """The pods of a dead node stay Ready until the node lifecycle controller notices it."""
        for pod in pods if self._failed_nodes else ():
            if pod.spec.node_name in self._failed_nodes and pod.status.phase == "Running":
                detail = f"pod {pod.metadata.name} is on the unhealthy node {pod.spec.node_name}"
                entry.record("not checked", f"{detail}, so its status may be out of date")
                return

    def _check_rollout(self, top: Any, pods: list[Pod], entry: Entry) -> None:
        meta = top.metadata
        self._check_replacements(top, pods, entry)
        for trouble in rules.iter_bad_conditions(top, self._now):
            entry.record_trouble(*trouble)
        stalled = self._waits.measure((meta.uid, meta.resource_version), done=0, waiting=1)
        rules.judge_rollout(top, pods, self._now, stalled, entry)
        if getattr(top.spec, "replicas", None) == 0:
            autoscaler = self._autoscalers.get(_identify(top))
            if autoscaler is None:
                entry.record("not checked", "it is scaled to zero")
            elif not has_condition(autoscaler.status.conditions, "ScalingActive"):
                detail = f"it is scaled to zero, and its autoscaler {autoscaler.metadata.name} is not active"
                entry.record("not checked", f"{detail}. Setting replicas to 0 turns an autoscaler off")

    def _check_replacements(self, top: Any, pods: list[Pod], entry: Entry) -> None:
        """Deleting a pod that has lost its readiness repairs nothing until its replacement is ready."""
        lost = self._previous_lost_readiness.get(top.metadata.uid)
        if lost is None or top.metadata.uid in self.lost_readiness or lost.template != top.spec.template:
            return
        ready, wanted = rules.count_replicas(top, pods)
        # After a long gap between checks, the workload may have recovered unseen.
        if ready < wanted and self._now - lost.seen_at <= RECENT_SECONDS + GRACE_SECONDS:
            self.lost_readiness[top.metadata.uid] = lost._replace(seen_at=self._now)
            entry.record("unhealthy", f"it has not recovered since pod {lost.pod_name} lost its readiness")

    async def _check_pods(self, top: Any, pods: list[Pod], entry: Entry) -> None:
        troubles = [
            (trouble, pod) async for pod in _iterate(pods) if (trouble := self._find_pod_trouble(top, pod))
        ]
        if not troubles:
            return
        trouble, pod = max(troubles, key=lambda each: (each[0].seconds >= each[0].limit, each[0].seconds))
        is_failure = trouble.seconds >= trouble.limit
        if not is_failure:
            self._mark_starting(top)
        is_new = not is_failure and trouble.seconds < GRACE_SECONDS
        if is_new and any(map(is_pod_ready, pods)):
            return  # the others serve while it starts
        detail = f"pod {pod.metadata.name}: {trouble.detail}"
        entry.record_failure(detail, is_current=is_failure)
        if not is_new:
            self.troubled_pods.append(TroubledPod(pod, entry, detail, trouble.seconds))

    def _mark_starting(self, top: Any) -> None:
        meta = top.metadata
        self._starting.add(_identify(top))
        self._starting.update((each.kind, meta.namespace, each.name) for each in meta.owner_references)

    def _find_pod_trouble(self, top: Any, pod: Pod) -> Trouble | None:
        now = self._now
        if pod.metadata.deletion_timestamp:
            return rules.find_stuck_deletion(pod, now)
        if is_pod_terminal(pod) or (
            pod.spec.node_name in self._failed_nodes and pod.status.phase == "Running"
        ):
            return None
        if pod.metadata.namespace in self._deleted_namespaces:
            return None  # its ConfigMaps and Secrets may have gone first
        trouble = rules.find_container_trouble(pod, now, self._started_at)
        if trouble is not None:
            return trouble._replace(seconds=GRACE_SECONDS)  # it is worth an explanation at once
        if is_pod_ready(pod):
            return None
        if rules.has_lost_readiness(pod, now):
            if top.kind in ROLLOUT_KINDS:
                lost = LostReadiness(pod.metadata.name, top.spec.template, now)
                self.lost_readiness[top.metadata.uid] = lost
            return Trouble("it is no longer ready")
        seconds = min(rules.measure_readiness_age(pod, now), now - self._started_at)
        for kind, name in rules.iter_required_objects(pod) if pod.status.phase == "Pending" else ():
            if (kind, pod.metadata.namespace, name) not in self._volume_sources:
                return Trouble(f"the {kind} {name} does not exist", seconds, _APPLY_SECONDS)
        deadline = rules.compute_start_deadline(pod, top)
        if pod.spec.node_name:
            return Trouble("it is not ready", seconds, deadline)
        if rules.is_newly_ungated(pod):
            # No timestamp says when the last gate was removed.
            seconds = self._waits.measure(("ungated", pod.metadata.uid), done=0, waiting=1)
        return Trouble("it is not scheduled", seconds, self._compute_scheduling_limit(pod, deadline))

    def _compute_scheduling_limit(self, pod: Pod, deadline: float) -> float:
        if pod.spec.scheduling_gates:
            return deadline
        if self._cluster.config.autoscales:
            return deadline if self._namespaces_freeing_room else min(deadline, DEADLINE_SECONDS)
        # A queue has many pods, but few different ones. Without this, the cost would be pods times nodes.
        spec = pod.spec
        key = repr(
            (
                spec.node_selector,
                spec.affinity,
                spec.tolerations,
                [each.resources for each in spec.containers],
            )
        )
        if key not in self._fits:
            self._fits[key] = rules.fits_empty_node(pod, self._objects["Node"])
        return deadline if self._fits[key] and self._namespaces_freeing_room else START_SECONDS

    def _check_readiness_is_evidence(self, pod: Pod, entry: Entry) -> bool:
        """Returns whether probes have run. Without them, a program that hangs is as Ready as one that works."""
        statuses = {each.name: each for each in pod.status.container_statuses}
        is_probed = True
        for container in pod.spec.containers:
            status = statuses.get(container.name) or ContainerStatus()
            is_simulated_node = pod.spec.node_name in self._simulated_nodes
            if is_simulated_node and PROGRAM_ID_PREFIX not in status.container_id:
                if self._cluster.config.image_rules:
                    detail = f"runs nothing, because no program has the image {container.image}"
                    entry.record("not checked", f"the container {container.name} {detail}")
            elif gap := self._find_probe_gap(container, status, is_simulated_node=is_simulated_node):
                is_probed = False
                task = self._tasks.get(f"{pod.metadata.namespace}/{pod.metadata.name}/{container.name}")
                activity = f"waits in {place}" if (place := locate_await(task)) else "runs"
                entry.record("not checked", f"the container {container.name} {activity}, and {gap}")
        return is_probed

    def _find_probe_gap(
        self, container: Container, status: ContainerStatus, *, is_simulated_node: bool
    ) -> str:
        """Returns "" if a probe of a ready container has really run."""
        runs_commands = not is_simulated_node or f"{PROGRAM_ID_PREFIX}image-" in status.container_id
        uptime = rules.measure_age(status.state.running and status.state.running.started_at, self._now)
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

    def _check_jobs(self, top: Any, jobs: list[Any], pods: list[Pod], entry: Entry) -> None:
        """A CronJob is judged by its last finished Job, and by those that still run."""
        if top.spec.suspend:
            entry.record("not checked", "it is suspended")
            return
        if not jobs and not top.status.last_successful_time:
            entry.record("not checked", "it has not run yet")
        elif not jobs:
            entry.record("not checked", "it keeps no finished Jobs")
        for job in sorted(jobs, key=lambda each: each.metadata.creation_timestamp, reverse=True):
            if has_condition(job.status.conditions, "Complete"):
                entry.record("healthy", "it has completed")
                return
            failed = [each for each in pods if each.status.phase == "Failed" and is_controlled_by(each, job)]
            if failed:
                self.troubled_pods.append(TroubledPod(failed[-1], entry))
                keeps_failing = job.status.failed >= rules.JOB_ATTEMPTS and not job.status.succeeded
                entry.record_failure(f"{len(failed)} of its pods have failed", is_current=keeps_failing)
            for trouble in rules.iter_bad_conditions(job, self._now):
                entry.record_trouble(*trouble)
                return
            if any(
                has_condition(each.status.conditions, NEVER_EXITS)
                for each in pods
                if not is_pod_terminal(each)
            ):
                entry.record("not checked", "it never ends, because nothing says how its simulated pod exits")
            elif job.status.active or job.status.succeeded or job.status.failed:
                entry.record("healthy", "it runs")
            else:
                stalled = self._waits.measure(
                    (job.metadata.uid, job.metadata.resource_version), done=0, waiting=1
                )
                # A quota refuses its pods until others end.
                namespace = job.metadata.namespace
                is_queued = (
                    namespace in self._namespaces_with_quotas and namespace in self._namespaces_freeing_room
                )
                entry.record_trouble("it has no pod", stalled, inf if is_queued else START_SECONDS)

    async def _check_service(self, service: Service) -> None:
        entry, selector = open_object_entry(self._ledger, service), service.spec.selector.items()
        pods = select_pods(service, self._find_candidates("pod", service))
        for each in () if pods else self._find_candidates("template", service):
            spec = each.spec.job_template.spec if each.kind == "CronJob" else each.spec
            if selector <= spec.template.metadata.labels.items():
                entry.record("not checked", f"its {each.kind} {each.metadata.name} has no pods")
                return
        for finding in explain_service(service, pods, service.spec.ports):
            if finding.reason == "UndeclaredTargetPort":
                entry.record("not checked", finding.text)
            else:
                entry.record_trouble(
                    finding.text,
                    rules.measure_age(service.metadata.creation_timestamp, self._now),
                    START_SECONDS,
                )
        if pods:
            ready = list(filter(is_pod_ready, pods))
            detail = f"{len(ready)} of its {len(pods)} pods are ready"
            entry.record("healthy" if ready else "not checked", detail)
            if ready and self._cluster.config.image_rules:
                await self._check_target_ports(service, ready, entry)

    async def _check_target_ports(self, service: Service, ready: list[Pod], entry: Entry) -> None:
        network = self._cluster.machines.programs.runner.network
        for port in sorted(set(find_target_ports(service, ready[0]).values())):
            if await network.refuses_connections(ready, port):
                # Without a readiness probe, a pod is ready before it listens.
                seconds = min(rules.measure_readiness_age(each, self._now) for each in ready)
                detail = f"it refuses connections, because no ready pod listens on its targetPort {port}"
                entry.record_trouble(detail, seconds, START_SECONDS)

    def _find_candidates(self, index: str, service: Service) -> list[Any]:
        namespace = service.metadata.namespace
        return min(
            (self._by_label[index, namespace, *each] for each in service.spec.selector.items()), key=len
        )

    async def _check_kind(self, kind: str, objects: list[Any]) -> None:
        """Any object can be stuck in its deletion, or report a failure in a standard condition."""
        async for obj in _iterate(objects):
            meta = obj.metadata
            troubles: list[Trouble] = []
            if meta.deletion_timestamp:
                has_ending_pods = (meta.namespace or meta.name) in self._namespaces_with_ending_pods
                if stuck := rules.find_stuck_deletion(obj, self._now, has_ending_pods=has_ending_pods):
                    troubles.append(stuck)
            elif kind == "HorizontalPodAutoscaler":
                is_starting = _identify_target(obj) in self._starting
                has_failing_metric = any(
                    each.last_error for each in self._cluster.api.metric_functions.values()
                )
                conditions = rules.iter_bad_conditions(obj, self._now, is_starting=is_starting)
                troubles += (each._replace(is_symptom=has_failing_metric) for each in conditions)
            elif kind not in WORKLOAD_KINDS:
                if isinstance(obj, CustomObject) and not is_status_current(obj):
                    seconds = self._waits.measure((meta.uid, meta.generation), done=0, waiting=1)
                    detail = "its controller has not observed its last change"
                    troubles.append(Trouble(detail, seconds, HUNG_SECONDS, is_symptom=True))
                is_starting = _identify(obj) in self._starting
                troubles += rules.iter_bad_conditions(obj, self._now, is_starting=is_starting)
            for trouble in troubles:
                open_object_entry(self._ledger, obj).record_trouble(*trouble)


def _identify(obj: Any) -> tuple[str, str, str]:
    return obj.kind, obj.metadata.namespace, obj.metadata.name


def _identify_target(autoscaler: Any) -> tuple[str, str, str]:
    target = autoscaler.spec.scale_target_ref
    return target.kind, autoscaler.metadata.namespace, target.name


def open_object_entry(ledger: Ledger, obj: Any) -> Entry:
    name = f"{obj.metadata.namespace}/{obj.metadata.name}".removeprefix("/").removeprefix("default/")
    return ledger.open_entry("workloads", f"{obj.kind} {name}")


async def _iterate(objects: Sequence[Any]) -> AsyncIterator[Any]:
    async for batch in iter_batches_with_checkpoints(objects, _OBJECT_COST_MICROSECONDS):
        for each in batch:
            yield each
