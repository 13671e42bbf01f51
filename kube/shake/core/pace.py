"""Measures an operator's startup delay and polling period, and estimates how long timers in the cluster's own
components may keep running.
"""

from collections.abc import Iterable, Sequence
from math import isclose
from typing import Any, Final

import msgspec

from kube.cri.simulated.behaviour import PREFIX
from kube.shake.core.records import ObjectRef, OperatorTiming, RecordedRun

_RUN_TIME: Final = f"{PREFIX}run-time"
_UNDECLARED_DELAY_SECONDS: Final = 30.0
"""Extra seconds to wait for delays that no API object declares, such as simulated container delays, probe
periods and back-offs.
"""
_MAX_DECLARED_DELAY_SECONDS: Final = 60.0
"""The longest delay in an object's spec (such as minReadySeconds) that a trial waits for, in seconds. Longer
delays are ignored.
"""


def slowest_operator_timing(runs: Sequence[RecordedRun]) -> OperatorTiming:
    return OperatorTiming(
        start=max((run.pace.start for run in runs), default=0.0),
        period=max((run.pace.period for run in runs), default=0.0),
    )


def has_longer_polling_period(pace: OperatorTiming, other: OperatorTiming, margin: float) -> bool:
    """Returns whether the polling period in ``pace`` is clearly longer than in ``other``."""
    # Every run waits ``margin`` seconds anyway, so shorter periods don't matter.
    return pace.period > 1.5 * other.period + margin


def drop_runs_that_ended_too_early(runs: Sequence[RecordedRun], margin: float) -> list[RecordedRun]:
    """Drops the baseline runs that ended while the operator still had work to do.

    Their incomplete results would look like normal variation between runs.
    """
    # The slowest run is always kept, so that later runs wait long enough.
    pace = slowest_operator_timing(runs)
    if pace.start > margin:  # the operator starts slowly, so the other runs began the test too early
        return [max(runs, key=lambda run: (run.pace.period, run.pace.start))]
    return [run for run in runs if not has_longer_polling_period(pace, run.pace, margin)]


class OperatorTimingMeter:
    """Measures an operator's startup delay and polling period from the pauses between its requests."""

    def __init__(self, quiet: float, known: OperatorTiming | None) -> None:
        self.pace = OperatorTiming()
        self.elapsed = 0.0
        """Seconds since the operator started. Time in which a process was busy is not counted."""
        self.pauses: list[float] = []
        self._whole_pauses: list[float] = []
        self._is_whole = True
        """False if another client's write has interrupted the current pause."""
        self._last_pause = 0.0
        """The length of the operator's latest pause between requests."""
        self._quiet = quiet
        self._known = known
        """The timing from earlier runs, if any."""
        self._active_at = 0.0
        self._idle_ticks = 0.0
        """How long the operator has been idle, in seconds."""
        self._has_called = self._has_begun = False

    def tick(self, nominal: float, actual: float) -> None:
        """Adds one tick to the idle time. ``nominal`` is the tick's planned length and ``actual`` its
        measured length, in seconds. Call this only if no process was busy during the tick.
        """
        # Use the planned length, so that a stall of this process does not look like an idle operator.
        self._idle_ticks += nominal
        self.elapsed += actual

    def record_change(self, *, by_operator: bool) -> None:
        self._active_at, self._idle_ticks = self.elapsed, 0.0
        self._has_begun |= by_operator
        self._is_whole = by_operator
        if by_operator:
            # A pause that ends with a change counts as a polling period.
            self._update_longest_polling_period(self._last_pause)
        # Forget the pause, so that the operator's reaction to this write is not mistaken for polling.
        self._last_pause = 0.0

    def _update_longest_polling_period(self, seconds: float) -> None:
        self.pace = OperatorTiming(start=self.pace.start, period=max(self.pace.period, seconds))

    def record_request(self) -> None:
        if self._idle_ticks >= self._quiet / 2:
            # Earlier runs tell how long startup takes. Until about that time, a pause may be part of the
            # startup.
            may_be_start = self._known is None or self.elapsed <= self._known.start + self._quiet
            if not self._has_called or (may_be_start and not self._has_begun):
                self.pace = OperatorTiming(start=self.elapsed, period=self.pace.period)
            else:
                pause = self._last_pause = self.elapsed - self._active_at
                self.pauses.append(pause)
                if self._is_whole:
                    self._detect_operator_polling_period(pause)
            self._has_begun |= self._has_called
        self._has_called = self._is_whole = True
        self._active_at, self._idle_ticks = self.elapsed, 0.0

    def _detect_operator_polling_period(self, pause: float) -> None:
        # Pauses may alternate, for example between a polling interval and a connection timeout. So compare
        # with the last two.
        for earlier in self._whole_pauses[-2:]:
            # Two similar pauses mean polling, not exponential back-off.
            if isclose(pause, earlier, rel_tol=0.2):
                self._update_longest_polling_period(max(pause, earlier))
        self._whole_pauses.append(pause)


