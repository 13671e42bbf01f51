"""The cluster that a scenario runs on."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any, Final

from msgspec.structs import asdict, replace

from kube.actors.node.machine import SimulatedNodes
from kube.api.apiextensions.custom_object import CustomObject
from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Node, Pod
from kube.client.event_broadcaster import EventsDisabledError
from kube.client.interface import ApiRequest, Transport, WatchHandle, WatchSink
from kube.cluster.cluster import Cluster
from kube.cluster.config import default_node_config
from kube.cluster.plan import ClusterExtensions
from kube.controllers.deployment.progress import is_rollout_complete
from kube.kubelet.config import AlwaysHealthyNodeConfig, KubeletConfig
from kube.kubelet.node.status import LEASE_NAMESPACE
from kube.kubelet.simulated.node_templates import build_config_like
from kube.scenarios.attachments import SingleNodeVolumes
from kube.scenarios.inputs.files import LoadedScenario
from kube.scenarios.inputs.omissions import KWOK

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
_FIRST_ADDED_NODE_NUMBER: Final = 20_000
"""A node's number determines its IP address. Node groups count from 0."""

DISABLED_CONTROLLERS: Final = ("-endpoint", "-endpointslice", "-endpointslicemirroring")
"""The controllers that are disabled in virtual time. Nothing connects to Services in a simulation, and these
controllers are slow: each pod change makes them scan all of a Service's pods.
"""


class ScenarioWorld:
    """A cluster, with stand-ins for the webhooks, CSI drivers and cloud of a real one.

    On virtual time, it skips work to simulate faster:
    - It stores only Warning Events, which explain availability gaps.
    - It drops scheduler Events, which duplicate pod conditions.
    - Its components' watches never time out, so they need no bookmarks.
    """

    def __init__(self, loaded: LoadedScenario, *, is_virtual: bool, **settings: Any) -> None:
        self._loaded = loaded
        self._is_virtual = is_virtual
        self._node_numbers = count(_FIRST_ADDED_NODE_NUMBER)
        self._steady_deployments: set[str] = set()
        # ``volumes`` does the work of the attach/detach controller, which would wait for a driver in vain.
        settings["controllers"] = (*settings["controllers"], "-attachdetach")
        settings["extensions"] = ClusterExtensions(
            wrap_transport=self._wrap_transport, node_parts=self._add_attacher, simulates_programs=True
        )
        self.cluster = Cluster(**settings)
        self.volumes = SingleNodeVolumes(loaded.all_objects(), self.cluster)

    async def skip_unread_statuses(self) -> None:
        """Stops counting replicas in the statuses of Deployments that will have no rollout. Only a rollout reads these
        counts: the measurements and PodDisruptionBudgets look at the pods.
        """
        if self._loaded.changes_only_nodes:
            deployments = await self.cluster.reader.list(Deployment)
            self._steady_deployments.update(
                each.metadata.uid for each in deployments if is_rollout_complete(each, each.status)
            )

    def _add_attacher(self, _: KubeletConfig, parts: SimulatedNodes) -> SimulatedNodes:
        parts.attacher = self.volumes
        return parts

    def _wrap_transport(self, component: str, _: UserInfo, transport: Transport) -> Transport:
        if (origin := self._loaded.origin) is not None and component == "controller-manager":
            complete = partial(origin.siblings.complete, rules=self._loaded.scenario.pods)
            transport = _PodMutatingTransport(transport, complete)
        if self._is_virtual:
            transport = _WriteFilteringTransport(transport, component, self._steady_deployments)
        return transport

    async def launch_node_like(self, node: Node, name: str, boot: float) -> None:
        """Starts a node that resembles ``node``, and registers after ``boot`` seconds. The caller must check that it becomes Ready."""
        zone, usual = node.metadata.labels.get(ZONE_LABEL, ""), default_node_config(next(self._node_numbers))
        config = build_config_like(node, name, zone, usual)
        if (cloud := self.cluster.node_machines.cloud) is not None:
            # The autoscaler must know that the node is coming, or it would add another.
            cloud.launch_machine(config, boot)
        else:
            await self.cluster.system.clock.sleep(boot)
            with suppress(TimeoutError):
                await self.cluster.add_node(config)


class _PodMutatingTransport:
    """A ``kube.client.interface.Transport`` wrapper that changes each new pod, as a mutating webhook would."""

    def __init__(self, inner: Transport, mutate: Callable[[Pod], Pod]) -> None:
        self._inner = inner
        self._mutate = mutate

    async def call(self, request: ApiRequest) -> Any:
        if request.verb == "create" and isinstance(request.body, Pod):
            request = replace(request, body=self._mutate(request.body))
        return await self._inner.call(request)

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        return await self._inner.watch(request, sink)

    async def aclose(self) -> None:
        await self._inner.aclose()


class _WriteFilteringTransport:
    """A ``kube.client.interface.Transport`` wrapper that drops unneeded Events and statuses, and disables watch timeouts."""

    def __init__(self, inner: Transport, component: str, steady_deployments: set[str]) -> None:
        self._steady_deployments = steady_deployments
        self._inner = inner
        self._has_events = component != "scheduler"

    async def call(self, request: ApiRequest) -> Any:
        if request.resource.plural == "events":
            if not self._has_events:
                raise EventsDisabledError
            if request.verb == "create" and request.body.type != "Warning":
                return request.body
        elif request.subresource == "status" and isinstance(request.body, ReplicaSet):
            owners = {each.uid for each in request.body.metadata.owner_references}
            if request.body.status.conditions:  # they explain why pods are missing
                self._steady_deployments -= owners
            elif not owners.isdisjoint(self._steady_deployments):
                return request.body
        return await self._inner.call(request)

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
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
