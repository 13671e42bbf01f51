"""Runs a scenario in virtual or real time."""

import asyncio
import os
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from math import ceil, inf
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_active
from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Node, PersistentVolumeClaim, Pod
from kube.apimachinery.meta.accessor import has_condition
from kube.apimachinery.time import to_seconds
from kube.base.callbacks import require_non_async_function
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.version import KUBERNETES_GIT_VERSION, VERSION
from kube.client.cache.lister import Lister
from kube.cluster.cluster import Cluster
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_failures import FailureKind
from kube.kubelet.simulated.node_groups import find_node_group
from kube.kubelet.simulated.unmatched_rules import UnmatchedRules
from kube.scenarios.admission import lacks_parameters, reads_masked_values
from kube.scenarios.coverage import (
    Coverage,
    find_dump_omissions,
    find_pending_scale_ups,
    find_quota_omissions,
)
from kube.scenarios.cross_checks import check_steps
from kube.scenarios.end_state import (
    describe_unfinished,
    find_crowded_out,
    find_stranded,
    has_never_started,
)
from kube.scenarios.expectations import judge_scenario
from kube.scenarios.inputs.definition import Scenario
from kube.scenarios.inputs.files import LoadedScenario, load_scenario
from kube.scenarios.inputs.manifests import has_pods
from kube.scenarios.inputs.omissions import calls_external_server, describe_unsimulated_features
from kube.scenarios.ledger import Omission, parse_accepted_reasons
from kube.scenarios.measuring.availability import AvailabilityTracker
from kube.scenarios.measuring.collector import WORKLOAD_LABEL, PodStage, StatsCollector
from kube.scenarios.measuring.fleet import NodeCostTracker
from kube.scenarios.measuring.measurements import ScenarioMeasurements
from kube.scenarios.measuring.node_kinds import NodeKinds
from kube.scenarios.measuring.periods import PERIODS
from kube.scenarios.measuring.pod_log import PodTimeline
from kube.scenarios.names import object_reference
from kube.scenarios.observer import ClusterObserver
from kube.scenarios.player import ScenarioExecutor
from kube.scenarios.reporting.redaction import redact_scenario
from kube.scenarios.result import Outage, ScenarioResult
from kube.scenarios.result_builder import build_scenario_result
from kube.scenarios.steps import AdminActionRunner
from kube.scenarios.trial import Trial
from kube.scenarios.virtual_cluster import (
    DISABLED_CONTROLLERS,
    ScenarioWorld,
    virtual_kubelet_configs,
)
from kube.simulation.loop import VirtualTimeLoop, run_on_loop
from kube.snapshots.admission_hooks import AdmissionHook, iter_admission_hooks
from kube.snapshots.snapshot import Snapshot, SnapshotError

EPOCH: Final = 1_767_225_600.0
"""The wall-clock time at which a virtual-time run starts: 2026-01-01 00:00 UTC."""
PROGRESS_REPORTS: Final = 1000
"""The number of progress reports per run."""
_COPY_SETTLE_SECONDS: Final = 1.0
"""For this long, the components react to a dump before the scenario begins."""
_STEP_POLL_SECONDS: Final = 30
"""Seconds between checks of whether the scenario's steps have all finished. Used only if the run is set to
end after its last step.
"""


class Progress(Struct, frozen=True, kw_only=True):
    """A progress report from ``simulate``."""

    now: float
    """The seconds of scenario time that have been simulated."""
    end: float
    """The scenario time at which the run ends, in seconds."""
    pods: dict[PodStage, int]
    """The number of pods in each lifecycle stage."""
    nodes: int
    """The number of ready nodes."""


Report = Callable[[Progress], object]
Connect = Callable[[Cluster], Awaitable[None]]
Inspect = Callable[[ScenarioWorld, Trial], Awaitable[None]]


