"""Watches a single API object. The watch needs no task, because the server delivers events through callbacks.

The API server indexes these watches by object name, so thousands of them do not slow down writes to other
objects.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.apimachinery.watch import DELETED, AnyWatchEvent
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.client.interface import ApiRequest, RequestOptions, WatchHandle
from kube.client.keys import HasMetadata
from kube.client.typed import TypedClient
from kube.kubelet.host import Host

RETRY_BACKOFF: Final = Backoff(0.8, 30.0, factor=2.0, jitter=1.0)
"""The same back-off as client-go's reflector."""


class ObjectWatch[T: HasMetadata]:
    """Watches a single object. The ``seen`` callback receives the current version, then each new version, and
    None when the object is deleted.

    The watch is restarted whenever it closes. After a restart, the current version may be reported again. A
    deletion that happens while the watch is closed is not reported.
    """

    def __init__(
        self,
        client: TypedClient,
        kind: type[T],
        name: str,
        seen: Callable[[T | None], None],
        *,
        host: Host,
        chance: SeededRandom,
        namespace: str = "",
    ) -> None:
        self._client = client
        self._request = (client.resource(kind), namespace, f"metadata.name={name}")
        self._host = host
        self._rng = chance
        self._on_event = seen
        self._attempts = 0
        self._handle: WatchHandle | None = None
        self._stopped = False

    def start(self) -> None:
        if not self._stopped:
            self._host.start(self._open_watch(), "watch object")

    def stop(self) -> None:
        """Stops the watch. Its callback is never called afterwards. Idempotent."""
        self._stopped = True
        if self._handle is not None:
            self._handle.cancel()

    async def _open_watch(self) -> None:
        resource, namespace, selector = self._request
        options = RequestOptions(field_selector=selector)
        request = ApiRequest(verb="watch", resource=resource, namespace=namespace, options=options)
        try:
            handle = self._handle = await self._client.transport.watch(request, self)
        except ApiError as error:
            self.closed(error)
        else:
            if self._stopped:  # stopped while the request was in flight
                handle.cancel()

    # ``WatchSink`` methods, called by the transport

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        self._attempts = 0
        for event in events:
            if self._stopped:
                break
            self._on_event(None if event.type == DELETED else event.object)
        return not self._stopped

    def closed(self, error: ApiError | None) -> None:  # noqa: ARG002  # the watch restarts after any error
        if self._stopped or self._host.is_stopping:
            return
        delay = RETRY_BACKOFF.delay(self._attempts, self._rng)
        self._attempts += 1
        self._host.call_later(delay, self.start)
