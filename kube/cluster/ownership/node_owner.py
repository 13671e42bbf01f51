"""Gives the node of ``kube join`` or ``kube kubelet`` one owner. These can't reach the store, so an annotation of
the Node names their process.
"""

import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from socket import gethostname
from typing import Final

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.errors import UnrecoverableError
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError, ConflictError, NotFoundError
from kube.base.clock import Clock
from kube.base.logging import USER, get_logger
from kube.base.process.pids import has_process_exited, unique_process_id
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
from kube.cluster.ownership import stale_status
from kube.kubelet.node.status import LEASE_NAMESPACE

OWNER: Final = "kube-actors.dev/owner"
"""Its value is ``PROCESS@HOST:DIRECTORY``."""
SILENCE_SECONDS: Final = 25
"""An owner that can't be checked otherwise counts as ended when it has missed two heartbeats."""
_RELEASE_TIMEOUT_SECONDS: Final = 2.0


def describe_owner(directory: Path | None) -> str:
    """The caller must hold the lock of ``directory``."""
    return f"{unique_process_id() or os.getpid()}@{gethostname()}:{directory.resolve() if directory else ''}"


async def take_over(client: TypedClient, node: Node, clock: Clock, directory: Path | None = None) -> None:
    """Removes the Node's previous owner. Raises ConfigurationError if that still runs, or ApiError."""
    name = node.metadata.name
    process, _, place = node.metadata.annotations.get(OWNER, "").partition("@")
    has_same_directory = directory is not None and place == describe_owner(directory).partition("@")[2]
    has_ended = has_same_directory or has_process_exited(process)
    if has_ended is None:
        has_kubelet = is_node_ready(node) and node.status.node_info.kubelet_version
        has_ended = not (has_kubelet and await _wait_for_heartbeat(client, name, clock))
    if not has_ended:
        where = f" ({place.removesuffix(':')})" if place else ""
        raise ConfigurationError(
            f"the node {name} runs in another process{where}: stop that one first, or choose another name"
        )
    if process:
        await _remove_owner(client, name)


async def _wait_for_heartbeat(client: TypedClient, name: str, clock: Clock) -> bool:
    get_logger(USER).warning(
        f"the node {name} is Ready, so this process waits up to {SILENCE_SECONDS} s to see if another one runs it"
    )
    first = await _read_lease_version(client, name)
    for _ in range(SILENCE_SECONDS):
        await clock.sleep(1.0)
        if await _read_lease_version(client, name) not in (first, ""):
            return True
    return False


async def _read_lease_version(client: TypedClient, name: str) -> str:
    try:
        return (await client.get(Lease, name, namespace=LEASE_NAMESPACE)).metadata.resource_version
    except NotFoundError:
        return ""


async def _remove_owner(client: TypedClient, name: str) -> None:
    await client.patch(Node, name, {"metadata": {"annotations": {OWNER: ""}}})


async def report_lost_containers(client: TypedClient, name: str, now: float) -> None:
    """Raises ApiError."""
    for pod in await client.list(Pod, field_selector=f"spec.nodeName={name}"):
        if (lost := stale_status.mark_containers_lost(pod, now)) != pod:
            with suppress(ConflictError, NotFoundError):
                await client.update_status(lost)


async def release(client: TypedClient, name: str, owner: str, clock: Clock) -> None:
    """Reports that the node has stopped. If this fails, the node lifecycle controller notices it later."""
    with suppress(ApiError, TimeoutError):
        async with asyncio.timeout(_RELEASE_TIMEOUT_SECONDS):
            if (await client.get(Node, name)).metadata.annotations.get(OWNER) == owner:
                await report_lost_containers(client, name, clock.now())
                await _remove_owner(client, name)
                await client.update_status(
                    stale_status.mark_kubelet_gone(await client.get(Node, name), clock.now())
                )


class OwnerWatcher(Actor[ObjectChanged]):
    """Fails if another process takes the node, because this one was silent or both started at the same time."""

    def __init__(self, client: TypedClient, name: str, owner: str) -> None:
        self._client = client
        self._name = name
        self._owner = owner

    def on_start(self) -> None:
        start_informer_for_actor(self, self._client, Node, field_selector=f"metadata.name={self._name}")

    async def receive(self, message: ObjectChanged) -> None:
        if message.new is None or not self._is_taken(message.new):
            return
        # The informer's first list may be older than the registration.
        with suppress(ApiError):
            if self._is_taken(await self._client.get(Node, self._name)):
                raise UnrecoverableError(
                    f"another process has taken over the node {self._name}: give each one its own --node-name"
                )

    def _is_taken(self, node: Node) -> bool:
        return node.metadata.annotations.get(OWNER, self._owner) != self._owner


class TakeoverWatcher(Actor[ObjectChanged]):
    """Stops a node of a control plane when ``kube join`` or ``kube kubelet`` takes it."""

    def __init__(
        self, client: TypedClient, is_running: Callable[[str], bool], stop: Callable[[str], Awaitable[None]]
    ) -> None:
        self._client = client
        self._is_running = is_running
        self._stop_node = stop
        self._is_synced = False

    def on_start(self) -> None:
        start_informer_for_actor(self, self._client, Node)

    async def receive(self, message: ObjectChanged) -> None:
        self._is_synced |= message.old is None and message.new is None
        owner = _get_owner(message.new)
        # Only a change counts, because a Node from a snapshot may name its original's owner.
        if not self._is_synced or owner in ("", _get_owner(message.old)):
            return
        name = message.new.metadata.name
        with suppress(ApiError):  # add_node may have taken the node back since this event
            owner = _get_owner(await self._client.get(Node, name))
        if owner and self._is_running(name):
            get_logger(USER).error(
                f"the node {name} stops here, because another process took it over: give each node its own name",
                owner=owner,
            )
            await self._stop_node(name)


def _get_owner(node: Node | None) -> str:
    return "" if node is None else node.metadata.annotations.get(OWNER, "")
