"""Finds the copy that a pod belongs to, by following its owners."""

from array import array
from collections import deque
from collections.abc import Callable
from functools import partial

import msgspec

from kube.bench.http.streams import CallPool, TimedCall
from kube.bench.running.pods import ObservedPodMetadata, Owned, Owner
from kube.bench.running.preparation import Preparation

MOST_OWNERS = 8
"""The longest chain that is followed. Owner references can form a cycle."""
Callback = Callable[[str], None]


class OwnerResolver:
    """An operator's pods lack the run's labels. Their owners are read without blocking the load generator."""

    def __init__(self, pool: CallPool, prepared: Preparation) -> None:
        self.pool = pool
        self.copies: dict[str, str] = {}
        """The number of the copy by an object's UID, or an empty string if it belongs to none."""
        self._prepared = prepared
        self._queue: deque[TimedCall] = deque()

    def resolve(self, metadata: ObservedPodMetadata, on_found: Callback, depth: int = 0) -> None:
        """Calls ``on_found``, now or later, with the copy's number or an empty string."""
        run_id = self._prepared.target.run_id
        owner = max(metadata.owner_references, key=lambda each: each.controller, default=None)
        if metadata.labels.run == run_id:
            on_found(metadata.labels.copy)
        elif metadata.namespace.startswith(f"{run_id}-"):
            on_found(metadata.namespace.removeprefix(f"{run_id}-").partition("-")[0])
        elif owner is None or depth == MOST_OWNERS:
            on_found("")
        elif owner.uid in self.copies:
            on_found(self.copies[owner.uid])
        elif resource := self._prepared.discovery.list_kinds(owner.api_version).get(owner.kind):
            path = f"{resource.build_path(metadata.namespace)}/{owner.name}"
            request = self._prepared.target.endpoint.request("GET", path)
            on_response = partial(self._handle_owner, owner, on_found, depth)
            self._queue.append(TimedCall(request, 0, array("d"), on_response, allowed=(403, 404)))
            self._send_queued()
        else:
            on_found("")

    def _handle_owner(self, owner: Owner, on_found: Callback, depth: int, body: bytes, _now: float) -> None:
        def remember(copy: str) -> None:
            self.copies[owner.uid] = copy
            on_found(copy)

        self.resolve(msgspec.json.decode(body, type=Owned, strict=False).metadata, remember, depth + 1)
        self._send_queued()

    def _send_queued(self) -> None:
        while self._queue and self.pool.free:
            self.pool.send(self._queue.popleft())
