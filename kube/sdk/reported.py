"""Logs failed API requests, so that users can see why a controller is idle. Without this, informers and
leader election would retry forever and log almost nothing.
"""

from collections.abc import Awaitable
from typing import Any

from kube.apimachinery.errors import ApiError
from kube.base.logging import Logger
from kube.client.interface import ApiRequest, Transport, WatchHandle, WatchSink


class ErrorLoggingTransport:
    """Logs each failed request, unless the previous request with the same verb and resource failed with the
    same status.
    """

    def __init__(self, inner: Transport, log: Logger) -> None:
        self._inner = inner
        self._log = log
        self._failures: dict[tuple[str, str], int] = {}

    async def call(self, request: ApiRequest) -> Any:
        return await self._await_and_log_failure(request, self._inner.call(request))

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        return await self._await_and_log_failure(request, self._inner.watch(request, sink))

    async def aclose(self) -> None:
        await self._inner.aclose()

    async def _await_and_log_failure[T](self, request: ApiRequest, response: Awaitable[T]) -> T:
        what = request.verb, request.resource.group_resource
        try:
            result = await response
        except ApiError as error:
            # Don't log routine errors: conflicts and 404s from leader election, and expired watches.
            is_usual = error.code in (409, 410) or (error.code, request.verb) == (404, "get")
            if not is_usual and self._failures.get(what) != error.code:
                self._failures[what] = error.code
                self._log.warning(f"cannot {' '.join(what)}", error=str(error))
            raise
        self._failures.pop(what, None)
        return result
