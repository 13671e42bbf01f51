"""Runs the probes of one pod's containers when they are due, and keeps their results.

As in pkg/kubelet/prober, probes have their own timer, and the pod is synced only when a verdict changes. Each sync
says which containers are running. A simulated container answers at once, and any other is probed in a task.
"""

from collections.abc import Mapping
from math import inf
from typing import Final, NamedTuple

from kube.api.types.core_v1 import Container, ObjectReference, Pod
from kube.base.concurrency.timers import Timer
from kube.cri.interface import ContainerState, ContainerStatus, PodStatus, RuntimeServiceError
from kube.cri.simulated.behaviour import probes_may_fail_later
from kube.kubelet import events
from kube.kubelet.config import AlwaysHealthyNodeConfig
from kube.kubelet.container import all_containers, find_container_status, is_sidecar
from kube.kubelet.containers.prober import (
    ContainerProbes,
    ContainerProbeStatus,
    PendingProbe,
    ProbeResult,
    ProbeState,
    has_probes,
)
from kube.kubelet.host import PodWorkerHost
from kube.kubelet.node.state import NodeState

_NO_PROBE_RESULTS: Final[Mapping[str, ContainerProbeStatus]] = {}


class _ProbeTarget(NamedTuple):
    """A running container that has probes. ``ip`` is the pod's IP address."""

    reference: ObjectReference
    id: str
    ip: str
    probes: ContainerProbes


