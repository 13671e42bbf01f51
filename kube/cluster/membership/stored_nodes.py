"""Records what ``add_node`` and ``kill_node`` have done, for the next start on the same store.

The records are not API objects, because a kubelet's configuration gives access to the host's files.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.apimachinery import serializer
from kube.base.logging import USER, get_logger
from kube.cluster.config import default_node_config
from kube.cluster.membership.registration import Registration
from kube.cluster.ownership.control_planes import NODE_KEY_PREFIX
from kube.kubelet.config import KubeletConfig
from kube.store.errors import NoSpaceError
from kube.store.kv import Store, prefix_end

_ADDED_PREFIX: Final = b"/kube-actors/added-nodes/"
_EVICTED_PREFIX: Final = b"/kube-actors/evicted-nodes/"


class _AddedNode(msgspec.Struct, frozen=True):
    control_plane: str
    config: KubeletConfig


class StoredNodes:
    def __init__(self, store: Store, registration: Registration) -> None:
        self._store = store
        self._registration = registration
        self._additions_until_pruning = 0

    async def record_added(self, config: KubeletConfig) -> None:
        # Amounts may be numbers, but are decoded as strings.
        capacity = {name: str(amount) for name, amount in config.capacity.items()}
        reserved = {name: str(amount) for name, amount in config.reserved.items()}
        record = _AddedNode(
            self._registration.identity, replace(config, capacity=capacity, reserved=reserved)
        )
        await self._store.put(_ADDED_PREFIX + config.node_name.encode(), serializer.encode(record))
        self._additions_until_pruning -= 1
        if self._additions_until_pruning < 0:
            await self._forget_deleted_nodes()

    async def _forget_deleted_nodes(self) -> None:
        """With many nodes this runs seldom, so that the cost for each addition stays constant."""
        store, kept = self._store, 0
        for prefix in (_ADDED_PREFIX, _EVICTED_PREFIX):
            for found in (await store.range(prefix, prefix_end(prefix))).kvs:
                if (await store.range(NODE_KEY_PREFIX + found.key.removeprefix(prefix))).kvs:
                    kept += 1
                else:
                    await store.optimistic_delete(found.key, found.mod_revision)
        self._additions_until_pruning = kept // 2

    async def load_added(self) -> list[KubeletConfig]:
        """Returns the nodes that earlier runs of this control plane added. Forgets those that are now configured,
        or whose Node was deleted.
        """
        store, me = self._store, self._registration
        configured = {each.node_name for each in me.configs}
        added = []
        for found in (await store.range(_ADDED_PREFIX, prefix_end(_ADDED_PREFIX))).kvs:
            name = found.key.removeprefix(_ADDED_PREFIX)
            if name.decode() in configured or not (await store.range(NODE_KEY_PREFIX + name)).kvs:
                await store.delete_range(found.key)
                continue
            try:
                record = serializer.decode(_AddedNode, found.value)
            except serializer.DecodeError as error:
                get_logger(USER).warning(
                    f"the node {name.decode()} can't be restored: add it again", error=str(error)
                )
                continue
            if me.owns_store or record.control_plane in me.predecessors or name.decode() in me.node_names:
                added.append(record.config)
        added = _resolve_address_conflicts(added, me.configs)
        with suppress(NoSpaceError):  # a few predecessors are remembered, so the next start can do this
            for config in added:
                await self.record_added(config)
        return added

    async def record_eviction(self, name: str, *, is_evicted: bool) -> None:
        """Tells the out-of-service taint of ``kill_node`` from an administrator's."""
        key = _EVICTED_PREFIX + name.encode()
        await (self._store.put(key, b"") if is_evicted else self._store.delete_range(key))

    async def list_evicted(self) -> list[str]:
        found = await self._store.range(_EVICTED_PREFIX, prefix_end(_EVICTED_PREFIX))
        return [each.key.removeprefix(_EVICTED_PREFIX).decode() for each in found.kvs]


def _resolve_address_conflicts(
    added: Sequence[KubeletConfig], configured: Sequence[KubeletConfig]
) -> list[KubeletConfig]:
    """A cluster that now has more nodes gives them the addresses that ``add_node`` had chosen."""
    reserved = {each.node_ip for each in configured} - {"127.0.0.1"}
    taken = reserved | {each.node_ip for each in added}
    free = (each.node_ip for each in map(default_node_config, count()) if each.node_ip not in taken)
    return [replace(each, node_ip=next(free)) if each.node_ip in reserved else each for each in added]
