"""API requests and the interface of the transports that send them.

A transport works in process (``kube.apiserver.local``), where objects are passed by reference, or over HTTP
(``kube.client.http.transport``). Both run the same filters, admission and authorization, and both raise
``kube.apimachinery.errors.ApiError`` with the server's Status.
"""

from collections.abc import Callable, Iterator, Sequence, Sized
from typing import TYPE_CHECKING, Any, Literal, Protocol

from msgspec import Struct

from kube.api.resources import Resource
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.hints import reject_use_as_dict
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apimachinery.watch import AnyWatchEvent

Verb = Literal["get", "list", "create", "update", "patch", "delete", "deletecollection"]

PatchType = Literal[
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
]


class Patch(Struct, frozen=True):
    """An encoded patch document. For ``application/apply-patch+yaml``, the data is YAML or JSON."""

    type: PatchType
    """The patch's media type, which determines how it is applied."""
    data: bytes
    """The encoded patch."""
    repeated: tuple[str, ...] | None = None
    """Warnings about duplicate keys in the original YAML, or None if ``data`` was not converted from YAML."""


class RequestOptions(Struct, frozen=True, kw_only=True):
    """The query parameters of all verbs, combining upstream's GetOptions, ListOptions, CreateOptions and so
    on. Each verb uses a subset.

    A ``resource_version`` of None asks for the latest state, ``"0"`` for any state.
    """

    resource_version: str | None = None
    resource_version_match: str = ""
    label_selector: str = ""
    field_selector: str = ""
    metric_label_selector: str = ""
    shard_selector: str = ""
    limit: int = 0
    continue_: str = ""
    timeout_seconds: int | None = None
    allow_watch_bookmarks: bool = False
    send_initial_events: bool | None = None
    dry_run: bool = False
    field_manager: str = ""
    field_validation: str = ""
    force: bool | None = None
    delete: DeleteOptions | None = None
    """The body, or the equivalent query parameters, of delete and deletecollection."""


NO_OPTIONS = RequestOptions()


class WatchFlow:
    """Lets the receiver of a watch stop its events without losing any. A paused watch only remembers its position
    in the server's history, and fails with 410 if that position is compacted before it resumes.

    Events that are already on their way may still arrive after ``pause``.
    """

    __slots__ = ("is_paused", "on_resume", "unread")

    def __init__(self, unread: Sized = ()) -> None:
        self.unread = unread
        """The receiver's queue of events, by which the server reports how far the watch is behind."""
        self.is_paused = False
        self.on_resume: Callable[[], object] | None = None
        """Set by the sender when it stops. A sender that ends must clear it: the garbage collector can't see a
        reference cycle through a Request.
        """

    def pause(self) -> None:
        self.is_paused = True

    def resume(self) -> None:
        self.is_paused = False
        resume, self.on_resume = self.on_resume, None
        if resume is not None:
            resume()


class ApiRequest(Struct, frozen=True, kw_only=True, gc=False):
    """An API request. ``body`` is an object of the resource or subresource, or a ``Patch``."""

    verb: Verb | Literal["watch"]
    resource: Resource
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    body: Any = None
    is_body_copied: bool = False
    """Whether the client has just decoded the body, so that it is valid and the application has no reference to it."""
    options: RequestOptions = NO_OPTIONS
    service_account: str = ""
    """The ServiceAccount in ``kube-system`` that a controller acts as. HTTP transports ignore this field,
    except for the one in ``kube controller-manager``.
    """
    warnings: list[str] | None = None
    """A list to which ``Transport.call`` adds the server's warnings."""
    flow: WatchFlow | None = None
    """The flow control of a watch, if its receiver can pause it."""


class ObjectList[T](Struct, frozen=True, dict=True):
    """A list of objects with the resource version from which a watch can continue. A notebook shows the result
    of ``Client.list`` as kubectl's table.
    """

    items: tuple[T, ...]
    """The objects in this page of the list."""
    resource_version: str
    """The resource version of the list, from which a watch can continue."""
    continue_: str = ""
    """The token for the next page, or an empty string on the last page."""
    remaining_item_count: int | None = None
    """The number of objects after this page, if the server reports it."""

    def __iter__(self) -> Iterator[T]:
        return iter(self.items)

    def __len__(self) -> int:
        return len(self.items)

    def __getitem__(self, index: int) -> T:
        return self.items[index]

    if not TYPE_CHECKING:
        keys = reject_use_as_dict
        # FastAPI's encoder falls back on `vars(obj)`, and would send that instead of the items.
        __dict__ = property()


class WatchSink(Protocol):
    """The receiver of a watch. Both methods are called on the event loop and must not block."""

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        """Receives a batch of events in order. Return False to stop the watch, for example after falling
        behind. ``closed`` is not called in that case.
        """

    def closed(self, error: ApiError | None) -> None:
        """Called last, when the stream has ended with a timeout (None) or an error such as 410 Gone."""


class WatchHandle(Protocol):
    def cancel(self) -> None:
        """Stops the stream without calling ``closed``. This method is idempotent."""


class Transport(Protocol):
    """Sends requests to an API server under one identity."""

    async def call(self, request: ApiRequest) -> Any:
        """Returns the object, a ``Status``, or an ``ObjectList`` for list and deletecollection.

        Raises ApiError with the server's Status.
        """

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        """Starts a watch. Returns once the server has accepted it, and raises ApiError otherwise."""

    async def aclose(self) -> None:
        """Stops every watch, calls ``closed(None)`` on each sink, and releases the connections."""
