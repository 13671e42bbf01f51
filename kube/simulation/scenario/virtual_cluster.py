"""The cluster for scenarios that run on simulated time. It skips work that can't affect the scenario."""

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import asdict, replace

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.authentication_v1 import UserInfo
from kube.client.event_broadcaster import EventsDisabledError
from kube.client.interface import Request, Transport, WatchHandle, WatchSink
from kube.cluster.cluster import Cluster
from kube.kubelet.config import AlwaysHealthyNodeConfig, KubeletConfig
from kube.kubelet.node.status import LEASE_NAMESPACE
from kube.simulation.scenario.inputs.files import LoadedScenario
from kube.simulation.scenario.inputs.omissions import KWOK

_HEARTBEAT_INDEPENDENT_API_GROUPS: Final = frozenset(
    (
        *("", "apps", "autoscaling", "batch", "policy", "networking.k8s.io", "rbac.authorization.k8s.io"),
        *("resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io"),
    )
)
"""A scenario that creates objects only in these API groups need not simulate node heartbeats. Other objects,
such as admission policies, could interfere with heartbeats.
"""

_ENDLESS_WATCH_TIMEOUT_SECONDS: Final = 10**9

DISABLED_CONTROLLERS: Final = ("-endpoint", "-endpointslice", "-endpointslicemirroring")
"""The controllers that are disabled in virtual time. Nothing connects to Services in a simulation, and these
controllers are slow: each pod change makes them scan all of a Service's pods.
"""


class VirtualCluster(Cluster):
    """A cluster that skips work to simulate faster:
    - It stores only Warning Events, which explain availability gaps.
    - It drops scheduler Events, which duplicate pod conditions.
    - Its components' watches never time out, so they need no bookmarks.
    """

    def component_transport(self, component: str, user: UserInfo) -> Transport:
        return _EventFilteringTransport(super().component_transport(component, user), component)


class _EventFilteringTransport:
    """A ``kube.client.interface.Transport`` wrapper that drops unneeded Events and disables watch timeouts."""

    def __init__(self, inner: Transport, component: str) -> None:
        self._inner = inner
        self._has_events = component != "scheduler"

    async def call(self, request: Request) -> Any:
        if request.resource.plural == "events":
            if not self._has_events:
                raise EventsDisabledError
            if request.verb == "create" and request.body.type != "Warning":
                return request.body
        return await self._inner.call(request)

    async def watch(self, request: Request, sink: WatchSink) -> WatchHandle:
        lasting = replace(
            request.options, timeout_seconds=_ENDLESS_WATCH_TIMEOUT_SECONDS, allow_watch_bookmarks=False
        )
        return await self._inner.watch(replace(request, options=lasting), sink)

    async def aclose(self) -> None:
        await self._inner.aclose()


def virtual_kubelet_configs(loaded: LoadedScenario) -> Iterator[KubeletConfig]:
    """Yields the scenario's kubelet configurations. To save time, nodes that never fail send no heartbeats.

    Heartbeats stay on if the scenario creates an object that could interfere with them, such as an admission
    policy. Objects from a cluster dump are assumed harmless, because the original cluster worked.
    """
    is_observed = any(map(_needs_node_heartbeats, loaded.created_objects()))
    for node in loaded.initial_kubelet_configs():
        if is_observed or any(failure.node for failure in loaded.resolve_node_failures(node)):
            yield node
        else:
            yield AlwaysHealthyNodeConfig(**asdict(node))


def _needs_node_heartbeats(obj: Any) -> bool:
    if isinstance(obj, CustomObject | CustomResourceDefinition):
        return obj.api_version.startswith(KWOK)
    return (
        obj.api_version.rpartition("/")[0] not in _HEARTBEAT_INDEPENDENT_API_GROUPS
        or obj.kind == "Node"
        or LEASE_NAMESPACE in (obj.metadata.namespace, obj.metadata.name)
    )
