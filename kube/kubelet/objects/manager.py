"""The ConfigMaps, Secrets and claims that the pods of a node refer to.

Upstream's configmap and secret managers watch each object for as long as a pod refers to it. Here an object
is read when a container starts, and watched only while it is missing or lacks a key. So most objects cost one
read and no memory.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery import errors
from kube.apimachinery.errors import ignoring
from kube.base.cache import LruCache
from kube.base.chance import Chance
from kube.base.clock import Clock
from kube.client.typed import TypedClient
from kube.kubelet.host import Host
from kube.kubelet.objects.references import ROOT_CA, Referable, Reference
from kube.kubelet.objects.watch import ObjectWatch

ROOT_CA_SECONDS: Final = 60.0
"""After a successful read, the CA's ConfigMap is assumed to exist for so long. Nearly every pod mounts it."""
MAX_NAMESPACES: Final = 4096

Key = tuple[type, str, str]
"""Kind, namespace, name."""


class ObjectReader:
    """Reads the objects that pods refer to. The readers of several kubelets may share ``root_cas``, the times until
    which ROOT_CA needs no other read, by namespace.
    """

    def __init__(
        self, client: TypedClient, clock: Clock, root_cas: LruCache[str, float] | None = None
    ) -> None:
        self._client = client
        self.clock = clock
        self._root_cas: LruCache[str, float] = LruCache(MAX_NAMESPACES) if root_cas is None else root_cas

    def has_root_ca(self, namespace: str) -> bool:
        """Whether ROOT_CA has recently been read in this namespace."""
        until = self._root_cas.get(namespace)
        return until is not None and self.clock.monotonic() < until

    async def get(self, reference: Reference, namespace: str) -> Referable | None:
        """The current object, or None if it does not exist. Raises ApiError."""
        if not reference.name:
            return None
        with ignoring(errors.is_not_found):
            found: Referable = await self._client.get(reference.kind, reference.name, namespace=namespace)
            if reference.name == ROOT_CA and reference.kind is ConfigMap:
                self._root_cas[namespace] = self.clock.monotonic() + ROOT_CA_SECONDS
            return found
        return None


class _Wait(NamedTuple):
    """The uids of the pods that wait for a change of one object, and the version that they have seen ("" if
    it was missing). The value of a uid says whether a deletion counts as a change.
    """

    seen: str
    watch: ObjectWatch[Any]
    pods: dict[str, bool]


class ObjectManager:
    """Watches for one kubelet the objects that its pods lack. Calls ``changed`` with a pod's uid when such an
    object changes.
    """

    def __init__(
        self,
        client: TypedClient,
        reader: ObjectReader,
        host: Host,
        chance: Chance,
        changed: Callable[[str], None],
    ) -> None:
        self.reader = reader
        self._client = client
        self._host = host
        self._chance = chance
        self._on_change = changed
        self._waits: dict[Key, _Wait] = {}

    def wait(
        self,
        reference: Reference,
        namespace: str,
        seen: Referable | None,
        uid: str,
        *,
        deletion: bool = False,
    ) -> None:
        """Call ``changed`` for this pod, once, when the object differs from the version that was seen, and with
        ``deletion`` also when it is deleted.
        """
        if not reference.name:  # no such object can ever exist
            return
        key = reference.kind, namespace, reference.name
        wait = self._waits.get(key)
        if wait is None:
            watch = ObjectWatch(
                self._client,
                reference.kind,
                reference.name,
                lambda found: self._changed(key, found),
                host=self._host,
                chance=self._chance,
                namespace=namespace,
            )
            wait = self._waits[key] = _Wait("" if seen is None else seen.metadata.resource_version, watch, {})
            watch.start()
        wait.pods[uid] = deletion or wait.pods.get(uid, False)

    def _changed(self, key: Key, found: Referable | None) -> None:
        wait = self._waits.get(key)
        if wait is None:
            return
        if any(wait.pods.values()) if found is None else found.metadata.resource_version != wait.seen:
            self._end(key)
            for uid in wait.pods:
                self._on_change(uid)

    def forget(self, uid: str) -> None:
        """End all waits of a pod."""
        for key, wait in tuple(self._waits.items()):
            if uid in wait.pods:
                del wait.pods[uid]
                if not wait.pods:
                    self._end(key)

    def close(self) -> None:
        for key in tuple(self._waits):
            self._end(key)

    def _end(self, key: Key) -> None:
        self._waits.pop(key).watch.stop()
