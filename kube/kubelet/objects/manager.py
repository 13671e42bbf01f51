"""Reads and watches the ConfigMaps, Secrets and PVCs that a node's pods refer to.

This kubelet reads an object when a container starts. It watches the object only if the object is missing or
lacks a required key. This saves memory compared to upstream, which watches every object that a pod refers to.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery import errors
from kube.apimachinery.errors import ignoring_errors
from kube.base.cache import LruCache
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.client.typed import TypedClient
from kube.kubelet.host import Host
from kube.kubelet.objects.references import ROOT_CA, Referable, RequiredObjectReference
from kube.kubelet.objects.watch import ObjectWatch

ROOT_CA_CACHE_SECONDS: Final = 60.0
"""How long the root CA ConfigMap is assumed to exist after a successful read. Nearly every pod mounts it."""
MAX_NAMESPACES: Final = 4096

Key = tuple[type, str, str, str]
"""An object's (kind, namespace, name, resource version). The version is "" if the object was missing."""


class ReferencedObjectReader:
    """Reads the objects that pods refer to.

    ``root_cas`` maps a namespace to the time until which its ``kube-root-ca.crt`` ConfigMap is assumed to
    exist. Several kubelets may share this cache.
    """

    def __init__(
        self, client: TypedClient, clock: Clock, root_cas: LruCache[str, float] | None = None
    ) -> None:
        self._client = client
        self.clock = clock
        self._root_cas: LruCache[str, float] = LruCache(MAX_NAMESPACES) if root_cas is None else root_cas

    def has_root_ca(self, namespace: str) -> bool:
        """Returns whether the ``kube-root-ca.crt`` ConfigMap has recently been read in this namespace."""
        until = self._root_cas.get(namespace)
        return until is not None and self.clock.monotonic() < until

    async def get(self, reference: RequiredObjectReference, namespace: str) -> Referable | None:
        """The current object, or None if it does not exist. Raises ApiError."""
        if not reference.name:
            return None
        with ignoring_errors(errors.is_not_found):
            found: Referable = await self._client.get(reference.kind, reference.name, namespace=namespace)
            if reference.name == ROOT_CA and reference.kind is ConfigMap:
                self._root_cas[namespace] = self.clock.monotonic() + ROOT_CA_CACHE_SECONDS
            return found
        return None


class _PodsWaitingForObject(NamedTuple):
    """The pods that are waiting for one object to change."""

    watch: ObjectWatch[Any]
    pods: dict[str, bool]
    """Maps each pod's UID to True if deleting the object also notifies the pod."""


class PodDependencyWatcher:
    """Watches the objects that a kubelet's pods are waiting for. Calls ``changed`` with a pod's UID when such
    an object changes.
    """

    def __init__(
        self,
        client: TypedClient,
        reader: ReferencedObjectReader,
        host: Host,
        rng: SeededRandom,
        changed: Callable[[str], None],
    ) -> None:
        self.reader = reader
        self._client = client
        self._host = host
        self._rng = rng
        self.notify_pod = changed
        self._waits: dict[Key, _PodsWaitingForObject] = {}

    def notify_pod_on_object_change(
        self,
        reference: RequiredObjectReference,
        namespace: str,
        seen: Referable | None,
        uid: str,
        *,
        deletion: bool = False,
    ) -> None:
        """Arranges one call to ``changed(uid)`` for when the object differs from ``seen``.

        With ``deletion=True``, deleting the object also counts as a change.
        """
        if not reference.name:  # an object with an empty name can never exist
            return
        # Pods that have read different versions need separate watches, or the older one would miss a change.
        key = (
            reference.kind,
            namespace,
            reference.name,
            "" if seen is None else seen.metadata.resource_version,
        )
        wait = self._waits.get(key)
        if wait is None:
            watch = ObjectWatch(
                self._client,
                reference.kind,
                reference.name,
                lambda found: self._on_object_event(key, found),
                host=self._host,
                chance=self._rng,
                namespace=namespace,
            )
            wait = self._waits[key] = _PodsWaitingForObject(watch, {})
            watch.start()
        wait.pods[uid] = deletion or wait.pods.get(uid, False)

    def _on_object_event(self, key: Key, found: Referable | None) -> None:
        wait = self._waits.get(key)
        if wait is None:
            return
        if any(wait.pods.values()) if found is None else found.metadata.resource_version != key[-1]:
            self._stop_watch(key)
            for uid in wait.pods:
                self.notify_pod(uid)

    def forget_pod(self, uid: str) -> None:
        """Stops the watches that were started for the pod with this UID."""
        for key, wait in tuple(self._waits.items()):
            if uid in wait.pods:
                del wait.pods[uid]
                if not wait.pods:
                    self._stop_watch(key)

    def close(self) -> None:
        for key in tuple(self._waits):
            self._stop_watch(key)

    def _stop_watch(self, key: Key) -> None:
        self._waits.pop(key).watch.stop()
