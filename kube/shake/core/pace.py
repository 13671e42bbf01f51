"""Measures how long an operator pauses, and estimates how long the cluster's own timers may still run."""

from collections.abc import Iterable, Sequence
from math import isclose
from typing import Any, Final

import msgspec

from kube.shake.core.records import Pace, Ref, Run

_UNDECLARED: Final = 30.0
"""The seconds allowed for delays that an object does not declare: a simulated container's, a probe's period, a back-off."""
_SHORT: Final = 60.0
"""Longer declared delays are not waited for."""


def learned_pace(runs: Sequence[Run]) -> Pace:
    return Pace(
        start=max((run.pace.start for run in runs), default=0.0),
        period=max((run.pace.period for run in runs), default=0.0),
    )


def is_slower(pace: Pace, other: Pace, margin: float) -> bool:
    """Whether the period is longer than measurements vary. Every run sees the pauses that are shorter than ``margin``."""
    return pace.period > 1.5 * other.period + margin


def without_hasty(runs: Sequence[Run], margin: float) -> list[Run]:
    """Of runs that began without a known pace, those that have waited long enough. The others may have missed some of the
    operator's work, which would then be learned as something that varies. The slowest one always stays, to pass its pace on.
    """
    pace = learned_pace(runs)
    if pace.start > margin:  # their tests began before the operator did, unlike those of the trials
        return [max(runs, key=lambda run: (run.pace.period, run.pace.start))]
    return [run for run in runs if not is_slower(pace, run.pace, margin)]


class PaceMeter:
    """Measures how long the operator stays idle before it sends a request without any change having triggered it.

    ``known`` is what earlier runs have measured, or None in the first run.

    A pause is a period if work follows it, or if it recurs. The back-off of an operator whose database never responds is
    neither, and would grow for as long as it is waited for. A pause that began with a change by others is only the rest of a
    timer, so it may equal an earlier one by chance, and does not count as recurring.
    """

    def __init__(self, quiet: float, known: Pace | None) -> None:
        self.pace = Pace()
        self.elapsed = 0.0
        """The seconds since the operator's start in which no program was busy."""
        self.pauses: list[float] = []
        self._whole_pauses: list[float] = []
        self._is_whole = True
        self._last_pause = 0.0
        """The pause before the operator's present activity, or 0 if a change by others may have caused that."""
        self._quiet = quiet
        self._known = known
        self._active_at = 0.0
        self._idle_ticks = 0.0
        """The nominal time of the idle ticks since then. A stall of this process is one long tick, and no pause."""
        self._has_called = self._has_begun = False

    def tick(self, nominal: float, actual: float) -> None:
        """Call it for each tick in which no program was busy."""
        self._idle_ticks += nominal
        self.elapsed += actual

    def record_change(self, *, by_operator: bool) -> None:
        self._active_at, self._idle_ticks = self.elapsed, 0.0
        self._has_begun |= by_operator
        self._is_whole = by_operator
        if by_operator:
            self._add_period(self._last_pause)
        self._last_pause = 0.0

    def _add_period(self, seconds: float) -> None:
        self.pace = Pace(start=self.pace.start, period=max(self.pace.period, seconds))

    def record_request(self) -> None:
        if self._idle_ticks >= self._quiet / 2:
            # Later runs wait for the known start before the test begins. A pause that ends after that is no part of it.
            may_be_start = self._known is None or self.elapsed <= self._known.start + self._quiet
            if not self._has_called or (may_be_start and not self._has_begun):
                self.pace = Pace(start=self.elapsed, period=self.pace.period)
            else:
                pause = self._last_pause = self.elapsed - self._active_at
                self.pauses.append(pause)
                if self._is_whole:
                    self._record_whole_pause(pause)
            self._has_begun |= self._has_called
        self._has_called = self._is_whole = True
        self._active_at, self._idle_ticks = self.elapsed, 0.0

    def _record_whole_pause(self, pause: float) -> None:
        # One round may have a second pause, such as a connection's timeout.
        for earlier in self._whole_pauses[-2:]:
            if isclose(pause, earlier, rel_tol=0.2):
                self._add_period(max(pause, earlier))
        self._whole_pauses.append(pause)


def timer_seconds(objects: Iterable[tuple[Ref, bytes]]) -> float:
    """How long the cluster may still change these objects by itself, or 0.

    The cluster's heap of timers can't tell, because heartbeats, probes and periodic syncs are always pending.
    """
    delays = (
        _DELAYS[ref.kind](obj.get("metadata", {}), obj.get("spec", {}), obj.get("status", {}))
        for ref, encoded in objects
        if ref.kind in _DELAYS and (obj := msgspec.json.decode(encoded)).get("apiVersion") in _BUILT_IN
    )
    return max((_UNDECLARED + each for each in delays if each is not None and each <= _SHORT), default=0.0)


Json = dict[str, Any]


def _conditions(status: Json) -> set[str]:
    return {each["type"] for each in status.get("conditions", ()) if each.get("status") == "True"}


def _delay_of_pod(metadata: Json, spec: Json, status: Json) -> float | None:
    if not spec.get("nodeName") or status.get("phase") in ("Succeeded", "Failed"):
        return None
    if "deletionTimestamp" in metadata:
        return 0.0
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    waits_for = {each.get("state", {}).get("waiting", {}).get("reason", "") for each in statuses}
    if any(each.get("restartCount") for each in statuses) or waits_for - {
        "",
        "ContainerCreating",
        "PodInitializing",
    }:
        return None  # a pod that fails again and again would never settle
    if "Ready" in _conditions(status):
        return None if spec.get("restartPolicy", "Always") == "Always" else 0.0
    containers = (*spec.get("initContainers", ()), *spec.get("containers", ()))
    probes = (each.get(name, {}) for each in containers for name in ("startupProbe", "readinessProbe"))
    return float(max((each.get("initialDelaySeconds", 0) for each in probes), default=0))


def _delay_of_workload(_metadata: Json, spec: Json, status: Json) -> float | None:
    ready = status.get("readyReplicas", 0) + status.get("numberReady", 0)
    available = status.get("availableReplicas", 0) + status.get("numberAvailable", 0)
    return float(spec.get("minReadySeconds", 0)) if ready > available else None


def _delay_of_job(_metadata: Json, spec: Json, status: Json) -> float | None:
    if _conditions(status) & {"Complete", "Failed"}:
        seconds: float | None = spec.get("ttlSecondsAfterFinished")
        return seconds
    return 0.0 if status.get("failed") and not status.get("active") and not spec.get("suspend") else None


_BUILT_IN: Final = ("v1", "apps/v1", "batch/v1")
_DELAYS: Final = {
    "Pod": _delay_of_pod,
    "Job": _delay_of_job,
    **dict.fromkeys(("ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet"), _delay_of_workload),
}
"""The declared delay of an object that waits for a timer, or None."""
