"""Shows the control plane's components as mirror pods in kube-system, as kubeadm does. No container runs for them."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import (
    CONFIG_SOURCE_ANNOTATION,
    IN_PROCESS_SOURCE,
    MIRROR_POD_ANNOTATION,
    is_pod_ready,
)
from kube.api.types import core_v1 as v1
from kube.apimachinery.errors import ApiError, NotFoundError
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.time import Time
from kube.base.concurrency.tasks import TaskOwner
from kube.cli.kind.nodes import CONTROL_PLANE
from kube.client.typed import TypedClient
from kube.cluster.cluster import Cluster

_COMPONENTS: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_CONDITIONS: Final = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
_NAMESPACE: Final = "kube-system"
_REPAIR_SECONDS: Final = 5.0


@asynccontextmanager
async def keep_component_pods(cluster: Cluster) -> AsyncIterator[None]:
    """Creates the pods, and restores deleted ones until the block ends, as a kubelet does."""

    async def keep_repairing() -> None:
        clock = cluster.system.clock
        while True:
            await clock.sleep(_REPAIR_SECONDS)
            await _repair_pods(cluster)

    await _repair_pods(cluster)
    async with TaskOwner("component pods") as tasks:
        tasks.start(keep_repairing(), name="repair")
        yield


async def _repair_pods(cluster: Cluster) -> None:
    configs = [node.config for node in cluster.nodes.values() if CONTROL_PLANE in node.config.labels]
    for config in configs:
        with suppress(ApiError):  # a policy or a fault may refuse the request, so the next round tries again
            node = await cluster.reader.get(v1.Node, config.node_name)
            for pod in _build_pods(node):
                await _ensure_running(cluster.reader, pod, config.node_ip)


def _build_pods(node: v1.Node) -> Iterator[v1.Pod]:
    name = node.metadata.name
    owner = OwnerReference(api_version="v1", kind="Node", name=name, uid=node.metadata.uid, controller=True)
    for component in _COMPONENTS:
        metadata = ObjectMeta(
            name=f"{component}-{name}",
            namespace=_NAMESPACE,
            labels={"component": component, "tier": "control-plane"},
            annotations={MIRROR_POD_ANNOTATION: component, CONFIG_SOURCE_ANNOTATION: IN_PROCESS_SOURCE},
            owner_references=(owner,),
        )
        image = f"kube-actors/{component}:{node.status.node_info.kubelet_version}"
        spec = v1.PodSpec(
            node_name=name,
            host_network=True,
            priority_class_name="system-node-critical",
            tolerations=(v1.Toleration(operator="Exists", effect="NoExecute"),),
            containers=(v1.Container(name=component, image=image),),
        )
        yield v1.Pod(metadata=metadata, spec=spec)


async def _ensure_running(client: TypedClient, wanted: v1.Pod, ip: str) -> None:
    try:
        pod = await client.get(v1.Pod, wanted.metadata.name, namespace=_NAMESPACE)
    except NotFoundError:
        pod = await client.create(wanted)
    if not is_pod_ready(pod):
        await client.update_status(
            replace(pod, status=_build_status(pod, ip, pod.metadata.creation_timestamp))
        )


def _build_status(pod: v1.Pod, ip: str, since: Time | None) -> v1.PodStatus:
    (container,) = pod.spec.containers
    state = v1.ContainerState(running=v1.ContainerStateRunning(started_at=since))
    return replace(
        pod.status,
        phase="Running",
        conditions=tuple(
            v1.PodCondition(type=each, status="True", last_transition_time=since) for each in _CONDITIONS
        ),
        host_ip=ip,
        host_ips=(v1.HostIP(ip=ip),),
        pod_ip=ip,
        pod_ips=(v1.PodIP(ip=ip),),
        start_time=since,
        container_statuses=(
            v1.ContainerStatus(
                name=container.name, image=container.image, state=state, ready=True, started=True
            ),
        ),
    )
