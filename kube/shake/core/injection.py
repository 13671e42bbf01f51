"""Tracks the fault injected in a trial. ``RequestInterceptor`` reports the requests, and
``TrialStateMachine`` decides when the fault ends.
"""

from enum import Enum, auto

from kube.shake.core.names import FaultInjectionPointNamer, GeneratedNameNormalizer
from kube.shake.core.plan import READ_ACTIONS, Action, PlannedFault
from kube.shake.core.records import ObjectRef, RecordedRead, RecordedWrite


class FaultStage(Enum):
    """The fault's current effect on the operator."""

    NOTHING = auto()
    DOWN = auto()
    """The operator has been killed."""
    HOLDING = auto()
    """Watch events are being withheld from the operator."""


class FaultInjectionState:
    """Tracks the fault of one run. ``fault`` is None in baseline runs, which inject nothing."""

    def __init__(self, fault: PlannedFault | None, names: GeneratedNameNormalizer) -> None:
        self.fault = fault
        self.action = None if fault is None else fault.action
        self.is_brief = fault is not None and fault.is_brief
        self.stage = FaultStage.NOTHING
        self.writes: list[RecordedWrite] = []
        self.reads: dict[RecordedRead, None] = {}
        self.times: list[float] = []
        self.test_steps = 0
        """The number of writes by the test that changed an object."""
        self.began_at: int | None = None
        """The number of writes before the fault was injected, or None if it has not been injected yet."""
        self.old_revision = 0
        """The old store revision that the ``stale`` fault serves to the operator."""
        self.serves_old_lists = False
        self.stale_restarts: list[int] = []
        self.hidden: ObjectRef | None = None
        """The object whose current state the ``hide`` fault conceals from the operator. The state stays
        hidden until a later write replaces it.
        """
        self.lagging: set[str] = set()
        """The kinds whose events are held back."""
        self.was_killed = False
        self._names = names
        self._points = FaultInjectionPointNamer(names)

    def action_for_write(self, write: RecordedWrite) -> Action | None:
        """Returns the fault's action if this write triggers the fault, otherwise None."""
        if (
            self.fault is None
            or self.began_at is not None
            or self.fault.target != self._points.next_injection_point_name(write)
        ):
            return None
        return self.action

    def record_read_and_trigger_fault(self, read: RecordedRead) -> Action | None:
        """Records a read. If the read triggers the fault, starts the fault and returns its action."""
        self.reads[read] = None
        fault = self.fault
        if fault is None or fault.action not in READ_ACTIONS or self.began_at is not None:
            return None
        # Also match the names with earlier step numbers, because the test may be further along than it was in
        # the baseline runs.
        if all(fault.target != self._names.describe_read(read, step) for step in range(read.step + 1)):
            return None
        self.mark_started()
        return fault.action

    def record_write(self, write: RecordedWrite, now: float) -> None:
        self._points.record_write(write)
        if write.changed or write.by != "cluster":
            self.writes.append(write)
            self.times.append(now)
        self.test_steps += write.changed and write.by == "test"
        if write.changed and write.by != "operator" and write.ref == self.hidden:
            self.hidden = None

    def mark_started(self) -> None:
        if self.began_at is None:
            self.began_at = len(self.writes)

    def mark_killed(self) -> None:
        self.mark_started()
        self.stage, self.was_killed = FaultStage.DOWN, True

    def start_holding_watch_events(self, kind: str) -> None:
        self.mark_started()
        self.lagging.add(kind)
        self.stage = FaultStage.HOLDING

    def start_stale_reads(self) -> None:
        """Starts the ``stale`` fault. Lists that accept cached data now return ``old_revision``, and the
        watches started from those lists are delayed.
        """
        self.serves_old_lists = self.was_killed = True
        self.stale_restarts.append(len(self.writes))

    def end_staleness_on_conflict(self, write: RecordedWrite) -> bool:
        """Stops serving stale data for a kind once the operator gets a conflict on it, because the operator
        would otherwise be stuck. The exception is a kind that the test writes: it stays stale, because an
        outdated spec is what triggers bugs. Returns whether the kind is now up to date.
        """
        kind = write.ref.kind
        is_conflict = write.by == "operator" and write.status == 409 and write.is_conditional
        if not (self.serves_old_lists and is_conflict and kind in self.lagging):
            return False
        if any(each.by == "test" and each.ref.kind == kind for each in self.writes):
            return False
        self.lagging.remove(kind)
        return True

    def end_fault(self, *, lags_again: bool = False) -> None:
        """Ends the fault so that the operator can continue. If ``lags_again`` is true, future events of the
        kinds in ``lagging`` are still delayed.
        """
        self.stage, self.serves_old_lists, self.hidden = FaultStage.NOTHING, False, None
        if not lags_again:
            self.lagging.clear()
