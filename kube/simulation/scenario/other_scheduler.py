"""Waits for an external scheduler process to become active."""

from typing import Final

from kube.actors.cluster.cluster import Cluster
from kube.api.types.core_v1 import Container, Pod, PodSpec, Toleration
from kube.apimachinery.meta.v1 import ObjectMeta

_NAME: Final = "waits-for-a-scheduler"
_NAMESPACE: Final = "kube-system"


async def wait_for_scheduler(cluster: Cluster) -> None:
    """Creates a probe pod and returns once any scheduler has bound it."""
    spec = PodSpec(
        containers=(Container(name="pause", image="pause"),), tolerations=(Toleration(operator="Exists"),)
    )
    client = cluster.client
    await client.create(Pod(metadata=ObjectMeta(name=_NAME, namespace=_NAMESPACE), spec=spec))
    await client.wait_for(
        Pod, _NAME, lambda pod: pod.spec.node_name != "", namespace=_NAMESPACE, timeout=None
    )
    await client.delete(Pod, _NAME, namespace=_NAMESPACE, grace_period_seconds=0)
    await client.wait_for_deletion(Pod, _NAME, namespace=_NAMESPACE, timeout=None)