def estimate_pending_timer_seconds(objects: Iterable[tuple[ObjectRef, bytes]]) -> float:
    """Returns how many more seconds the cluster's built-in timers may take to change these objects, or 0.

    The estimate is based on the objects' fields. The cluster's real timers can't be used, because some of
    them, such as heartbeats, are always pending.
    """
    delays = (
        _DELAY_ESTIMATOR_BY_KIND[ref.kind](
            obj.get("metadata", {}), obj.get("spec", {}), obj.get("status", {})
        )
        for ref, encoded in objects
        if ref.kind in _DELAY_ESTIMATOR_BY_KIND
        and (obj := msgspec.json.decode(encoded)).get("apiVersion") in _BUILT_IN_API_VERSIONS
    )
    return max(
        (
            _UNDECLARED_DELAY_SECONDS + each
            for each in delays
            if each is not None and each <= _MAX_DECLARED_DELAY_SECONDS
        ),
        default=0.0,
    )


Json = dict[str, Any]


def _true_condition_types(status: Json) -> set[str]:
    return {each["type"] for each in status.get("conditions", ()) if each.get("status") == "True"}


def _runs_forever(metadata: Json, spec: Json) -> bool:
    annotations = metadata.get("annotations", {})
    return spec.get("restartPolicy", "Always") == "Always" or all(
        annotations.get(f"{_RUN_TIME}.{each.get('name')}", annotations.get(_RUN_TIME)) == "forever"
        for each in spec.get("containers", ())
    )


def _pending_pod_delay(metadata: Json, spec: Json, status: Json) -> float | None:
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
        return None  # don't wait for a crash-looping pod, which would never settle
    if "Ready" in _true_condition_types(status):
        return None if _runs_forever(metadata, spec) else 0.0
    containers = (*spec.get("initContainers", ()), *spec.get("containers", ()))
    probes = (each.get(name, {}) for each in containers for name in ("startupProbe", "readinessProbe"))
    return float(max((each.get("initialDelaySeconds", 0) for each in probes), default=0))


def _pending_workload_delay(_metadata: Json, spec: Json, status: Json) -> float | None:
    ready = status.get("readyReplicas", 0) + status.get("numberReady", 0)
    available = status.get("availableReplicas", 0) + status.get("numberAvailable", 0)
    return float(spec.get("minReadySeconds", 0)) if ready > available else None


def _job_ttl_or_retry_delay_seconds(_metadata: Json, spec: Json, status: Json) -> float | None:
    if _true_condition_types(status) & {"Complete", "Failed"}:
        seconds: float | None = spec.get("ttlSecondsAfterFinished")
        return seconds
    return 0.0 if status.get("failed") and not status.get("active") and not spec.get("suspend") else None


_BUILT_IN_API_VERSIONS: Final = ("v1", "apps/v1", "batch/v1")
_DELAY_ESTIMATOR_BY_KIND: Final = frozendict(
    {
        "Pod": _pending_pod_delay,
        "Job": _job_ttl_or_retry_delay_seconds,
        **dict.fromkeys(
            ("ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet"), _pending_workload_delay
        ),
    }
)
"""Maps each kind to a function that returns the delay in seconds that an object is waiting out (such as
minReadySeconds), or None if the object is not waiting.
"""
