"""Creates the PVCs for pods with generic ephemeral volumes. Each PVC is garbage collected with its pod.
Modelled on pkg/controller/volume/ephemeral.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from kube.api.helpers.pods import has_ephemeral_volume
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod, Volume
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import is_controlled_by, owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.events import WARNING
from kube.client.keys import meta_namespace_key
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.volume.pods import BY_CLAIM, INDEX


class EphemeralPVCError(NotYetError):
    """A pod's ephemeral PVC can't be created, because the server rejected it or its name is taken."""


def _queue_keys_for_pod_change(old: Pod | None, new: Pod | None) -> Iterable[str]:
    if old is not None or new is None or not has_ephemeral_volume(new):
        return ()
    return own_key(old, new)


class EphemeralVolumeController:
    """Creates ephemeral PVCs. Work queue keys are the pod's ``namespace/name``."""

    name = "ephemeral-volume"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._pods = environment.listers.lister(Pod)
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._meter = ControllerMetrics(environment.metrics, "ephemeral_volume_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Pod, _queue_keys_for_pod_change, INDEX),
            Watch(PersistentVolumeClaim, self._queue_keys_for_pvc_change),
        )

    def _queue_keys_for_pvc_change(
        self, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        """Enqueues the pods that use a deleted PVC."""
        if old is None or new is not None:
            return ()
        return map(meta_namespace_key, self._pods.by_index(BY_CLAIM, meta_namespace_key(old)))

    async def reconcile(self, key: str) -> Result:
        pod = self._pods.get_by_key(key)
        if pod is None or pod.metadata.deletion_timestamp is not None:
            return Result()
        for volume in pod.spec.volumes:
            if volume.ephemeral is not None:
                try:
                    await self._ensure_pvc(pod, volume)
                except EphemeralPVCError as error:
                    message = f"ephemeral volume {volume.name}: {error}"
                    self._recorder.event(pod, WARNING, "FailedBinding", message)
                    raise
        return Result()

    async def _ensure_pvc(self, pod: Pod, volume: Volume) -> None:
        """Creates the volume's PVC unless it exists. Raises ``EphemeralPVCError``."""
        namespace, name = pod.metadata.namespace, f"{pod.metadata.name}-{volume.name}"
        held = self._claims.get(namespace, name)
        if held is not None:
            if not is_controlled_by(held, pod):
                ours = f"pod {namespace}/{pod.metadata.name} (pod is not owner)"
                raise EphemeralPVCError(f"PVC {namespace}/{name} was not created for {ours}")
            return
        assert volume.ephemeral is not None
        template = volume.ephemeral.volume_claim_template
        if template is None:
            raise EphemeralPVCError("volumeClaimTemplate is missing")
        metadata = ObjectMeta(
            name=name,
            namespace=namespace,
            labels=template.metadata.labels,
            annotations=template.metadata.annotations,
            owner_references=(owner_reference(pod),),
        )
        self._meter.inc("create_total")
        try:
            await self._client.create(PersistentVolumeClaim(metadata=metadata, spec=template.spec))
        except ApiError as error:
            self._meter.inc("create_failures_total")
            raise EphemeralPVCError(f"create PVC {name}: {error}") from error
