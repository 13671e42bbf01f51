"""The store's error types. Each has etcd's gRPC status code and message.

The codes and messages come from etcd's ``api/v3rpc/rpctypes``.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import ClassVar

from kube.base.errors import PicklableError


class StoreErrorCode(IntEnum):
    """The gRPC status codes that etcd returns (grpc.io, "Status codes and their use")."""

    CANCELLED = 1
    """The request was cancelled."""
    UNKNOWN = 2
    """The error fits no other code."""
    INVALID_ARGUMENT = 3
    """The request is invalid."""
    DEADLINE_EXCEEDED = 4
    """The request timed out."""
    NOT_FOUND = 5
    """Something that the request refers to, such as a lease, does not exist."""
    RESOURCE_EXHAUSTED = 8
    """A quota or limit has been reached."""
    FAILED_PRECONDITION = 9
    """The store's current state does not allow the request."""
    OUT_OF_RANGE = 11
    """A value, such as a revision, is outside the valid range."""
    UNIMPLEMENTED = 12
    """The server does not support the request."""
    INTERNAL = 13
    """The server had an internal error."""
    UNAVAILABLE = 14
    """The store can't serve the request at the moment."""
    DATA_LOSS = 15
    """Stored data is lost or corrupt."""


@dataclass(eq=False)
class StoreError(PicklableError):
    """The store rejected a request or failed to execute it."""

    code: ClassVar[StoreErrorCode] = StoreErrorCode.UNAVAILABLE
    """The gRPC status code that etcd returns for this error."""
    message: ClassVar[str] = "etcdserver: unavailable"
    """The message that etcd returns for this error."""
    maybe_applied: ClassVar[bool] = False
    """Whether a write that failed with this error may still take effect."""

    def __str__(self) -> str:
        return self.message


@dataclass(eq=False)
class CompactedError(StoreError):
    """The requested revision is older than ``compact_revision``, the oldest that can be read."""

    code = StoreErrorCode.OUT_OF_RANGE
    message = "etcdserver: mvcc: required revision has been compacted"

    revision: int
    """The revision that was requested."""
    compact_revision: int
    """The oldest revision that can still be read."""


@dataclass(eq=False)
class FutureRevisionError(StoreError):
    """The requested ``revision`` is newer than the store's ``current_revision``."""

    code = StoreErrorCode.OUT_OF_RANGE
    message = "etcdserver: mvcc: required revision is a future revision"

    revision: int
    """The revision that was requested."""
    current_revision: int
    """The store's revision."""


class EmptyKeyError(StoreError):
    """The request's key is empty."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: key is not provided"


@dataclass(eq=False)
class DuplicateKeyError(StoreError):
    """A txn writes ``key`` twice."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: duplicate key given in txn request"

    key: bytes
    """The key in the request."""


@dataclass(eq=False)
class KeyNotFoundError(StoreError):
    """A put with ``ignore_value`` or ``ignore_lease`` refers to a key that does not exist."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: key not found"

    key: bytes
    """The key in the request."""


class ValueProvidedError(StoreError):
    """A put specifies both a value and ``ignore_value``."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: value is provided"


class LeaseProvidedError(StoreError):
    """A put specifies both a lease and ``ignore_lease``."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: lease is provided"


@dataclass(eq=False)
class TooManyOpsError(StoreError):
    """A transaction has too many conditions or operations."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: too many operations in txn request"

    count: int
    """The number in the request."""
    limit: int
    """The highest number that is allowed."""


@dataclass(eq=False)
class RequestTooLargeError(StoreError):
    """The request exceeds the store's size limit."""

    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: request is too large"

    size: int
    """The request's size in bytes."""
    limit: int
    """The limit in bytes."""


class TooManyRequestsError(StoreError):
    """Too many proposals are waiting to be committed."""

    code = StoreErrorCode.RESOURCE_EXHAUSTED
    message = "etcdserver: too many requests"


@dataclass(eq=False)
class LeaseNotFoundError(StoreError):
    """The lease has expired, was revoked, or never existed."""

    code = StoreErrorCode.NOT_FOUND
    message = "etcdserver: requested lease not found"

    lease: int
    """The lease's ID."""


@dataclass(eq=False)
class LeaseExistsError(StoreError):
    """A lease with the requested ID exists already."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: lease already exists"

    lease: int
    """The lease's ID."""


@dataclass(eq=False)
class LeaseTTLTooLargeError(StoreError):
    """The requested lease TTL (``ttl``, in seconds) exceeds the maximum."""

    code = StoreErrorCode.OUT_OF_RANGE
    message = "etcdserver: too large lease TTL"

    ttl: int
    """The TTL that was requested."""


