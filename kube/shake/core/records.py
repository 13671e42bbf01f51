"""The data recorded during one run of the test."""

from typing import Final, Literal

from msgspec import Struct

Writer = Literal["operator", "test", "cluster"]
RunFailure = Literal[
    "test-fails", "test-hangs", "test-gives-up", "never-settles", "operator-ends", "no-connection"
]
"""``test-gives-up`` means that the test failed after watch events were hidden from the operator for a long time.
That may be a mere timeout, so the test is run again with a shorter delay.
"""


class ObjectRef(Struct, frozen=True, order=True):
    """An object reference. In a generated name, ``*`` replaces the random part, so several objects can have
    the same reference.
    """

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}".rstrip()

    @property
    def has_generated_name(self) -> bool:
        return "*" in self.name or self.name == "pvc-<uid>"


ANY_OBJECT: Final = ObjectRef("", "", "")


class RecordedWrite(Struct, frozen=True, kw_only=True):
    by: Writer
    verb: str
    ref: ObjectRef
    subresource: str = ""
    status: int = 200
    """The HTTP status code, or 0 if the client received no response."""
    created: bool = False
    is_orphan: bool = False
    """Whether the write created an object whose owners no longer exist. The garbage collector will delete
    such an object.
    """
    changed: bool = True
    """Whether the write changed the object, ignoring fields that vary between runs or that the user excluded."""
    fields: tuple[str, ...] = ()
    """The fields that the write changed in an existing object."""
    is_conditional: bool = False
    """Whether the write specifies a resourceVersion. Only such writes can conflict."""
    rejection: str = ""
    """The error message, if validation or admission rejected the write."""
    content: bytes = b""
    """The object as JSON, if the operator has created it with this write. It may be gone before states are compared."""

    @property
    def is_ok(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_deletion(self) -> bool:
        return self.verb in ("delete", "deletecollection")


class RecordedRead(Struct, frozen=True):
    """A get or list request by the operator. For a list, ``ref`` has an empty name."""

    verb: str
    ref: ObjectRef
    has_found: bool
    step: int = 0
    """The number of object changes that the test had made before this read."""


class OperatorTiming(Struct, frozen=True, kw_only=True):
    """The operator's startup delay and polling period, in seconds."""

    start: float = 0.0
    """The delay between the operator's start and its first work."""
    period: float = 0.0
    """The longest time that the operator was idle after startup. For an operator that polls, this is its
    polling period.
    """


class LoggedCrash(Struct, frozen=True):
    """A panic or an exception in the operator's log."""

    type: Literal["panic", "traceback"]
    signature: str
    """What stays the same when the crash recurs."""
    message: str


class UnfinishedReconcile(Struct, frozen=True, order=True):
    """Evidence that the operator has not finished its work on an object."""

    cause: Literal["error", "retry", "condition", "generation"]
    detail: str
    retry_seconds: float = 0.0
    """The time until the retry that the operator has announced."""


class RecordedRun(Struct, frozen=True, kw_only=True):
    writes: tuple[RecordedWrite, ...] = ()
    """The writes in response order. Writes by cluster components are included only if they changed an object."""
    times: tuple[float, ...] = ()
    """The time of each write, not counting periods in which the API server or a process was busy."""
    reads: tuple[RecordedRead, ...] = ()
    """The operator's distinct reads, in order of first occurrence."""
    pace: OperatorTiming = OperatorTiming()
    objects: frozenset[tuple[ObjectRef, bytes]] = frozenset()
    """The final cluster state, with each object as JSON."""
    checkpoints: tuple[RecordedRun, ...] = ()
    """A copy of the run from before each of the test's cleanups, which could erase evidence."""
    is_complete: bool = True
    """False if the run stopped before the test finished, because of a failure or of differences at a checkpoint."""
    suffixes: frozenset[str] = frozenset()
    """The random suffixes that the API server appended to object names for ``generateName``."""
    secrets: frozenset[str] = frozenset()
    """The values of all Secrets seen during the run, which must be redacted from reports."""
    first_watches: frozenset[str] = frozenset()
    """The kinds that the operator watched when the test began."""
    watches: frozenset[str] = frozenset()
    """All kinds that the operator watched during the run."""
    refusals: frozenset[str] = frozenset()
    """The operator's requests that RBAC denied, such as ``create deployments.apps in default``."""
    is_lease_denied: bool = False
    """Whether one of the denied requests was for a Lease."""
    accepts_stale_lists: bool = False
    """Whether the operator sent a list request with ``resourceVersion=0``."""
    streams_lists: bool = False
    """Whether the operator, as a process, filled a cache with a streaming list, which is never stale."""
    fault_at: int | None = None
    """The number of writes before the fault was injected, or None if no fault was injected."""
    stale_restarts: tuple[int, ...] = ()
    """The number of writes before each time that the ``stale`` fault restarted the operator."""
    failure: RunFailure | None = None
    """Why the run failed, or None if the test passed and the cluster settled."""
    failure_detail: str = ""
    reconcile_errors: dict[ObjectRef, str] = {}
    """The latest error for each of the test's objects that the operator keeps failing to reconcile."""
    unfinished: dict[ObjectRef, UnfinishedReconcile] = {}
    """The test's objects on which the operator has work left."""
    crashes: tuple[LoggedCrash, ...] = ()
    requests: int = 0
    """The number of the operator's requests, without watches, Events and leader election."""
    requested_kinds: frozenset[str] = frozenset()
    """The kinds that the operator has read, watched or written since its last start, apart from leader election."""
    reactions: frozenset[ObjectRef] | None = None
    """The objects to whose deletion and re-creation the operator reacted after the run, or None if there was no
    such liveness probe. ``ANY_OBJECT`` stands for a reaction to any of them.
    """
    has_unroutable_connections: bool = False
    """Whether a program tried to connect to a simulated pod or Service. Only a network namespace shows this."""
    log: str = ""
    """The tail of the operator's output."""

    @property
    def states(self) -> tuple[RecordedRun, ...]:
        """The run at each checkpoint and at its end."""
        return (*self.checkpoints, self)
