"""Explains why cluster startup is stuck, by tracking which API requests of its components have failed or are
still pending.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError, is_already_exists, is_conflict, is_not_found
from kube.apiserver.backend.interface import Backend
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.client.interface import ApiRequest, WatchHandle
from kube.store.errors import StoreError, StoreErrorCode, TooManyRequestsError

Concerns = Callable[[ApiRequest], bool]

_TRANSIENT_CODES: Final = (StoreErrorCode.UNAVAILABLE, StoreErrorCode.DEADLINE_EXCEEDED)


def is_store_outage(error: Exception) -> bool:
    """Returns whether a request failed because the store is unavailable, rather than because of its contents."""
    cause = error.__cause__ if isinstance(error, ApiError) else error
    return isinstance(cause, TooManyRequestsError) or (
        isinstance(cause, StoreError) and cause.code in _TRANSIENT_CODES
    )


class FailureTrackingBackend:
    """A Backend wrapper that remembers each request's latest failure until a retry succeeds.

    The ``unanswered`` callback lists the webhook calls whose response is overdue.
    """

    def __init__(
        self,
        backend: Backend,
        unanswered: Callable[[], Sequence[str]],
        on_success: Callable[[ApiRequest], None] = lambda _: None,
    ) -> None:
        self._on_success = on_success
        self.backend = backend
        self._unanswered = unanswered
        self._open: dict[object, ApiRequest] = {}
        self._failed: dict[str, tuple[ApiRequest, str, bool]] = {}
        """The failed requests, keyed by "verb resource name". Each value is (request, error message, whether
        the store was unavailable).
        """

    async def call(
        self, request: ApiRequest, user: UserInfo, warnings: list[str], manager: str = ""
    ) -> Result:
        return await self._track_request(request, self.backend.call(request, user, warnings, manager))

    async def watch(self, request: ApiRequest, user: UserInfo, sink: EventSink) -> WatchHandle:
        return await self._track_request(request, self.backend.watch(request, user, sink))

    async def connect(self, request: ApiRequest, user: UserInfo, path: str = "") -> Any:
        return await self.backend.connect(request, user, path)

    async def _track_request[T](self, request: ApiRequest, response: Awaitable[T]) -> T:
        self._open[response] = request
        try:
            result = await response
        except ApiError as error:
            if not (is_not_found(error) or is_already_exists(error) or is_conflict(error)):
                self._failed[_describe_request(request)] = request, error.message, is_store_outage(error)
            raise
        finally:
            del self._open[response]
        if self._failed:
            self._failed.pop(_describe_request(request), None)
        self._on_success(request)
        return result

    def list_pending_requests(self, concerns: Concerns) -> list[str]:
        return [_describe_request(request) for request in self._open.values() if concerns(request)]

    def find_failed_requests(self, concerns: Concerns, *, outages: bool = False) -> dict[str, str]:
        """Returns {request description: reason} for the requests that failed or are stuck in a webhook.

        - ``concerns``: selects the requests to report.
        - ``outages``: whether to report failures caused by a store outage.
        """
        found = {}
        if webhooks := self._unanswered():
            why = f"no answer to {', '.join(dict.fromkeys(webhooks))}"
            found = {_describe_request(request): why for request in self._open.values() if concerns(request)}
        for name, (request, message, was_outage) in self._failed.items():
            if concerns(request) and (outages or not was_outage):
                found[name] = message
        return found


def get_object_name(request: ApiRequest) -> str:
    return request.name or getattr(getattr(request.body, "metadata", None), "name", "")


def _describe_request(request: ApiRequest) -> str:
    name = get_object_name(request)
    resource = "/".join(filter(None, (request.resource.plural, request.subresource)))
    return f"{request.verb} {resource} {'/'.join(filter(None, (request.namespace, name)))}".rstrip()