@dataclass(eq=False)
class LeaseLostError(StoreError):
    """The lease of an ``async with store.lease()`` block ended before the block did."""

    reason: str
    """How it was lost."""

    def __str__(self) -> str:
        return self.reason


@dataclass(eq=False)
class LockLostError(LeaseLostError):
    """A lock or a leadership ended before its block did, so another process may have it now."""

    name: bytes
    """The name of the lock or election."""

    def __str__(self) -> str:
        return f"the lock {self.name!r} was lost: {self.reason}"


class NoLeaderError(StoreError):
    """No leader was elected within the request timeout."""

    message = "etcdserver: no leader"


@dataclass(eq=False)
class NotLeaderError(StoreError):
    """The request needs the leader, but this member is not the leader."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: not leader"

    leader: int = 0
    """The leader's ID, or 0 if it is unknown."""


class LearnerError(StoreError):
    """The member is a learner, which only serves its status, its snapshot and serializable reads."""

    message = "etcdserver: rpc not supported for learner"


class LeaderChangedError(StoreError):
    """The leader changed while the request was pending. A write may still be committed."""

    message = "etcdserver: leader changed"
    maybe_applied = True


class RequestTimeoutError(StoreError):
    """The request timed out. A write may still be committed."""

    message = "etcdserver: request timed out"
    maybe_applied = True


class StoppedError(StoreError):
    """The member (or the whole store) is stopped."""

    message = "etcdserver: server stopped"
    maybe_applied = True


class WatchCanceledError(StoreError):
    """The watch was canceled by the client or by the store."""

    code = StoreErrorCode.CANCELLED
    message = "etcdserver: watch canceled"


@dataclass(eq=False)
class SlowWatcherError(StoreError):
    """The buffer of a watch is full. All events below ``resume_revision`` were delivered."""

    code = StoreErrorCode.RESOURCE_EXHAUSTED
    message = "etcdserver: watch buffer is full"

    resume_revision: int
    """The ``start_revision`` for a new watch that misses nothing."""


@dataclass(eq=False)
class CorruptError(StoreError):
    """The store's data is corrupt. ``detail`` describes the problem."""

    code = StoreErrorCode.DATA_LOSS
    message = "etcdserver: corrupt cluster"

    detail: str
    """What is damaged."""

    def __str__(self) -> str:
        return f"{self.message}: {self.detail}"


class NoSpaceError(StoreError):
    """The keyspace exceeds its quota, or the disk is full. Reads succeed, but requests that add data fail."""

    code = StoreErrorCode.RESOURCE_EXHAUSTED
    message = "etcdserver: mvcc: database space exceeded"


@dataclass(eq=False)
class DiskFullError(NoSpaceError):
    """The disk that holds ``directory`` is full. Writes that add data succeed again once space is freed."""

    directory: str
    """The path of the data directory."""

    def __str__(self) -> str:
        return f"{self.message}: the disk under {self.directory} is full; reads and deletions still work; other writes need free space"


@dataclass(eq=False)
class BadLeaderTransfereeError(StoreError):
    """Leadership can't be transferred to the member ``target``, because it is not a voter or is already the leader."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: bad leader transferee"

    target: int
    """The member's ID."""


class UnhealthyClusterError(StoreError):
    """The membership change could break quorum, because too few members are connected."""

    message = "etcdserver: unhealthy cluster"


class NotEnoughStartedMembersError(StoreError):
    """The membership change was rejected, because the members that have started would be too few for a quorum."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: re-configuration failed due to not enough started members"


@dataclass(eq=False)
class _MemberError(StoreError):
    member: int


class MemberNotFoundError(_MemberError):
    code = StoreErrorCode.NOT_FOUND
    message = "etcdserver: member not found"


class MemberExistsError(_MemberError):
    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: member ID already exist"


class MemberNotLearnerError(_MemberError):
    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: can only promote a learner member"


class LearnerNotReadyError(_MemberError):
    """The learner's log is still behind the leader's."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: can only promote a learner member which is in sync with leader"


class TooManyLearnersError(StoreError):
    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: too many learner members in cluster"


class PeerURLExistsError(StoreError):
    code = StoreErrorCode.FAILED_PRECONDITION
    message = "etcdserver: Peer URLs already exists"


class FixedMembersError(StoreError):
    """Membership can't be changed, because all members run in one process."""

    code = StoreErrorCode.FAILED_PRECONDITION
    message = (
        "etcdserver: the members of this store share one process and cannot be changed; "
        "run each as `kube store member` to change them"
    )


class BadMemberURLsError(StoreError):
    code = StoreErrorCode.INVALID_ARGUMENT
    message = "etcdserver: given member URLs are invalid"