def simulate(
    scenario: str | os.PathLike[str] | LoadedScenario,
    *,
    seed: int | None = None,
    progress: Report | None = None,
    interruptible: bool = False,
    accept: str | Iterable[str] = (),
) -> ScenarioResult:
    """Runs a scenario file in virtual time on a new event loop. ``seed`` overrides the seed in the file.
    ``accept`` names reasons for not being checked that the result's ``outcome`` disregards.

    With ``interruptible``, Ctrl-C ends the run early instead of raising KeyboardInterrupt. It also works in
    a Jupyter cell: an event loop that is already running is blocked meanwhile. Raises ConfigFileError, and
    ValueError for an unknown reason.
    """
    accepted = parse_accepted_reasons(accept)
    require_non_async_function("progress", progress)
    loaded = scenario if isinstance(scenario, LoadedScenario) else load_scenario(scenario)
    return run_in_virtual_time(
        ScenarioRun(loaded, seed, progress, interruptible=interruptible, accepted=accepted)
    )


def run_in_virtual_time(run: ScenarioRun) -> ScenarioResult:
    return run.judge(run_trial_in_virtual_time(run))


def run_trial_in_virtual_time(run: ScenarioRun) -> Trial:
    return run_on_loop(run.run_trial(), _create_loop())


def _create_loop() -> VirtualTimeLoop:
    loop = VirtualTimeLoop()
    loop.max_turns = 10**15  # disable livelock detection; the scenario's duration bounds the run
    return loop


