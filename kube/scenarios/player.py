"""Plays a scenario on a running cluster: creates and deletes objects, executes the steps, and injects node failures."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import filterfalse
from typing import Any, Final, cast

from msgspec.structs import replace

from kube.actors.node.failures import NodeFailureInjector
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Node, PersistentVolumeClaim, Pod
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery import config_files
from kube.apimachinery.errors import AlreadyExistsError, ApiError, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.client.kinds import resource_for_kind
from kube.cluster.cluster import Cluster
from kube.cri.simulated.distributions import draw_if_distribution
from kube.kubelet.simulated.node_failures import FailureKind, NodeFailure
from kube.scenarios.inputs.arrivals import generate_arrivals
from kube.scenarios.inputs.definition import ScenarioWorkload
from kube.scenarios.inputs.files import LoadedScenario
from kube.scenarios.inputs.manifests import instantiate_workload_copy, priority_class_name
from kube.scenarios.inputs.shared_load import compute_container_cpu_usage, total_usage_at
from kube.scenarios.measuring.measurements import ScenarioMeasurements
from kube.scenarios.names import object_reference
from kube.scenarios.provisioner import provision_volume, waits_for_driver
from kube.scenarios.steps import FIELD_MANAGER, AdminActionRunner
from kube.scenarios.virtual_cluster import ScenarioWorld
from kube.why.evidence import WhyFinding

_VALIDATION_ERROR_CODES: Final = (400, 422)


class _ReportingNodeFailureInjector(NodeFailureInjector):
    """Injects node failures. A power loss is recorded in the measurements immediately, because clients of the
    node's pods would notice it long before the API shows it.
    """

    def __init__(self, cluster: Cluster, report: Callable[[str, WhyFinding | None], None]) -> None:
        super().__init__(cluster.system, cluster.nodes)
        self._report = report

    async def begin_failure(self, name: str, kind: FailureKind, delay: float = 1.0) -> None:
        if kind == "power":
            self._report(name, WhyFinding("NodeOff", f"Its node {name} has lost power."))
        await super().begin_failure(name, kind, delay)

    async def end_failure(self, name: str, kind: FailureKind) -> None:
        await super().end_failure(name, kind)
        if kind == "power" and self._nodes[name].ref is not None:
            self._report(name, None)


class ScenarioExecutor:
    """Runs a scenario on a cluster. The ``now`` callback returns the seconds since the scenario started."""

    def __init__(
        self,
        world: ScenarioWorld,
        loaded: LoadedScenario,
        rng: SeededRandom,
        measured: ScenarioMeasurements,
        now: Callable[[], float],
    ) -> None:
        self._records = measured.collector.workloads
        self._tracker = measured.tracker
        self._volumes = world.volumes
        self._cluster = cluster = world.cluster
        self._client = cluster.reader
        self._loaded = loaded
        self._rng = rng
        self._now = now
        self._tasks = TaskOwner("scenario")
        self._failures = _ReportingNodeFailureInjector(
            cluster, lambda name, loss: self._tracker.record_node_failure(now(), name, loss)
        )
        self._start_time: float | None = None

    async def create_prerequisites(self) -> None:
        """Creates the PriorityClasses and CRDs that the workloads need, and validates the other objects with
        dry runs. Raises ConfigFileError.
        """
        loaded, client = self._loaded, self._cluster.client
        tasks = [task for each in loaded.tasks.values() for task in each]
        for priority in sorted({task.priority for task in tasks if task.priority is not None}):
            metadata = ObjectMeta(name=priority_class_name(priority))
            with suppress(AlreadyExistsError):  # it may already exist in the cluster dump
                await self._client.create(PriorityClass(metadata=metadata, value=priority))
        workloads = list(enumerate(loaded.scenario.workloads))
        for index, workload in workloads:
            for crd in filter(_is_crd, loaded.objects[workload.name]):
                with self._translate_validation_errors(("workloads", index, "manifest"), workload.manifest):
                    await client.create(crd)
        for index, workload in workloads:
            for obj in filterfalse(_is_crd, loaded.objects[workload.name]):
                with self._translate_validation_errors(("workloads", index, "manifest"), workload.manifest):
                    await client.create(obj, dry_run=True)
        # Validate each object only the first time that it appears. Later steps update the object, and a dry
        # run can't check an update yet.
        known = {object_reference(obj) for objects in loaded.objects.values() for obj in objects}
        for index, pairs in sorted(
            loaded.applied.items(), key=lambda item: loaded.scenario.steps[item[0]].at
        ):
            for tree, obj in pairs:
                if object_reference(obj) not in known and client.resources.by_api_version(
                    obj.api_version, obj.kind
                ):
                    with self._translate_validation_errors(
                        ("steps", index, "apply"), loaded.scenario.steps[index].apply
                    ):
                        await client.apply(tree, field_manager=FIELD_MANAGER, force=True, dry_run=True)
                known.add(object_reference(obj))

    @contextmanager
    def _translate_validation_errors(self, place: config_files.Path, manifest: object) -> Iterator[None]:
        """Converts validation errors to ConfigFileError. Other API errors are ignored, because they may be
        due to objects that don't exist yet.
        """
        try:
            yield
        except (
            LookupError
        ) as error:  # unknown kind: its CRD is not established, or comes in a later scenario step
            raise self._loaded.build_field_error(place, str(error)) from None
        except ApiError as error:
            if error.code in _VALIDATION_ERROR_CODES:
                inner = (
                    config_files.parse_path(error.causes[0].field)
                    if isinstance(manifest, dict) and error.causes
                    else ()
                )
                raise self._loaded.build_field_error((*place, *inner), error.message) from None

    def start(self, steps: AdminActionRunner) -> None:
        """Starts the scenario clock, the workloads, the failures and the steps."""
        scenario = self._loaded.scenario
        self._start_time = asyncio.get_running_loop().time()
        for workload in scenario.workloads:
            self._tasks.start(self._run_scenario_workload(workload), name=workload.name)
        for node in self._cluster.nodes.values():
            self._failures.schedule_for_node(node, self._loaded.resolve_node_failures(node.config), self._rng)
        if scenario.steps:
            self._tasks.start(self._run_steps(steps), name="steps")
        if self._loaded.loads:
            self._cluster.node_machines.shared.declared.of = self._get_container_usage

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        """Applies the scenario's current and future node failures to a node that has been added."""
        self._volumes.on_node_change(old, new)
        if old is None and new is not None and self._start_time is not None:
            node = self._cluster.nodes.get(new.metadata.name)
            plans = [
                later
                for each in self._loaded.scenario.failures
                if (later := _make_failure_times_relative(each, now))
            ]
            if node is not None:
                self._failures.schedule_for_node(node, plans, self._rng)

    def on_pod_change(self, _: float, old: Pod | None, new: Pod | None) -> None:
        self._volumes.on_pod_change(old, new)

    def on_claim_change(
        self, _: float, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> None:
        """Provisions the PVCs that begin to wait for a driver. One that waits in the dump already stays pending."""
        if old and new and waits_for_driver(new) and not waits_for_driver(old) and not self._tasks.closed:
            self._tasks.start(provision_volume(self._client, new), name="provisioning")

    def _get_container_usage(self, pod: Pod, _: Node, container: str) -> dict[str, float]:
        name, ready = self._tracker.get_workload_readiness(pod)
        series = self._loaded.loads.get(name)
        if series is None:
            return {}
        return {
            "cpu": compute_container_cpu_usage(pod, container, total_usage_at(series, self._now()) / ready)
            if ready
            else 0.0
        }

    async def _run_steps(self, steps: AdminActionRunner) -> None:
        """Executes the steps in time order, with ties in file order. Steps that drain nodes run in the
        background and don't delay later steps.
        """
        for index, step in sorted(enumerate(self._loaded.scenario.steps), key=lambda item: item[1].at):
            await self._sleep_until(step.at)
            if step.action in ("drain", "interrupt", "upgrade"):
                self._tasks.start(steps.run(index, step), name=step.description)
            else:
                await steps.run(index, step)

    async def aclose(self) -> None:
        """Stops all tasks and injected node failures. If one of the scenario's tasks failed, raises the first error."""
        await self._failures.aclose()
        await self._tasks.aclose()
        if self._tasks.failure is not None:
            raise self._tasks.failure

    async def _sleep_until(self, at: float) -> None:
        assert self._start_time is not None
        delay = self._start_time + at - asyncio.get_running_loop().time()
        if delay > 0:
            await asyncio.sleep(delay)

    async def _run_scenario_workload(self, workload: ScenarioWorkload) -> None:
        loaded, rng = self._loaded, self._rng.fork(f"workload {workload.name}")
        objects, number = tuple(filterfalse(_is_crd, loaded.objects[workload.name])), 0
        tasks = loaded.tasks.get(workload.name, ())
        for task in generate_arrivals(workload.arrivals, tasks, loaded.scenario.duration, rng):
            await self._sleep_until(task.at)
            for _ in range(task.count):
                number += 1
                made = (
                    objects
                    if workload.arrivals is None
                    else instantiate_workload_copy(objects, number, task, loaded.table)
                )
                await self._create_objects(workload, made, rng)

    async def _create_objects(
        self, workload: ScenarioWorkload, objects: tuple[Any, ...], rng: SeededRandom
    ) -> None:
        created = []
        for obj in objects:
            try:
                created.append(await self._client.create(obj))
            except ApiError as error:
                self._records[workload.name].record_rejection(error.message)
        if workload.lifetime is not None and created:
            asyncio.get_running_loop().call_later(
                draw_if_distribution(workload.lifetime, rng), self._start_deleting_objects, created
            )

    def _start_deleting_objects(self, objects: list[Any]) -> None:
        if not self._tasks.closed:
            self._tasks.start(self._delete_all(objects), name="deletion")

    async def _delete_all(self, objects: list[Any]) -> None:
        for obj in objects:
            metadata = obj.metadata
            try:
                await self._client.delete(
                    resource_for_kind(self._client.resources, obj.api_version, obj.kind),
                    metadata.name,
                    namespace=metadata.namespace,
                    propagation_policy="Background",
                )
            except ApiError as error:
                if not is_not_found(error):
                    raise


def _is_crd(obj: Any) -> bool:
    """Returns whether the object is a CRD. CRDs are created once, before the scenario starts, so that every
    workload can use them.
    """
    return isinstance(obj, CustomResourceDefinition)


def _make_failure_times_relative(plan: NodeFailure, now: float) -> NodeFailure | None:
    """Returns the planned node failure with its times made relative to ``now``, or None if the failure is
    already over.
    """
    if plan.every is not None or not isinstance(plan.at, float):
        return plan
    if plan.at >= now:
        return replace(plan, at=plan.at - now)
    is_lasting = isinstance(plan.duration, float) and plan.at + plan.duration > now
    return (
        replace(plan, at=0.0, duration=plan.at + cast("float", plan.duration) - now) if is_lasting else None
    )
