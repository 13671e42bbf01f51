"""The backend interface shared by HTTP handlers and in-process components."""

from typing import Any, Protocol

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.registry.context import RequestTelemetry
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.client.interface import ApiRequest, WatchHandle


class Backend(Protocol):
    """Executes API requests. Each call runs in the caller's task.

    The order is: authorization, mutating admission, strategy validation, validating admission, storage. A
    body is a Patch or an object in the request's API version. Results use that version too.
    """

    async def call(
        self, request: ApiRequest, user: UserInfo, warnings: list[str], manager: str = ""
    ) -> Result:
        """Executes any verb except watch, appending client warnings to ``warnings``. Raises ApiError.

        ``manager`` is the default field manager, used if the request's options do not set one.
        """
        ...

    async def watch(self, request: ApiRequest, user: UserInfo, sink: EventSink) -> WatchHandle:
        """Start a watch. The initial events are delivered before this returns. Raises ApiError."""
        ...

    async def connect(self, request: ApiRequest, user: UserInfo, path: str = "") -> Any:
        """Open a stream (exec, attach, port-forward, proxy, log) for the caller to run. Raises ApiError.

        - ``request.verb`` is the verb to authorize, always ``create`` for exec, attach and port-forward.
        - ``request.body`` holds the query options, such as PodExecOptions.
        - ``path`` is the part of the URL after the subresource.
        """
        ...


class DirectBackend(Backend, Protocol):
    """A Backend that also reports each request's audit annotations and timings, through the ``observation``
    argument.
    """

    async def call(
        self,
        request: ApiRequest,
        user: UserInfo,
        warnings: list[str],
        manager: str = "",
        *,
        is_permitted: bool = False,
        observation: RequestTelemetry | None = None,
    ) -> Result:
        """Like ``Backend.call``. Set ``is_permitted`` to skip authorization, if the HTTP filters have already
        done it.
        """
        ...

    async def watch(
        self,
        request: ApiRequest,
        user: UserInfo,
        sink: EventSink,
        *,
        is_permitted: bool = False,
        observation: RequestTelemetry | None = None,
    ) -> WatchHandle: ...

    async def connect(
        self,
        request: ApiRequest,
        user: UserInfo,
        path: str = "",
        *,
        observation: RequestTelemetry | None = None,
    ) -> Any: ...