class ScenarioRun:
    """One run of a scenario. It uses virtual time on a VirtualTimeLoop, and real time on any other loop."""

    def __init__(
        self,
        loaded: LoadedScenario,
        seed: int | None = None,
        progress: Report | None = None,
        *,
        interruptible: bool = False,
        connect: Connect | None = None,
        log: PodTimeline | None = None,
        settle: float | None = None,
        inspect: Inspect | None = None,
        accepted: Collection[str] = (),
    ) -> None:
        """Sets up the run.

        - ``interruptible``: cancelling the task ends the run early, but still returns a result.
        - ``connect``: is called with the cluster, and must return once an external scheduler is running.
        - ``log``: receives a CSV row for each pod.
        - ``settle``: the run ends this many seconds after its last step, and the duration is only an upper limit.
        - ``inspect``: is called with the cluster and the evidence at the end.
        - ``accepted``: the reasons for not being checked that the outcome disregards.
        """
        self.loaded = loaded
        self.seed = loaded.scenario.seed if seed is None else seed
        self._progress = progress
        self._interruptible = interruptible
        self._connect = connect
        workloads = [name for name, objects in loaded.objects.items() if has_pods(objects)]
        tasks = {each.name for each in loaded.scenario.workloads if each.arrivals is not None}
        temporary = {each.name for each in loaded.scenario.workloads if each.lifetime is not None}
        tracker = AvailabilityTracker(loaded.scenario.duration / PERIODS, tasks, temporary)
        collector = StatsCollector(loaded.scenario.duration, workloads, tracker.name_workload)
        fleet = NodeCostTracker(collector.length, self._node_group_and_price)
        self._measured = ScenarioMeasurements(collector, tracker, fleet, log, loaded.loads)
        self._node_kinds = NodeKinds()
        self._settle = settle
        self._inspect = inspect
        self._rules = UnmatchedRules((*loaded.scenario.pods, *loaded.scenario.images))
        self._accepted = accepted
        self._start_time = inf
        self._skipped_hooks: list[AdmissionHook] = []

    @property
    def now(self) -> float:
        """Seconds since the start of the scenario, capped at its duration."""
        passed = asyncio.get_running_loop().time() - self._start_time
        return min(max(0.0, passed), float(self.loaded.scenario.duration))

    def _node_group_and_price(self, node: Node) -> tuple[str, float | None]:
        group = find_node_group(self.loaded.scenario.nodes, node.metadata.name, node.metadata.labels)
        return (self._node_kinds.name_kind(node), None) if group is None else (group.name, group.price)

    async def run_scenario(self) -> ScenarioResult:
        """Runs the scenario and returns its result. Raises ConfigFileError if the scenario turns out to be invalid."""
        return self.judge(await self.run_trial())

    def judge(self, trial: Trial) -> ScenarioResult:
        return judge_scenario(trial, self.loaded.scenario.expect, self.loaded.expected, self._accepted)

    async def run_trial(self) -> Trial:
        """Runs the scenario, and returns the evidence without judging it. Raises ConfigFileError."""
        is_virtual = isinstance(asyncio.get_running_loop(), VirtualTimeLoop)
        if is_virtual:
            if self.loaded.has_extenders:
                raise self.loaded.build_field_error(
                    ("scheduler",), "its extenders can be reached only in real time"
                )
            self._leave_out(calls_external_server, "Left out, because they call other servers")
        self._leave_out(
            partial(lacks_parameters, self.loaded.origin), "Left out, because the dump lacks their parameters"
        )
        self._leave_out(
            partial(reads_masked_values, self.loaded.origin), "Left out, because they may read masked values"
        )
        try:
            world = self._create_world(is_virtual=is_virtual)
            async with world.cluster as cluster, TaskOwner("measurements") as tasks:
                if self._connect is not None:
                    await self._connect(cluster)
                return await self._execute_scenario(world, tasks, "virtual" if is_virtual else "real")
        except SnapshotError as error:
            raise self.loaded.build_field_error(("from",), str(error)) from None

    def _leave_out(self, is_unusable: Callable[[Any], bool], why: str) -> None:
        for obj in filter(is_unusable, self.loaded.all_objects()):
            self._skipped_hooks += iter_admission_hooks(obj)
        self.loaded = self.loaded.without_objects(is_unusable, why)

    def _create_world(self, *, is_virtual: bool) -> ScenarioWorld:
        loaded, scenario, origin = self.loaded, self.loaded.scenario, self.loaded.origin
        controllers, snapshot = ("*",), None
        if origin is not None:
            # Pass the nodes as ``nodes`` below, not in the snapshot. Only then can their heartbeats be turned
            # off.
            snapshot = Snapshot(replace(origin.snapshot.contents, nodes=()))
            controllers = controllers if origin.is_dump else snapshot.settings.get("controllers", controllers)
        return ScenarioWorld(
            loaded,
            is_virtual=is_virtual,
            snapshot=snapshot,
            nodes=tuple(virtual_kubelet_configs(loaded)) if is_virtual else loaded.initial_kubelet_configs(),
            node_groups=scenario.nodes,
            simulation=ClusterScript(
                pods=scenario.pods, images=scenario.images, autoscaler=scenario.autoscaler, seed=self.seed
            ),
            assume_success=True,
            seed=self.seed,
            clock=LoopClock((origin and origin.time) or EPOCH) if is_virtual else None,
            listen=None if self._connect is None else ("127.0.0.1", 0),
            controllers=(*controllers, *(DISABLED_CONTROLLERS if is_virtual else ())),
            scheduler=self._connect is None,
            scheduler_config=loaded.scheduler,
        )

    async def _execute_scenario(self, world: ScenarioWorld, tasks: TaskOwner, clock: str) -> Trial:
        loaded, scenario, measured = self.loaded, self.loaded.scenario, self._measured
        player = ScenarioExecutor(
            world, loaded, SeededRandom(self.seed).fork("scenario"), measured, lambda: self.now
        )
        await player.create_prerequisites()
        observer = ClusterObserver(world.cluster, measured, lambda: self.now, tasks)
        objects = loaded.all_objects()
        schedulers = loaded.profiles if self._connect is None else None
        coverage = Coverage(
            loaded.origin, objects, schedulers, measured.tracker.name_workload, self._skipped_hooks
        )
        nodes, pods = await self._start_observing(observer, player, coverage)
        await world.skip_unread_statuses()
        input_nodes = nodes.list()
        input_pods = self._name_workloads(loaded.origin.objects_of_kind(Pod) if loaded.origin else ())
        steps = AdminActionRunner(
            world,
            loaded,
            measured,
            pods=pods,
            now=lambda: self.now,
            explain=observer.record_availability_gap_causes,
        )
        self._start_time = asyncio.get_running_loop().time()
        player.start(steps)
        try:
            await self._wait_until_finished(scenario, steps)
            end = duration = float(scenario.duration) if self._settle is None else self.now
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if not self._interruptible or task is None:
                raise
            task.uncancel()
            end, duration = self.now, float(scenario.duration)
        finally:
            await player.aclose()
        for replicas in list(measured.tracker.workloads.values()):
            await observer.record_availability_gap_causes(replicas)
        if tasks.failure is not None:
            raise tasks.failure
        result = build_scenario_result(
            measured,
            max(end, self.now),
            pods.list(),
            {group.name: group.max for group in scenario.nodes if group.max is not None},
            name=loaded.name,
            description=scenario.description,
            scenario=redact_scenario(loaded.text, objects),
            seed=self.seed,
            version=VERSION,
            kubernetes_version=KUBERNETES_GIT_VERSION,
            scheduler="kube-actors" if self._connect is None else "another process",
            clock=clock,
            duration=duration,
            outages=_scheduled_outages(scenario, end),
            steps=tuple(steps.results),
            notes=(
                *loaded.notes,
                *describe_unsimulated_features(objects, schedulers, has_drivers=loaded.origin is not None),
            ),
        )
        result = replace(result, assumptions=coverage.list_assumptions(pods.list()))
        check_steps(result.steps)
        trial = await self._build_trial(
            world.cluster,
            result,
            coverage,
            (input_nodes, input_pods),
            (nodes.list(), pods.list()),
            evicted=steps.evicted,
        )
        if self._inspect is not None:
            await self._inspect(world, trial)
        return trial

    async def _start_observing(
        self, observer: ClusterObserver, player: ScenarioExecutor, coverage: Coverage
    ) -> tuple[Lister[Node], Lister[Pod]]:
        origin = self.loaded.origin
        listeners: Sequence[ScenarioExecutor | Coverage] = (player, coverage) if origin else (player,)
        nodes, pods = await observer.start(
            [each.on_node_change for each in listeners],
            [*(each.on_pod_change for each in listeners), self._show_pod_to_rules],
            has_autoscalers=any(
                isinstance(obj, HorizontalPodAutoscaler) for obj in self.loaded.all_objects()
            ),
        )
        if origin is not None:
            await observer.start_informer(
                PersistentVolumeClaim, player.on_claim_change, coverage.on_claim_change
            )
        if origin is not None and origin.is_dump:
            await asyncio.sleep(_COPY_SETTLE_SECONDS)
            self._measured.tracker.epoch += _COPY_SETTLE_SECONDS
            coverage.compare_copy(nodes.list(), pods.list())
        return nodes, pods

    def _show_pod_to_rules(self, _now: float, _old: Pod | None, new: Pod | None) -> None:
        if new is not None and self._rules.unmatched:
            self._rules.observe_pod(new)

    def _name_workloads(self, pods: Iterable[Pod]) -> list[tuple[Pod, str]]:
        return [(pod, self._measured.tracker.name_workload(pod)) for pod in pods]

    async def _build_trial(
        self,
        cluster: Cluster,
        result: ScenarioResult,
        coverage: Coverage,
        start: tuple[Sequence[Node], Sequence[tuple[Pod, str]]],
        end: tuple[Sequence[Node], Sequence[Pod]],
        *,
        evicted: Mapping[str, Pod],
    ) -> Trial:
        input_nodes, initial = start
        nodes, pods = end
        loaded = self.loaded
        final: dict[str, list[Pod]] = defaultdict(list)
        for pod, workload in self._name_workloads(pods):
            final[workload].append(pod)
        changed = loaded.list_changed_objects()
        known = {name for pod, name in initial if is_pod_active(pod)}
        added = sorted(({each.name for each in result.availability} | changed.keys()) & final.keys() - known)
        kinds: Sequence[type[Any]] = (Deployment, StatefulSet, DaemonSet, Job)
        workloads = {object_reference(obj): obj for kind in kinds for obj in await cluster.reader.list(kind)}
        templates = {
            name: workloads[name].spec.template.spec
            for name in map(object_reference, loaded.created_objects())
            if name in workloads
        }
        omissions = list(coverage.node_omissions)
        if (origin := loaded.origin) is not None:
            is_extended = bool(added) or any(map(has_pods, loaded.objects.values()))
            omissions += find_dump_omissions(origin, initial)
            omissions += find_quota_omissions(
                origin, initial, pods, result.availability, has_new_workloads=is_extended
            )
            left = {node.metadata.name for node in nodes}
            removed = [node for node in input_nodes if node.metadata.name not in left]
            if removed:
                stranded = (
                    *find_stranded(origin.stored.values(), removed, nodes),
                    *find_crowded_out(origin, nodes, pods),
                )
                omissions += ((name, Omission("stranded")) for name in stranded)
            omissions += find_pending_scale_ups(origin, loaded.loads)
        if coverage.admission is not None:
            omissions += coverage.admission.check_manifests(loaded.created_objects())
            omissions += coverage.admission.check_evictions(evicted)
            omissions += coverage.admission.check_scaling(
                loaded.targets[index] for index, step in enumerate(loaded.scenario.steps) if step.scale
            )
        unfinished, unstarted = self._find_unfinished(workloads, pods, cluster.system.clock.now())
        return Trial(
            result=result,
            input_nodes=input_nodes,
            input_pods=list(coverage.follow_pods(initial, pods, templates)),
            omissions=omissions,
            added_workloads={
                name: (
                    *coverage.find_omissions(final[name][0], is_from_dump=False),
                    *coverage.compare_platforms(final[name][0], (pod.spec.node_name for pod in final[name])),
                )
                for name in added
            },
            has_drains=any(
                step.action in ("drain", "upgrade", "interrupt") for step in loaded.scenario.steps
            ),
            nodes=nodes,
            pods=pods,
            pods_by_workload=dict(final),
            placed=Counter(
                name
                for name, own in final.items()
                for pod in own
                if pod.spec.node_name and is_pod_active(pod)
            ),
            changed=changed,
            unfinished=unfinished,
            unstarted_jobs=unstarted,
            unmatched_rules=tuple(self._rules.unmatched),
            coverage=coverage,
        )

    def _find_unfinished(
        self, workloads: Mapping[str, Any], pods: Sequence[Pod], now: float
    ) -> tuple[dict[str, str], dict[str, float]]:
        """Returns the fields ``unfinished`` and ``unstarted_jobs`` of the Trial."""
        owners = {each.uid for pod in pods if pod.spec.node_name for each in pod.metadata.owner_references}
        dumped = self.loaded.origin.objects_of_kind(Job) if self.loaded.origin else ()
        failed = {job.metadata.uid for job in dumped if has_condition(job.status.conditions, "Failed")}
        queues = {each.name for each in self.loaded.scenario.workloads if each.arrivals is not None}
        unfinished = {}
        unstarted = {}
        for name, obj in workloads.items():
            created = obj.metadata.creation_timestamp
            age = min(self.now, now - to_seconds(created)) if created else self.now
            # A CronJob can create a Job in the last instant of the run.
            if obj.metadata.uid in failed or age < 1:
                continue
            if isinstance(obj, Job) and has_never_started(obj, owners):
                unstarted[name] = age
            # Of work that keeps arriving, some is always unfinished.
            is_queued = obj.spec.template.metadata.labels.get(WORKLOAD_LABEL) in queues
            if not is_queued and (why := describe_unfinished(obj, owners)):
                unfinished[name] = why
        return unfinished, unstarted

    async def _wait_until_finished(self, scenario: Scenario, steps: AdminActionRunner) -> None:
        """Waits for the scenario to end, and reports progress meanwhile."""
        collector = self._measured.collector
        parts = PROGRESS_REPORTS if self._settle is None else ceil(scenario.duration / _STEP_POLL_SECONDS)
        for part in range(1, parts + 1):
            await asyncio.sleep(
                self._start_time + scenario.duration * part / parts - asyncio.get_running_loop().time()
            )
            if self._settle is not None and not steps.unfinished:
                await asyncio.sleep(min(self._settle, scenario.duration - self.now))
                return
            if self._progress is not None:
                self._progress(
                    Progress(
                        now=self.now,
                        end=scenario.duration,
                        pods={stage: int(level.value) for stage, level in collector.stages.items()},
                        nodes=sum([node.is_ready for node in collector.nodes.values()]),
                    )
                )


_DESCRIPTION_BY_FAILURE_KIND: Final[dict[FailureKind, str]] = {
    "power": "without power",
    "partition": "cut off",
    "heartbeats": "without heartbeats",
    "slow": "slow",
}


def _scheduled_outages(scenario: Scenario, end: float) -> tuple[Outage, ...]:
    """Returns the node failures to mark in the charts. A failure is included only if it happens once and hits
    all of its nodes at the same time.
    """
    return tuple(
        [
            Outage(
                begin=each.at,
                end=min(end, each.at + each.duration),
                what=f"{f'zone {each.zone}' if each.zone else each.node} {_DESCRIPTION_BY_FAILURE_KIND[each.kind]}",
            )
            for each in scenario.failures
            if isinstance(each.at, float) and isinstance(each.duration, float)
            if each.every is None and each.probability == 1 and each.at < end
        ]
    )
