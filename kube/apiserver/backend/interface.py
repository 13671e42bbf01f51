"""The interface that HTTP requests and the components of this process use."""

from typing import Any, Protocol

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.registry.context import Observation
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.client.interface import Request, WatchHandle


class Backend(Protocol):
    """Carries out requests. Each call runs in its caller's task.

    The order is: authorization, mutating admission, the strategy's validation, validating admission, storage.
    Bodies are objects of the API version that the request names, or a Patch. Answers are of that version too.
    """

    async def call(self, request: Request, user: UserInfo, warnings: list[str], manager: str = "") -> Result:
        """Any verb except watch. Adds warnings for the client to ``warnings``. Raises ApiError.

        ``manager`` is the field manager of a write whose options name none.
        """
        ...

    async def watch(self, request: Request, user: UserInfo, sink: EventSink) -> WatchHandle:
        """Start a watch. The initial events are delivered before this returns. Raises ApiError."""
        ...

    async def connect(self, request: Request, user: UserInfo, path: str = "") -> Any:
        """Open a stream (exec, attach, port-forward, proxy, log) and return it to the caller, which runs it.

        ``request.verb`` is the verb to authorize: ``create`` for exec, attach and port-forward, whatever the
        HTTP method is. ``request.body`` are the options from the query, an object of the subresource's kind.
        ``path`` is the part of the URL behind the subresource. Raises ApiError.
        """
        ...


class DirectBackend(Backend, Protocol):
    """The backend for callers that audit or measure their requests. It adds its part to their ``observation``."""

    async def call(
        self,
        request: Request,
        user: UserInfo,
        warnings: list[str],
        manager: str = "",
        *,
        is_permitted: bool = False,
        observation: Observation | None = None,
    ) -> Result:
        """``is_permitted``: the HTTP filter has authorized the request already."""
        ...

    async def watch(
        self,
        request: Request,
        user: UserInfo,
        sink: EventSink,
        *,
        is_permitted: bool = False,
        observation: Observation | None = None,
    ) -> WatchHandle: ...

    async def connect(
        self, request: Request, user: UserInfo, path: str = "", *, observation: Observation | None = None
    ) -> Any: ...
