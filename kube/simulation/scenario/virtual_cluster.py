"""The cluster of a run in virtual time. It leaves out work that nothing in the scenario can notice."""

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import asdict, replace

from kube.actors.cluster.cluster import Cluster
from kube.actors.cluster.config import node_config
from kube.api.types.authentication_v1 import UserInfo
from kube.client.event_broadcaster import UnwantedError
from kube.client.interface import Request, Transport, WatchHandle, WatchSink
from kube.kubelet.config import KubeletConfig, SteadyNodeConfig
from kube.kubelet.node.status import LEASE_NAMESPACE
from kube.simulation.scenario.files import LoadedScenario

_WORKLOAD_GROUPS: Final = frozenset(
    (
        *("", "apps", "autoscaling", "batch", "policy", "networking.k8s.io", "rbac.authorization.k8s.io"),
        *("resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io"),
    )
)
"""API groups whose objects can't read or refuse a heartbeat, as an admission policy could."""

_FOREVER: Final = 10**9

CONTROLLERS: Final = ("*", "-endpoint", "-endpointslice", "-endpointslicemirroring")
"""Nothing connects to the Services. Each pod that starts or ends would have their controllers go through all pods of its
Service.
"""


class VirtualCluster(Cluster):
    """Its components write no Events, because no program can connect and read them. Their watches don't time
    out, so they need no bookmarks.
    """

    def component_transport(self, component: str, user: UserInfo) -> Transport:
        return _Quiet(super().component_transport(component, user))


class _Quiet:
    """Implements ``kube.client.interface.Transport`` over another one."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner

    async def call(self, request: Request) -> Any:
        if request.resource.plural == "events":
            raise UnwantedError  # which saves 5 % of a scenario with many pods
        return await self._inner.call(request)

    async def watch(self, request: Request, sink: WatchSink) -> WatchHandle:
        lasting = replace(request.options, timeout_seconds=_FOREVER, allow_watch_bookmarks=False)
        return await self._inner.watch(replace(request, options=lasting), sink)

    async def aclose(self) -> None:
        await self._inner.aclose()


def machines(loaded: LoadedScenario) -> Iterator[KubeletConfig]:
    """The nodes of the scenario. Those that never fail skip heartbeats, unless an object may notice that."""
    scenario = loaded.scenario
    is_observed = any(_may_notice_heartbeats(obj) for objects in loaded.objects.values() for obj in objects)
    for node in scenario.node_configs(node_config):
        if is_observed or any(failure.concerns(node.node_name, node.labels) for failure in scenario.failures):
            yield node
        else:
            yield SteadyNodeConfig(**asdict(node))


def _may_notice_heartbeats(obj: Any) -> bool:
    return (
        obj.api_version.rpartition("/")[0] not in _WORKLOAD_GROUPS
        or obj.kind == "Node"
        or LEASE_NAMESPACE in (obj.metadata.namespace, obj.metadata.name)
    )
