"""Checks that every cache and index of an idle cluster equals a newly built one."""

from collections.abc import Mapping
from typing import Any, Final

from kube.actors import controller_manager
from kube.actors.node import kubelet
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Namespace, Node, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key
from kube.cluster.components import CONTROLLER_MANAGER_NAME, SCHEDULER_NAME
from tests.scheduler.comparer import actor_differences
from tests.simulation.cluster.cluster import SimulatedCluster

SECONDS: Final = 10.0
"""How long to wait for an answer."""
FOLLOWED: Final[Mapping[str, tuple[type[Any], ...]]] = {
    CONTROLLER_MANAGER_NAME: (
        *(Pod, Node, Namespace, Service, EndpointSlice),
        *(Deployment, ReplicaSet, DaemonSet, Job),
    ),
    SCHEDULER_NAME: (Pod, Node),
}
"""The kinds of each component's informers."""


async def differences(cluster: SimulatedCluster) -> list[str]:
    """One line for each difference. Work that is in progress may cause some, which are gone a moment
    later.
    """
    found = [line async for line in _watch_caches(cluster)]
    for component, kinds in FOLLOWED.items():
        informers = cluster.actor(f"/{component}").informers
        for kind in kinds:
            newest = {meta_namespace_key(each): each for each in (await cluster.reader.list(kind)).items}
            found += _different(f"{component}'s informer of {kind.__name__}", informers.lister(kind), newest)
    manager = cluster.system.lookup(f"/{CONTROLLER_MANAGER_NAME}")
    assert manager is not None
    for controller, lines in (
        await manager.ask(controller_manager.CheckControllerStateRequest(), timeout=SECONDS)
    ).items():
        found += [f"{controller}: {line}" for line in lines]
    found += [f"scheduler: {line}" for line in actor_differences(cluster.actor(f"/{SCHEDULER_NAME}"))]
    pods = (await cluster.reader.list(Pod)).items
    for name, node in cluster.nodes.items():
        assert node.ref is not None
        own = [pod for pod in pods if pod.spec.node_name == name]
        found += [
            f"{name}: {line}" for line in await node.ref.ask(kubelet.CompareState(own), timeout=SECONDS)
        ]
    return found


async def _watch_caches(cluster: SimulatedCluster) -> Any:
    """Compares the API server's watch caches, from which it answers lists, with the store."""
    for resource in build_builtin_resource_table().list_storage_version_resources():
        cached = (await cluster.reader.list(resource, resource_version="0")).items
        stored = (await cluster.reader.list(resource)).items
        if cached != stored:
            yield f"watch cache of {resource.plural}: {len(cached)} objects, stored are {len(stored)}"


def _different(cache: str, lister: Lister[Any], newest: Mapping[str, Any]) -> list[str]:
    held = {meta_namespace_key(each): each for each in lister.list()}
    return [f"{cache}: {name}" for name in {**held, **newest} if held.get(name) != newest.get(name)]
