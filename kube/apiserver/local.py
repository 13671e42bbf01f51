"""The API transport for in-process callers. Objects are passed by reference; everything else behaves as over
HTTP.

Passing by reference is safe because objects are immutable. Objects from an application that embeds the
cluster are copied first (``kube.client.isolation``).
"""

from collections.abc import Sequence
from functools import cache
from typing import Any, Final

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import (
    APISERVER,
    CONTROLLER_MANAGER,
    NODES,
    PROXY,
    SCHEDULER,
    service_account_user,
)
from kube.apiserver.backend.interface import Backend
from kube.apiserver.registry.rest import ObjectResult, StatusResult
from kube.apiserver.storage.interface import StoredEvent
from kube.base.concurrency.cost import IS_LENGTHY
from kube.base.concurrency.virtual_process import CURRENT_PROCESS, run_outside_process
from kube.client.interface import ApiRequest, ObjectList, WatchHandle, WatchSink

_BINARY_NAME_BY_USER: Final = frozendict(
    {
        APISERVER: "kube-apiserver",
        CONTROLLER_MANAGER: "kube-controller-manager",
        PROXY: "kube-proxy",
        SCHEDULER: "kube-scheduler",
    }
)
"""Maps each component's username to the name of its upstream binary."""


def field_manager_for_user(user: UserInfo) -> str:
    """Returns the field manager for a user's in-process writes, which have no User-Agent header to take it
    from.
    """
    return "kubelet" if NODES in user.groups else _BINARY_NAME_BY_USER.get(user.username, "kube-actors")


@cache
def _controller_user(name: str) -> UserInfo:
    return service_account_user("kube-system", name)


class LocalTransport:
    """Implements ``kube.client.interface.Transport`` for one user. ``manager`` is the field manager for its
    writes, and defaults to a name derived from the user.
    """

    def __init__(self, backend: Backend, user: UserInfo, manager: str = "") -> None:
        self._backend = backend
        self.user = user
        self._manager = manager or field_manager_for_user(user)
        self._watches: dict[_LocalWatch, None] = {}
        self._closed = False

    async def call(self, request: ApiRequest) -> Any:
        if CURRENT_PROCESS.get() is not None:
            return await run_outside_process(self.call(request))
        if IS_LENGTHY.get():
            IS_LENGTHY.set(False)
        user = _controller_user(request.service_account) if request.service_account else self.user
        warnings = [] if request.warnings is None else request.warnings
        result = await self._backend.call(request, user, warnings, self._manager)
        if isinstance(result, ObjectResult):
            return result.object
        if isinstance(result, StatusResult):
            return result.status
        return ObjectList(
            tuple(entry.object for entry in result.entries),
            result.resource_version,
            result.continue_,
            result.remaining,
        )

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        if CURRENT_PROCESS.get() is not None:
            return await run_outside_process(self.watch(request, sink))
        watch = _LocalWatch(self._watches, sink)
        user = _controller_user(request.service_account) if request.service_account else self.user
        watch.attach_watch_handle(await self._backend.watch(request, user, watch))
        if self._closed:
            watch.cancel_and_notify()
        return watch

    async def aclose(self) -> None:
        """Closes every watch that was started through this transport, and notifies each watch's sink."""
        self._closed = True
        for watch in tuple(self._watches):
            watch.cancel_and_notify()


class _LocalWatch:
    """Relays watch events from storage to an in-process receiver. All receivers share the same decoded objects."""

    __slots__ = ("_handle", "_over", "_sink", "_watches")

    def __init__(self, watches: dict[_LocalWatch, None], sink: WatchSink) -> None:
        self._watches = watches
        self._sink = sink
        self._handle: WatchHandle | None = None
        self._over = False

    def attach_watch_handle(self, handle: WatchHandle) -> None:
        self._handle = handle
        if not self._over:
            self._watches[self] = None

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        taken = self._sink.deliver([event.watch_event for event in events])
        if not taken:
            self._over = True
            self._watches.pop(self, None)
        return taken

    def closed(self, error: ApiError | None) -> None:
        self._over = True
        self._watches.pop(self, None)
        self._sink.closed(error)

    def cancel_and_notify(self) -> None:
        """Cancels the watch and notifies its sink, unless the watch is already closed."""
        if not self._over:
            self.cancel()
            self.closed(None)

    def cancel(self) -> None:
        """Cancels the watch without notifying its sink. It is safe to call this more than once."""
        self._over = True
        self._watches.pop(self, None)
        if self._handle is not None:
            self._handle.cancel()
