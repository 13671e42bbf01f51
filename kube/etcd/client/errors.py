"""Converts gRPC failures to ``kube.store.errors``, by etcd's error message or else by the status code.

Follows etcd's ``api/v3rpc/rpctypes`` for the messages, and "Status codes and their use" on grpc.io.
"""

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Final

from msgspec import Struct

from kube.store import errors
from kube.store.errors import StoreError, StoreErrorCode

NOT_PROCESSED: Final = "NOT_PROCESSED"
"""Stands for the status of a call that was not sent, or that the member has refused to begin."""


@dataclass(eq=False)
class GrpcError(Exception):
    """A failed call, before its conversion to a StoreError. ``status`` is the name of the gRPC status code."""

    status: str
    detail: str


@dataclass(eq=False)
class UnreachableError(StoreError):
    """No endpoint could be reached, so the request was not sent."""

    endpoints: tuple[str, ...]
    detail: str

    def __str__(self) -> str:
        return f"etcd cannot be reached at {', '.join(self.endpoints)}: {self.detail}"


@dataclass(eq=False)
class _EndpointError(StoreError):
    """A failure at one endpoint."""

    endpoint: str
    detail: str


class ConnectionLostError(_EndpointError):
    """The connection closed while a request was waiting for its response."""

    maybe_applied = True

    def __str__(self) -> str:
        return f"the connection to etcd at {self.endpoint} was lost: {self.detail}"


@dataclass(eq=False)
class AccessDeniedError(StoreError):
    """etcd has authentication enabled, and the user lacks a permission."""

    code = StoreErrorCode.FAILED_PRECONDITION

    detail: str

    def __str__(self) -> str:
        return self.detail


class PermissionDeniedError(AccessDeniedError):
    """The user has logged in, but none of its roles allows the request."""

    def __str__(self) -> str:
        return f"{self.detail}: check the user and the prefix in the store's URL, or grant access with etcdctl role grant-permission"


class CompactionDeniedError(PermissionDeniedError):
    """Newer versions of etcd let only root compact, so no grant for a prefix helps."""

    def __str__(self) -> str:
        return (
            f"{self.detail}: this etcd lets only the role root compact, so its history grows until it is full. "
            "Start etcd with --auto-compaction-retention=5m, unless something else compacts it already"
        )


class StaleTokenError(AccessDeniedError):
    """The token has expired, or etcd's users have changed. The request was not applied, and a client with a
    password can log in again.
    """


class LoginNotNeededError(AccessDeniedError):
    """etcd has authentication disabled."""


class StoreReplacedError(_EndpointError):
    """The etcd at this address was replaced by a different cluster or restored to an older state."""

    code = StoreErrorCode.DATA_LOSS
    maybe_applied = True

    def __str__(self) -> str:
        return (
            f"etcd at {self.endpoint} was replaced or restored: {self.detail}; "
            "restart to continue with its current data"
        )


class QuotaReachedError(errors.NoSpaceError):
    """The storage quota is exhausted. Note that etcd may have applied the write anyway (see
    ``quotaApplierV3`` in etcd).
    """

    maybe_applied = True


@dataclass(eq=False)
class UnexpectedError(StoreError):
    """An error that etcd's API does not document. ``status`` is the name of the gRPC status code."""

    maybe_applied = True

    status: str
    detail: str

    def __str__(self) -> str:
        return f"etcd answered {self.status}: {self.detail}"


class RequestErrorContext(Struct, frozen=True):
    """The request details needed to construct an error. ``current_revision`` and ``compact_revision`` are the
    newest values known to the client.
    """

    key: bytes = b""
    revision: int = 0
    lease: int = 0
    ttl: int = 0
    member: int = 0
    size: int = 0
    current_revision: int = 0
    compact_revision: int = 0


EMPTY_REQUEST_CONTEXT: Final = RequestErrorContext()

_ERRORS_NOT_SENT_BY_ETCD: Final = (
    errors.StoreError,
    errors.WatchCanceledError,
    errors.SlowWatcherError,
    errors.DiskFullError,
    errors.CorruptError,
    errors.LeaseLostError,
    errors.LockLostError,
)
_ERROR_TYPE_BY_MESSAGE: Final[Mapping[str, type[StoreError]]] = frozendict(
    {
        each.message: each
        for each in vars(errors).values()
        if isinstance(each, type) and issubclass(each, StoreError) and each not in _ERRORS_NOT_SENT_BY_ETCD
    }
)

_AUTH_ERROR_BY_MESSAGE: Final[Mapping[str, type[AccessDeniedError]]] = frozendict(
    {
        "etcdserver: invalid auth token": StaleTokenError,
        "etcdserver: revision of auth store is old": StaleTokenError,
        "auth: revision in header is old": StaleTokenError,  # the wording in etcd 3.5
        "etcdserver: user name is empty": StaleTokenError,  # auth was enabled after the client connected
        "etcdserver: authentication is not enabled": LoginNotNeededError,
        "etcdserver: authentication failed": AccessDeniedError,
        "etcdserver: permission denied": PermissionDeniedError,
    }
)
_TOO_LARGE: Final = "message larger than max"


def error_from_message(detail: str, asked: RequestErrorContext = EMPTY_REQUEST_CONTEXT) -> StoreError | None:
    """Returns the error for one of etcd's error messages, or None if the message is unknown."""
    kind = _ERROR_TYPE_BY_MESSAGE.get(detail)
    if kind is not None:
        return kind(*(getattr(asked, field.name, 0) for field in fields(kind)))
    if detail.startswith(errors.RequestTimeoutError.message):  # etcd may append a cause
        return errors.RequestTimeoutError()
    if detail.startswith(errors.NoSpaceError.message):  # followed by the name of the exhausted resource
        return errors.NoSpaceError()
    if detail.startswith(errors.CorruptError.message):
        return errors.CorruptError(detail.removeprefix(errors.CorruptError.message).lstrip(": "))
    denied = next((kind for words, kind in _AUTH_ERROR_BY_MESSAGE.items() if detail.startswith(words)), None)
    return denied(detail) if denied is not None else None


def error_from_rpc(code: str, detail: str, asked: RequestErrorContext, endpoint: str) -> StoreError:
    """Converts a gRPC failure to a StoreError. ``code`` is the status code's name, and ``endpoint`` is the
    member's address.
    """
    known = error_from_message(detail, asked)
    if type(known) is errors.NoSpaceError:
        return QuotaReachedError()
    if known is not None:
        return known
    if code == NOT_PROCESSED:
        return UnreachableError((endpoint,), detail)
    if code == "UNAVAILABLE":
        return ConnectionLostError(endpoint, detail)
    if code == "DEADLINE_EXCEEDED":
        return errors.RequestTimeoutError()
    if code == "RESOURCE_EXHAUSTED" and _TOO_LARGE in detail:
        return errors.RequestTooLargeError(asked.size, 0)
    if code in {"PERMISSION_DENIED", "UNAUTHENTICATED"}:
        return AccessDeniedError(detail)
    return UnexpectedError(code, detail)
