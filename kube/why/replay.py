"""A scheduler core that is loaded with the objects from one past revision or from the present."""

import random
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.references import pod_pvc_names
from kube.api.helpers.volumes import SELECTED_NODE
from kube.api.types.core_v1 import Node, PersistentVolumeClaim, Pod
from kube.apimachinery.errors import ApiError
from kube.base.concurrency.checkpoints import checkpoint
from kube.client.cache.lister import Lister
from kube.client.cache.store import Indexer
from kube.client.typed import TypedClient
from kube.scheduler.framework.handle import PluginFactory
from kube.scheduler.framework.profile import Profile
from kube.scheduler.scheduler import Scheduler

_NON_TERMINAL_SELECTOR: Final = "status.phase!=Succeeded,status.phase!=Failed"


class SchedulerReplay:
    """Loads a cluster state into a scheduler. After ``load_cluster_state``, ``scheduler`` knows every
    relevant object except ``pod`` itself.
    """

    def __init__(
        self,
        client: TypedClient,
        pod: Pod,
        resource_version: str,
        profiles: Sequence[Profile],
        registry: Mapping[str, PluginFactory],
        *,
        chosen: str = "",
    ) -> None:
        """``resource_version`` selects the cluster state to replay, and "" means the current state."""
        self._client = client
        self._pod = pod
        self._version = resource_version
        self._chosen = chosen
        """The node that the real scheduler picked. See ``_without_selected_node``."""
        self._caches: dict[type[Any], Indexer[Any]] = {}
        """A cache for each kind that a plugin has requested."""
        self._read: set[type[Any]] = set()
        self.complaints: list[str] = []
        """Notes about objects that could not be read, for example for lack of permission."""
        self.scheduler = Scheduler(
            random.Random(0), profiles=profiles, registry=registry, lister=self._get_lister
        )

    def _get_lister(self, kind: type[Any]) -> Lister[Any]:
        """Raises LookupError if the API does not serve the kind."""
        self._client.resource(kind)
        return self._caches.setdefault(kind, Indexer())

    async def load_cluster_state(self) -> None:
        """Loads the nodes, the pods and the other objects that the scheduler plugins need. Raises ApiError if
        the nodes or pods can't be read.
        """
        framework = self.scheduler.cycles[self._pod.spec.scheduler_name].framework
        framework.load_plugins_for_pod(self._pod)
        with suppress(Exception):  # a failing plugin is reported later, in the explanation
            framework.run_pre_enqueue(self._pod)  # makes the plugins request the kinds that they need
        await self._load_requested_kinds()
        for kind in (Node, Pod):
            self._get_lister(kind)
            await self._load_requested_kinds()  # loading pods can make plugins request more kinds

    async def _load_requested_kinds(self) -> None:
        while unread := [kind for kind in self._caches if kind not in self._read]:
            self._read.update(unread)
            for kind in unread:
                try:
                    await self._load_kind_into_cache(kind)
                except ApiError as error:
                    if kind in (Node, Pod):
                        raise
                    self.complaints.append(
                        f"Some objects that plugins need could not be read: {error.message}"
                    )

    async def _load_kind_into_cache(self, kind: type[Any]) -> None:
        listed = await self._client.list(
            kind,
            field_selector=_NON_TERMINAL_SELECTOR if kind is Pod else "",
            resource_version=self._version or None,
            resource_version_match="Exact" if self._version else "",
        )
        scheduler = self.scheduler
        items = listed.items
        if kind is PersistentVolumeClaim and self._chosen:
            items = tuple(map(self._without_selected_node, items))
        for old, new in self._caches[kind].replace(items):
            if kind is Node:
                scheduler.node_changed(old, new, 0.0)
            elif kind is not Pod:
                scheduler.object_changed(old, new, 0.0)
            elif self._occupies_node(new):
                scheduler.pod_changed(old, new, 0.0)
            await checkpoint()

    def _without_selected_node(self, claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
        """Returns the PVC as it was before the scheduler picked a node for this pod."""
        meta = claim.metadata
        is_own = meta.namespace == self._pod.metadata.namespace and meta.name in pod_pvc_names(self._pod)
        if not is_own or meta.annotations.get(SELECTED_NODE) != self._chosen:
            return claim
        # The scheduler sets the selected-node annotation before it binds the pod. So the replayed state may
        # already have the annotation.
        kept = {key: value for key, value in meta.annotations.items() if key != SELECTED_NODE}
        return replace(claim, metadata=replace(meta, annotations=kept))

    def _occupies_node(self, pod: Pod | None) -> bool:
        """Returns whether ``pod`` is bound or nominated to a node. Always false for the pod being
        explained.
        """
        if pod is None or pod.metadata.uid == self._pod.metadata.uid:
            return False
        return bool(pod.spec.node_name or pod.status.nominated_node_name)
