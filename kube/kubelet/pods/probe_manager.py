"""Runs the probes of one pod's containers when they are due, and keeps their results."""

from collections.abc import Mapping
from functools import partial
from typing import Final, NamedTuple

from kube.api.types.core_v1 import Container, Pod
from kube.cri.interface import ContainerState, ContainerStatus, PodStatus, RuntimeServiceError
from kube.cri.simulated.behaviour import probes_may_fail_later
from kube.kubelet import events
from kube.kubelet.config import AlwaysHealthyNodeConfig
from kube.kubelet.container import all_containers, find_container_status, is_sidecar
from kube.kubelet.containers.prober import ContainerProbes, ContainerProbeStatus, ProbeState, has_probes
from kube.kubelet.host import BackgroundRunner
from kube.kubelet.node.state import NodeState

_NO_PROBE_RESULTS: Final[Mapping[str, ContainerProbeStatus]] = {}


class _ProbeTarget(NamedTuple):
    """The container to probe. ``id`` is the container ID and ``ip`` is the pod's IP address."""

    pod: Pod
    container: Container
    id: str
    ip: str


class ProbeManager:
    """Runs one pod's probes. ``probes`` maps the ID of each running container to its probes."""

    __slots__ = ("_generation", "_is_terminating", "_needed", "_node", "probes")

    def __init__(self, node: NodeState) -> None:
        self._node = node
        self._generation = -1
        self._needed = False
        """The cached result of ``pod_needs_probing`` for the pod generation in ``_generation``."""
        self.probes: dict[str, ContainerProbes] = {}
        self._is_terminating = False

    def stop_non_readiness_probes(self) -> None:
        """Stops all but the readiness probes when the pod begins terminating. Readiness probes continue so
        that Services stop routing to the pod in time.
        """
        if not self._is_terminating:
            self._is_terminating = True
            for probes in self.probes.values():
                probes.drop_all_but_readiness_probes()

    def discard_probe_state(self) -> None:
        """Discards all probe state. Called when the annotations that simulate probe results have changed."""
        self._generation = -1
        self.probes.clear()

    def health_by_container(self) -> Mapping[str, ContainerProbeStatus]:
        return (
            {id_: probes.probe_health for id_, probes in self.probes.items()}
            if self.probes
            else _NO_PROBE_RESULTS
        )

    async def run(self, pod: Pod, status: PodStatus, background: BackgroundRunner) -> float | None:
        """Runs the probes that are due, and returns the time at which the next probe is due."""
        now, ip = self._node.steady.now(), self._node.pod_ip(status)
        next_due: float | None = None
        sidecars = [each for each in pod.spec.init_containers if is_sidecar(each)]
        for container in (*sidecars, *pod.spec.containers):
            known = status.find_container_status(container.name)
            if known is None or known.state is not ContainerState.RUNNING:
                if known is not None:
                    self.probes.pop(known.id, None)
                continue
            probes = self._get_or_create_probes(pod, container, known)
            if probes is None:
                continue
            await self._run_due_probes(_ProbeTarget(pod, container, known.id, ip), probes, now, background)
            due = None if self._can_skip_probes(pod, probes) else probes.next_due_time()
            if due is not None and (next_due is None or due < next_due):
                next_due = due
        return next_due

    def _can_skip_probes(self, pod: Pod, probes: ContainerProbes) -> bool:
        """Returns whether the probes have succeeded and can never fail, so that they can be skipped. Skipping
        them makes simulations much faster.
        """
        return (
            isinstance(self._node.config, AlwaysHealthyNodeConfig)
            and not self._is_terminating
            and all(prober.good and prober.last for prober in probes.probers)
            and not probes_may_fail_later(self._node.script(pod))
        )

    def pod_needs_probing(self, pod: Pod) -> bool:
        """Returns whether any of the pod's containers has a probe."""
        if self._generation != pod.metadata.generation:
            self._generation = pod.metadata.generation
            self._needed = self._has_probes(pod)
        return self._needed

    def _has_probes(self, pod: Pod) -> bool:
        if any(map(has_probes, all_containers(pod.spec))):
            return True
        annotations, implies = self._node.script(pod), self._node.probes.has_simulated_readiness
        return bool(annotations) and any(implies(annotations, each.name) for each in pod.spec.containers)

    def _get_or_create_probes(
        self, pod: Pod, container: Container, known: ContainerStatus
    ) -> ContainerProbes | None:
        probes = self.probes.get(known.id)
        if probes is None:
            implied = self._node.probes.has_simulated_readiness(self._node.script(pod), container.name)
            if not implied and not has_probes(container):
                return None
            statuses = (*pod.status.container_statuses, *pod.status.init_container_statuses)
            reported = find_container_status(statuses, container.name)
            probed = reported is not None and reported.container_id.endswith(known.id)
            probes = self.probes[known.id] = ContainerProbes(
                container,
                self._node.steady.convert_past(known.started_at),
                implied_readiness=implied,
                started=probed and reported is not None and reported.started is True,
                ready=probed and reported is not None and reported.ready,
            )
            if self._is_terminating:
                probes.drop_all_but_readiness_probes()
        return probes

    async def _run_due_probes(
        self, target: _ProbeTarget, probes: ContainerProbes, now: float, background: BackgroundRunner
    ) -> None:
        for _ in range(2):  # a second pass runs the other probes if the startup probe has just succeeded
            started = probes.has_passed_startup_probe
            for prober in probes.active_probers():
                if prober.due <= now and not prober.running:
                    await self._node.helper.probe(
                        target.id, prober, partial(self._run_probe, target, prober), background
                    )
            if probes.has_passed_startup_probe is started:
                break

    async def _run_probe(self, target: _ProbeTarget, prober: ProbeState) -> bool:
        """Runs a probe and returns whether it succeeded. If the probe could not be run at all, no result is
        recorded.
        """
        kind, clock = prober.kind, self._node.steady
        prober.record_start(clock.now())
        try:
            success, output = await self._node.probes.probe(kind, target.id, target.ip, prober.probe)
        except RuntimeServiceError as error:
            prober.schedule_next_probe(clock.now())
            if self._should_use_probe_result(prober):
                self._record_unhealthy_event(
                    target, f"{kind} probe errored and resulted in unknown state: {error}"
                )
        else:
            if self._should_use_probe_result(prober):
                prober.record_result(success, clock.now())
                if not success:
                    self._record_unhealthy_event(target, f"{kind} probe failed: {output}")
                return success
        finally:
            prober.running = False
        return False

    def _should_use_probe_result(self, prober: ProbeState) -> bool:
        """Returns whether the probe's result still matters. A result may arrive after the pod has begun terminating."""
        return not self._is_terminating or prober.kind == "Readiness"

    def _record_unhealthy_event(self, target: _ProbeTarget, message: str) -> None:
        pod = target.pod
        reference = events.pod_reference(pod, events.container_field_path(pod.spec, target.container.name))
        self._node.record_warning(reference, events.CONTAINER_UNHEALTHY, message)
