"""What is recorded of one run of the test."""

from typing import Literal

from msgspec import Struct

Writer = Literal["operator", "test", "cluster"]


class Ref(Struct, frozen=True, order=True):
    """Names an object. In a name that was generated, ``*`` stands for the random part, so several objects can share a Ref."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}".rstrip()

    @property
    def is_generated(self) -> bool:
        return "*" in self.name or self.name == "pvc-<uid>"


class Write(Struct, frozen=True, kw_only=True):
    by: Writer
    verb: str
    ref: Ref
    subresource: str = ""
    status: int = 200
    """0 if the writer got no answer."""
    created: bool = False
    is_orphan: bool = False
    """Whether it has created an object whose owners had been deleted, so that the garbage collector removes it again."""
    changed: bool = True
    """False too if it has changed only what is masked."""
    fields: tuple[str, ...] = ()
    """The fields of an existing object that it has changed."""
    is_conditional: bool = False
    """Whether it names the resourceVersion that it replaces. Only such a write can get a conflict."""

    @property
    def is_ok(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_deletion(self) -> bool:
        return self.verb in ("delete", "deletecollection")


class Read(Struct, frozen=True):
    """A get or a list of the operator. The Ref of a list has no name."""

    verb: str
    ref: Ref
    has_found: bool
    step: int = 0
    """The number of the test's writes that have changed something before it."""


class Pace(Struct, frozen=True, kw_only=True):
    """The seconds for which an operator is silent although it has work to do."""

    start: float = 0.0
    """From its start until it begins to work."""
    period: float = 0.0
    """The longest pause after that, such as its polling period."""


class Run(Struct, frozen=True, kw_only=True):
    writes: tuple[Write, ...] = ()
    """In the order of their answers. Those of the cluster's components are here only if they have changed something."""
    times: tuple[float, ...] = ()
    """The time of each write, without the time in which a program was busy."""
    reads: tuple[Read, ...] = ()
    """Each one once, in the order in which they first came."""
    pace: Pace = Pace()
    objects: frozenset[tuple[Ref, bytes]] = frozenset()
    """The state at the end, as JSON."""
    checkpoints: tuple["Run", ...] = ()
    """The run until each time that the test began to delete. Otherwise a test that cleans up would remove the evidence."""
    is_complete: bool = True
    """False if it ended before the test did: with a failure, or with differences at the next checkpoint."""
    suffixes: frozenset[str] = frozenset()
    """The random parts of the names that the server has generated."""
    secrets: frozenset[str] = frozenset()
    """The values of all Secrets that have existed, which no report may show."""
    first_watches: frozenset[str] = frozenset()
    """The kinds that the operator watched when the test began."""
    watches: frozenset[str] = frozenset()
    """All kinds that it has watched."""
    refusals: frozenset[str] = frozenset()
    """The operator's requests that RBAC has refused, as in ``create deployments.apps in default``."""
    accepts_stale_lists: bool = False
    """Whether it has listed with ``resourceVersion=0``."""
    fault_at: int | None = None
    """The number of writes before the fault was injected. It stays None in a run that injected no fault."""
    failure: str = ""
    """Why the run did not come to a settled end with a passed test, as in ``the test fails``."""
    failure_detail: str = ""
    log: str = ""
    """The end of the operator's output."""
