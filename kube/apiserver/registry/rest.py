"""The REST handlers for resources and subresources, and their result types
(k8s.io/apiserver/pkg/registry/rest).

A ``ResourceHandlers`` record holds the REST handlers of a resource and its subresources. A handler has a
method for each verb that it serves, and each may raise ApiError. The protocols have upstream's names.

For writes, ``backend.writes`` calls several handler methods in sequence. The handler is usually a
``store.RegistryStore``. It is a ``subresources.ScaleRest`` for scale, and a ``CreateOnlyRestHandler`` for kinds
that are never stored.
"""

from abc import abstractmethod
from collections.abc import Mapping
from typing import Any, Final, Protocol, runtime_checkable

import msgspec

from kube.api.resources import Resource, ResourceTable
from kube.apimachinery.meta.v1 import Status
from kube.apimachinery.serializer import encode
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.storage.interface import (
    EventSink,
    ListOptions,
    ListResult,
    StorageWatch,
    StoredObjectVersion,
    WatchOptions,
)
from kube.apiserver.storage.nil_lists import empty_lists_to_null

HANDLER_METHOD_BY_VERB: Final = frozendict(
    {
        "update": "begin_update",
        "patch": "begin_update",
        "deletecollection": "delete_collection",
    }
)
"""Maps verbs to handler method names where the two differ."""


class ObjectResult(msgspec.Struct, frozen=True):
    """A result containing one object. ``entry`` is None if the object is not stored.

    ``created`` selects HTTP status 201. ``accepted`` selects 202, for a cascading deletion that is still in
    progress.
    """

    object: Any
    entry: StoredObjectVersion | None = None
    created: bool = False
    accepted: bool = False
    unchanged: bool = False
    """Whether the write was a no-op."""

    @property
    def encoded(self) -> bytes:
        return (
            self.entry.encoded
            if self.entry is not None
            else empty_lists_to_null(self.object, encode(self.object))
        )


class StatusResult(msgspec.Struct, frozen=True):
    """A result whose body is a Status. ``created`` selects HTTP 201, which bindings and evictions return."""

    status: Status
    created: bool = False
    accepted: bool = False

    @property
    def encoded(self) -> bytes:
        return encode(self.status)


Result = ObjectResult | ListResult | StatusResult

Deleted = tuple[ObjectResult | StatusResult, bool]
"""The result of a deletion, and whether the object was removed. If not, it is waiting for its grace period or
finalizers.
"""


class Getter(Protocol):
    async def get(self, ctx: RequestContext, /) -> ObjectResult: ...


class RestLister(Protocol):
    async def list(self, ctx: RequestContext, options: ListOptions, /) -> ListResult: ...


class RestWatcher(Protocol):
    async def watch(self, ctx: RequestContext, options: WatchOptions, sink: EventSink, /) -> StorageWatch: ...


@runtime_checkable
class Connecter(Protocol):
    async def connect(self, ctx: RequestContext, options: Any, path: str, /) -> Any:
        """Returns a stream (exec, attach, port-forward, proxy, log) for the HTTP side to run."""


class CreateOnlyRestHandler:
    """Serves a kind that is created but not stored: a binding, an eviction, a review, a token request."""

    async def validate_body(self, ctx: RequestContext, body: Any) -> Any:  # noqa: ARG002  # used by overrides
        """Validates the body and returns it as validating admission should see it. Raises ApiError if it is invalid."""
        return body

    def requests_dry_run(self, body: Any) -> bool:  # noqa: ARG002  # used by overrides
        return False

    @abstractmethod
    async def create(self, ctx: RequestContext, body: Any) -> ObjectResult | StatusResult:
        """Performs the action after admission has allowed it. Raises ApiError."""


@runtime_checkable
class ForwardingDeleter(Protocol):
    """Sends deletions to an extension server, which runs its own admission."""

    async def delete(self, ctx: RequestContext, /) -> ObjectResult: ...

    async def delete_collection(self, ctx: RequestContext, /) -> ListResult: ...


RestHandler = Getter | RestLister | Connecter | CreateOnlyRestHandler


class ResourceHandlers(msgspec.Struct, frozen=True, kw_only=True):
    """A resource, in its storage version, together with its REST handlers.

    ``subresources`` maps names (``status``, ``scale``, ``binding``) to their REST handlers. ``rest`` is None
    for a custom resource whose conversion webhook has an invalid CA bundle, so that every request fails.
    """

    resource: Resource
    rest: RestHandler | None
    subresources: Mapping[str, RestHandler] = msgspec.field(default_factory=dict)


class Registry:
    """Maps each resource that an API server serves to its REST handlers."""

    def __init__(self, table: ResourceTable) -> None:
        self.table = table
        self._changes = 0
        self._handlers: dict[tuple[str, str, str], ResourceHandlers] = {}

    @property
    def revision(self) -> int:
        """A counter that increases whenever the served resources change."""
        return self._changes + self.table.revision

    def install(self, resources: ResourceHandlers) -> None:
        """Registers the REST handlers of a resource. They serve all API versions that share its storage."""
        self._handlers[resources.resource.gvr] = resources
        self._changes += 1

    def uninstall_resource(self, resource: Resource) -> None:
        del self._handlers[resource.gvr]
        self._changes += 1

    def find_handlers(self, resource: Resource) -> ResourceHandlers:
        """Returns the REST handlers for a resource. Raises LookupError if it is not served."""
        home = self.table.storage_resource_for(resource) or resource
        found = self._handlers.get(home.gvr)
        if found is None:
            raise LookupError(f"{resource.group_resource} {resource.version} is not served")
        return found
