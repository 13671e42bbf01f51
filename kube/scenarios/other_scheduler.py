"""Waits for an external scheduler process to become active."""

from typing import Final

from kube.api.types.core_v1 import Container, Pod, PodSpec, Toleration
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cluster.cluster import Cluster

_PROBE_POD_NAME: Final = "waits-for-a-scheduler"
_PROBE_POD_NAMESPACE: Final = "kube-system"


async def wait_for_scheduler(cluster: Cluster) -> None:
    """Creates a probe pod and returns once any scheduler has bound it."""
    spec = PodSpec(
        containers=(Container(name="pause", image="pause"),), tolerations=(Toleration(operator="Exists"),)
    )
    client = cluster.client
    await client.create(
        Pod(metadata=ObjectMeta(name=_PROBE_POD_NAME, namespace=_PROBE_POD_NAMESPACE), spec=spec)
    )
    await client.wait_for(
        Pod,
        _PROBE_POD_NAME,
        lambda pod: pod.spec.node_name != "",
        namespace=_PROBE_POD_NAMESPACE,
        timeout=None,
    )
    await client.delete(Pod, _PROBE_POD_NAME, namespace=_PROBE_POD_NAMESPACE, grace_period_seconds=0)
    await client.wait_for_deletion(Pod, _PROBE_POD_NAME, namespace=_PROBE_POD_NAMESPACE, timeout=None)
