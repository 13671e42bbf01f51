"""The state of a trial's fault. The tap reports what it sees, and ``TrialMachine`` decides when the fault ends."""

from enum import Enum, auto

from kube.shake.core.names import Names, Points
from kube.shake.core.plan import READ_ACTIONS, Action, Fault
from kube.shake.core.records import Read, Ref, Write


class Stage(Enum):
    """What the fault does to the operator at the moment."""

    NOTHING = auto()
    DOWN = auto()
    """It has been killed."""
    HOLDING = auto()
    """Events wait for it."""


class Injection:
    """Tracks the fault of one run. Learning runs inject nothing, and pass None as ``fault``."""

    def __init__(self, fault: Fault | None, names: Names) -> None:
        self.fault = fault
        self.action = None if fault is None else fault.action
        self.is_brief = fault is not None and fault.is_brief
        self.stage = Stage.NOTHING
        self.writes: list[Write] = []
        self.reads: dict[Read, None] = {}
        self.times: list[float] = []
        self.test_steps = 0
        """The number of the test's writes that have changed something."""
        self.began_at: int | None = None
        """The number of writes before the fault, once it has happened."""
        self.old_revision = 0
        """The state that the fault ``stale`` shows."""
        self.serves_old_lists = False
        self.hidden: Ref | None = None
        """The object whose state the fault ``hide`` conceals, until a later write ends that state."""
        self.lagging: set[str] = set()
        """The kinds whose events are held back."""
        self.was_killed = False
        self._names = names
        self._points = Points(names)

    def action_at(self, write: Write) -> Action | None:
        """The action of the fault if this write is its target."""
        if self.fault is None or self.began_at is not None or self.fault.target != self._points.next(write):
            return None
        return self.action

    def record_read(self, read: Read) -> Action | None:
        """Begins the fault and returns its action if this read is its target."""
        self.reads[read] = None
        fault = self.fault
        if fault is None or fault.action not in READ_ACTIONS or self.began_at is not None:
            return None
        # If the test is quicker than usual, the read comes after a later step.
        if all(fault.target != self._names.read(read, step) for step in range(read.step + 1)):
            return None
        self.begin()
        return fault.action

    def record(self, write: Write, now: float) -> None:
        self._points.count(write)
        if write.changed or write.by != "cluster":
            self.writes.append(write)
            self.times.append(now)
        self.test_steps += write.changed and write.by == "test"
        if write.changed and write.by != "operator" and write.ref == self.hidden:
            self.hidden = None

    def begin(self) -> None:
        if self.began_at is None:
            self.began_at = len(self.writes)

    def kill(self) -> None:
        self.begin()
        self.stage, self.was_killed = Stage.DOWN, True

    def hold(self, kind: str) -> None:
        self.begin()
        self.lagging.add(kind)
        self.stage = Stage.HOLDING

    def rewind(self) -> None:
        """From now on, lists that allow it get the state of ``old_revision``, and the watches after them lag."""
        self.serves_old_lists = self.was_killed = True

    def catches_up_after(self, write: Write) -> bool:
        """Ends the old state of a kind whose update has got a conflict, because the operator would get no further. Real
        caches catch up one by one too. The kinds that the test writes stay old, because an outdated spec does the harm.
        """
        kind = write.ref.kind
        is_conflict = write.by == "operator" and write.status == 409 and write.is_conditional
        if not (self.serves_old_lists and is_conflict and kind in self.lagging):
            return False
        if any(each.by == "test" and each.ref.kind == kind for each in self.writes):
            return False
        self.lagging.remove(kind)
        return True

    def release(self, *, lags_again: bool = False) -> None:
        """Let the operator work again."""
        self.stage, self.serves_old_lists, self.hidden = Stage.NOTHING, False, None
        if not lags_again:
            self.lagging.clear()