class ProbeManager:
    """Runs one pod's probes. ``probes`` maps the ID of each running container to its probes."""

    __slots__ = (
        "_active",
        "_generation",
        "_host",
        "_is_terminating",
        "_may_skip",
        "_needed",
        "_node",
        "_targets",
        "_timer",
        "probes",
    )

    def __init__(self, node: NodeState, host: PodWorkerHost) -> None:
        self._node = node
        self._host = host
        self._generation = -1
        self._needed = False
        """The cached result of ``pod_needs_probing`` for the pod generation in ``_generation``."""
        self.probes: dict[str, ContainerProbes] = {}
        self._targets: tuple[_ProbeTarget, ...] = ()
        self._active: tuple[tuple[_ProbeTarget, ProbeState], ...] = ()
        """The probers that may run. They change only with a sync or a verdict."""
        self._timer: Timer | None = None
        self._is_terminating = False
        self._may_skip = False
        """Whether a probe that has succeeded can never fail. Skipping such probes makes scenarios much faster."""

    @property
    def is_probing(self) -> bool:
        return bool(self._active)

    def pod_needs_probing(self, pod: Pod) -> bool:
        """Returns whether any of the pod's containers has a probe."""
        if self._generation != pod.metadata.generation:
            self._generation = pod.metadata.generation
            self._needed = self._has_probes(pod)
        return self._needed

    def health_by_container(self) -> Mapping[str, ContainerProbeStatus]:
        return (
            {id_: probes.probe_health for id_, probes in self.probes.items()}
            if self.probes
            else _NO_PROBE_RESULTS
        )

    def update(self, pod: Pod, status: PodStatus) -> None:
        """Probes the containers that are running in ``status`` from now on. Probes that are due start at once."""
        targets = []
        sidecars = [each for each in pod.spec.init_containers if is_sidecar(each)]
        for container in (*sidecars, *pod.spec.containers):
            known = status.find_container_status(container.name)
            if known is None or known.state is not ContainerState.RUNNING:
                continue
            probes = self.probes.get(known.id) or self._create_probes(pod, container, known)
            if probes is not None:
                reference = events.pod_reference(pod, events.container_field_path(pod.spec, container.name))
                targets.append(_ProbeTarget(reference, known.id, self._node.pod_ip(status), probes))
        self._targets = tuple(targets)
        self.probes = {each.id: each.probes for each in targets}
        self._may_skip = (
            isinstance(self._node.config, AlwaysHealthyNodeConfig)
            and not self._is_terminating
            and not probes_may_fail_later(self._node.script(pod))
        )
        self._select_active_probers()
        self._run_due_probes()

    def stop(self) -> None:
        """Starts no more probes until the next ``update``. The results are kept."""
        self._targets = self._active = ()
        self._cancel_timer()

    def stop_non_readiness_probes(self) -> None:
        """Stops all but the readiness probes when the pod begins terminating. Readiness probes continue so
        that Services stop routing to the pod in time.
        """
        self._is_terminating = True
        for probes in self.probes.values():
            probes.drop_all_but_readiness_probes()
        self._select_active_probers()

    def discard_probe_state(self) -> None:
        """Discards all probe state. Called when the annotations that simulate probe results have changed."""
        self.stop()
        self._generation = -1
        self.probes = {}

    def _has_probes(self, pod: Pod) -> bool:
        if any(map(has_probes, all_containers(pod.spec))):
            return True
        annotations, implies = self._node.script(pod), self._node.probes.has_simulated_readiness
        return bool(annotations) and any(implies(annotations, each.name) for each in pod.spec.containers)

    def _create_probes(
        self, pod: Pod, container: Container, known: ContainerStatus
    ) -> ContainerProbes | None:
        implied = self._node.probes.has_simulated_readiness(self._node.script(pod), container.name)
        if not implied and not has_probes(container):
            return None
        statuses = (*pod.status.container_statuses, *pod.status.init_container_statuses)
        reported = find_container_status(statuses, container.name)
        probed = reported is not None and reported.container_id.endswith(known.id)
        probes = ContainerProbes(
            container,
            self._node.steady.convert_past(known.started_at),
            implied_readiness=implied,
            started=probed and reported is not None and reported.started is True,
            ready=probed and reported is not None and reported.ready,
        )
        if self._is_terminating:
            probes.drop_all_but_readiness_probes()
        return probes

    # Scheduling

    def _select_active_probers(self) -> None:
        self._active = tuple(
            (target, prober) for target in self._targets for prober in target.probes.active_probers()
        )

    def _on_timer(self) -> None:
        self._timer = None
        if self._run_due_probes():
            self._request_sync()

    def _request_sync(self) -> None:
        if self._targets:
            self._host.request_sync(self._targets[0].reference.uid)

    def _run_due_probes(self) -> bool:
        """Also sets the timer for the next probe. Returns whether a verdict has changed."""
        now, next_due, has_changed = self._node.steady.now(), inf, False
        for target, prober in self._active:
            if prober.due <= now and not prober.running:
                has_changed |= self._start_probe(target, prober, now)
            if prober.due < next_due and not prober.running:
                next_due = prober.due
        if has_changed:  # a startup probe that has succeeded lets the others run
            self._select_active_probers()
            self._run_due_probes()
            return True
        self._cancel_timer()
        if next_due < inf and not (self._may_skip and self._have_all_succeeded()):
            self._timer = self._host.call_later(next_due - now, self._on_timer)
        return False

    def _have_all_succeeded(self) -> bool:
        return all(prober.good and prober.last for _, prober in self._active)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    # One probe

    def _start_probe(self, target: _ProbeTarget, prober: ProbeState, now: float) -> bool:
        """Returns whether the probe has finished already, and has changed its verdict."""
        prober.record_start(now)
        try:
            result = self._node.probes.probe(prober.kind, target.id, target.ip, prober.probe)
        except Exception as error:  # noqa: BLE001  # any failure affects only this probe
            self._report_error(target, prober, error)
            result = None
        if result is None or isinstance(result, tuple):
            return self._record_result(target, prober, result, now)
        prober.running = True
        task = self._host.start(self._finish_probe(target, prober, result), f"{prober.kind} probe")
        # If the task is cancelled before it starts, Python would warn that the coroutine was never awaited.
        task.add_done_callback(lambda _: result.close())
        return False

    async def _finish_probe(self, target: _ProbeTarget, prober: ProbeState, pending: PendingProbe) -> None:
        began = self._node.clock.monotonic()
        try:
            result = await pending
        except Exception as error:  # noqa: BLE001  # any failure affects only this probe
            self._report_error(target, prober, error)
            result = None
        prober.running = False
        if result is not None and result[0]:
            prober.record_duration(self._node.clock.monotonic() - began)
        if self._record_result(target, prober, result, self._node.steady.now()):
            self._select_active_probers()
            self._request_sync()
        if not self._host.is_stopping and self._run_due_probes():
            self._request_sync()

    def _record_result(
        self, target: _ProbeTarget, prober: ProbeState, result: ProbeResult | None, now: float
    ) -> bool:
        """Returns whether the verdict has changed. A probe that could not be run has no result."""
        if result is None or not self._still_matters(prober):
            prober.schedule_next_probe(now)
            return False
        success, output = result
        if not success:
            self._record_unhealthy_event(target, f"{prober.kind} probe failed: {output}")
        return prober.record_result(success, now)

    def _report_error(self, target: _ProbeTarget, prober: ProbeState, error: Exception) -> None:
        if not isinstance(error, RuntimeServiceError):
            self._host.log.error("probe failed unexpectedly", pod=target.reference.name, exc_info=error)
        if self._still_matters(prober):
            message = f"{prober.kind} probe errored and resulted in unknown state: {error}"
            self._record_unhealthy_event(target, message)

    def _still_matters(self, prober: ProbeState) -> bool:
        """A result may arrive after the pod has begun terminating."""
        return not self._is_terminating or prober.kind == "Readiness"

    def _record_unhealthy_event(self, target: _ProbeTarget, message: str) -> None:
        self._node.record_warning(target.reference, events.CONTAINER_UNHEALTHY, message)
