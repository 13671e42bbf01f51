"""Sums the replicas of the controllers that own a set of pods. Modelled on getExpectedScale in
pkg/controller/disruption.
"""

from collections.abc import Iterable
from typing import Any, Final

from kube.api.types.apps_v1 import Deployment, ReplicaSet, StatefulSet
from kube.api.types.core_v1 import Pod, ReplicationController
from kube.apimachinery.errors import ignoring_errors, is_not_found
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.meta.v1 import OwnerReference
from kube.client.cache.lister import Lister
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import Listers

OWNERS: Final[dict[tuple[str, str], type[Any]]] = {
    ("", "ReplicationController"): ReplicationController,
    ("apps", "Deployment"): Deployment,
    ("apps", "ReplicaSet"): ReplicaSet,
    ("apps", "StatefulSet"): StatefulSet,
}


class UnknownScaleError(Exception):
    """Raised when the number of pods that a PodDisruptionBudget expects cannot be determined."""


class ExpectedScaleFinder:
    def __init__(self, listers: Listers, client: TypedClient) -> None:
        self._client = client
        self._owners: dict[type[Any], Lister[Any]] = {kind: listers.lister(kind) for kind in OWNERS.values()}

    async def get_expected_scale(self, pods: Iterable[Pod]) -> tuple[int, bool]:
        """Returns the total replicas of the pods' controllers, and whether any pod is unmanaged. Raises
        ApiError or NoScaleError.
        """
        scales: dict[str, int] = {}
        seen: set[str] = set()
        unmanaged = False
        for pod in pods:
            owner = controller_of(pod.metadata)
            if owner is None:
                unmanaged = True
            elif owner.uid not in seen:
                seen.add(owner.uid)
                found = await self._get_owner_scale(owner, pod.metadata.namespace)
                if found is None:
                    raise UnknownScaleError(f'found no controllers for pod "{pod.metadata.name}"')
                scales.update([found])
        return sum(scales.values()), unmanaged

    async def _get_owner_scale(self, reference: OwnerReference, namespace: str) -> tuple[str, int] | None:
        """Returns an owner's UID and replica count. For a ReplicaSet that belongs to a Deployment, the
        Deployment is used.
        """
        group = reference.api_version.rpartition("/")[0]
        kind = OWNERS.get((group, reference.kind))
        if kind is None:
            return await self._get_scale_subresource(reference, namespace)
        owner = self._owners[kind].get(namespace, reference.name)
        if owner is None or owner.metadata.uid != reference.uid:
            return None
        above = controller_of(owner.metadata)
        if kind is ReplicaSet and above is not None and above.kind == "Deployment":
            return await self._get_owner_scale(above, namespace)
        return reference.uid, owner.spec.replicas or 0

    async def _get_scale_subresource(
        self, reference: OwnerReference, namespace: str
    ) -> tuple[str, int] | None:
        """Reads the owner's ``scale`` subresource, which also works for custom resources."""
        resource = self._client.resources.by_api_version(reference.api_version, reference.kind)
        if resource is None:
            raise UnknownScaleError(
                f'no matches for kind "{reference.kind}" in version "{reference.api_version}"'
            )
        if resource.subresource("scale") is None:
            name = f"{resource.plural}.{resource.group}" if resource.group else resource.plural
            raise UnknownScaleError(f"{name} does not implement the scale subresource")
        with ignoring_errors(is_not_found):
            scale = await self._client.get_subresource(resource, reference.name, "scale", namespace=namespace)
            if scale.metadata.uid == reference.uid:
                return reference.uid, scale.spec.replicas
        return None
