"""Follows every write to the store in the order of revisions, independent of the API server."""

from collections.abc import Callable
from typing import Any, Final
from zlib import crc32

from kube.api.resources import OPTIONAL_VERSIONS, build_builtin_resource_table
from kube.api.types.admissionregistration_v1 import ValidatingAdmissionPolicy
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    ClusterTrustBundle,
    PodCertificateRequest,
)
from kube.api.types.core_v1 import (
    ConfigMap,
    Endpoints,
    Namespace,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
    ReplicationController,
    ResourceQuota,
    Secret,
    Service,
    ServiceAccount,
)
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import ServiceCIDR
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.rbac_v1 import ClusterRole
from kube.api.types.resource_v1 import DeviceTaintRule, ResourceClaim
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.api.types.storage_v1 import VolumeAttachment, VolumeAttributesClass
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from kube.apiserver.storage.codec import Codec
from kube.store.kv import Event, EventType, Store, WatchBatch, WatchStream, prefix_end

KINDS: Final = (
    Pod,
    Node,
    Deployment,
    ReplicaSet,
    Job,
    CronJob,
    HorizontalPodAutoscaler,
    PodDisruptionBudget,
    DaemonSet,
    StatefulSet,
    PersistentVolume,
    PersistentVolumeClaim,
    ConfigMap,
    Namespace,
    Service,
    Endpoints,
    EndpointSlice,
    ReplicationController,
    ResourceQuota,
    ResourceClaim,
    ServiceCIDR,
    ServiceAccount,
    Secret,
    ClusterRole,
    CertificateSigningRequest,
    ClusterTrustBundle,
    PodCertificateRequest,
    ValidatingAdmissionPolicy,
    StorageVersionMigration,
    VolumeAttachment,
    VolumeAttributesClass,
    DeviceTaintRule,
    PodGroup,
)
ROOT: Final = b"/registry/"

Written = Callable[[int, Any, Any], None]
"""Called for each write with its revision, the old object and the new one. Either may be None."""


class Witness:
    """``objects`` has the newest version of each object by key. An error that ``written`` raises is kept in
    ``failure``.

    ``checksum`` covers every byte that was ever written.
    """

    def __init__(self, written: Written) -> None:
        self.objects: dict[bytes, Any] = {}
        self.checksum = 0
        self.failure: Exception | None = None
        self._written = written
        table = build_builtin_resource_table(dict.fromkeys(OPTIONAL_VERSIONS, True))
        self._codecs = {
            resource.prefix().encode(): Codec(resource.objects)
            for resource in table.list_storage_version_resources()
            if resource.type in KINDS
        }
        self._stream: WatchStream | None = None

    async def start(self, store: Store) -> None:
        """Follow the writes from the store's first revision on."""
        self._stream = await store.watch(ROOT, prefix_end(ROOT), 1, sink=self._take)

    def stop(self) -> None:
        if self._stream is not None:
            self._stream.cancel()

    def _take(self, batch: WatchBatch) -> None:
        if batch.error is not None:
            self.failure = self.failure or batch.error
        for event in batch.events:
            self._see(event)

    def _see(self, event: Event) -> None:
        key = event.kv.key
        self.checksum = crc32(event.kv.value, crc32(key, self.checksum))
        codec = next((codec for prefix, codec in self._codecs.items() if key.startswith(prefix)), None)
        if codec is None:
            return
        old = self.objects.pop(key, None)
        new = None
        if event.type is EventType.PUT:
            new = self.objects[key] = codec.decode(event.kv.value)[0]
        try:
            self._written(event.kv.mod_revision, old, new)
        except Exception as error:  # noqa: BLE001  # an error in the sink would only end the watch
            self.failure = self.failure or error
