"""Runs many simulated nodes in one process, and removes them from the cluster at the end."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from typing import Any, Final, cast

from msgspec.structs import replace

from kube.actors.node.failures import NodeFailureInjector
from kube.actors.node.kubelet_api import KubeletApi
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError, ConflictError, NotFoundError, bad_request
from kube.apimachinery.meta.v1 import ObjectMeta, Preconditions
from kube.apiserver.endpoints.pods.kubelets import KubeletStreamingAPI
from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from kube.cluster.nodes.assembly import assemble_nodes, choose_failure_rng
from kube.cluster.nodes.control_plane import SIMULATED_KEY, ControlPlane, add_taint
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.standalone import start_kubelet_api_listener
from kube.cluster.ownership import node_owner
from kube.kubelet.config import KubeletConfig
from kube.kubelet.node.status import LEASE_NAMESPACE
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.shared_watches import SharedWatches

_POLL_SECONDS: Final = 0.1
_CERTIFICATE_SECONDS: Final = 10.0


class Fleet:
    """Close ``stack`` only after the actor system has stopped."""

    def __init__(self, system: ActorSystem, transport: HTTPTransport, stack: AsyncExitStack) -> None:
        self._system = system
        self._transport = transport
        self._stack = stack
        self._client = TypedClient(transport)
        self._owner = node_owner.describe_owner(None)
        self._watches = SharedWatches(self._client, system.clock, system.rng.fork("watches"))
        self._nodes: dict[str, KubeletNode] = {}

    async def start(
        self,
        configs: Sequence[KubeletConfig],
        script: ClusterScript | None,
        *,
        port: int | None,
        taint: bool | None,
        assume_success: bool,
        on_ready: Callable[[], None],
    ) -> None:
        """Raises NodeError before it registers any node."""
        system, client, rng, stack = self._system, self._client, self._system.rng, self._stack
        api = KubeletApi(client, self._transport.connection.ca, system.clock, rng.fork("certificates"))
        stack.push_async_callback(api.aclose)
        port = await start_kubelet_api_listener(api, configs[0].node_ip, port)
        names = {each.node_name for each in configs}
        try:
            plane = await ControlPlane.identify(self._transport)
            await self._free_names(names)
            await client.create(Node(metadata=ObjectMeta(name=configs[0].node_name)), dry_run=True)
            await client.list(Pod, limit=1)
        except (ApiError, ConfigurationError) as error:
            raise NodeError(str(error)) from None
        if taint is None:
            taint = await plane.needs_taint(client, names)
        configs = [plane.adapt_config(add_taint(each) if taint else each) for each in configs]

        stack.push_async_callback(self._remove_own_nodes)
        shared = assemble_nodes(
            system,
            rng,
            client,
            self._watches.create_view,
            is_standalone=True,
            assume_success=assume_success,
            records=plane.choose_records(()),
            script=script,
        )
        failures, tasks = NodeFailureInjector(system, self._nodes), TaskOwner("nodes")
        for each in (shared.broadcaster, tasks, failures):
            stack.push_async_callback(each.aclose)
        tasks.start(self._watches.pods.run(), name="pods")
        tasks.start(self._watches.nodes.run(), name="nodes")
        failure_rng = choose_failure_rng(rng, script)
        for given in configs:
            config = replace(
                given,
                port=port,
                labels={**given.labels, SIMULATED_KEY: "true"},
                annotations={**given.annotations, node_owner.OWNER: self._owner},
            )
            node = self._nodes[config.node_name] = shared.create_node(config)
            node.spawn(system)
            failures.schedule_for_node(node, () if script is None else script.failures, failure_rng)
        router = cast("KubeletStreamingAPI", _PodRouter(self._watches, self._nodes))
        api.serve(router, configs[0], plane.sign_serving_certificate(system))
        tasks.start(self._report_readiness(api, on_ready), name="readiness")

    async def _report_readiness(self, api: KubeletApi, on_ready: Callable[[], None]) -> None:
        for name, machine in self._nodes.items():
            while machine.ref is not None:  # the script may have powered it off
                if (node := self._watches.nodes.lister.get("", name)) is not None and is_node_ready(node):
                    break
                await self._system.clock.sleep(_POLL_SECONDS)
        with suppress(TimeoutError):  # without a signer, only logs and exec are missing
            async with asyncio.timeout(_CERTIFICATE_SECONDS):
                await api.certified.wait()
        on_ready()

    async def _free_names(self, names: set[str]) -> None:
        """Removes what a killed process has left under these names. Raises ConfigurationError for any other Node."""
        taken = [each for each in await self._client.list(Node) if each.metadata.name in names]
        for node in taken:
            if SIMULATED_KEY not in node.metadata.labels:
                raise ConfigurationError(
                    f"the cluster has a node {node.metadata.name} already: choose other names, with --node-name or in the file"
                )
        await asyncio.gather(
            *(node_owner.take_over(self._client, each, self._system.clock) for each in taken)
        )
        await self._remove_nodes(taken)

    async def _remove_own_nodes(self) -> None:
        try:
            # A registration may still have been under way during the first list.
            while own := [
                each
                for each in await self._client.list(Node, label_selector=SIMULATED_KEY)
                if each.metadata.annotations.get(node_owner.OWNER) == self._owner
                and each.metadata.name in self._nodes
                and not each.metadata.deletion_timestamp
            ]:
                await self._remove_nodes(own)
        except ApiError as error:
            raise NodeError(
                f"the nodes could not be removed: {error}. Find them with: kubectl get nodes -l {SIMULATED_KEY}"
            ) from None

    async def _remove_nodes(self, nodes: Sequence[Node]) -> None:
        """Also deletes their pods and Leases, as the garbage collectors would after a minute."""
        if not nodes:
            return
        names = {each.metadata.name for each in nodes}
        await asyncio.gather(*map(self._delete, nodes))
        pods = await self._client.list(Pod, field_selector="spec.nodeName!=")
        leases = await self._client.list(Lease, namespace=LEASE_NAMESPACE)
        await asyncio.gather(
            *(self._delete(each) for each in pods if each.spec.node_name in names),
            *(self._delete(each) for each in leases if each.metadata.name in names),
        )

    async def _delete(self, obj: Lease | Node | Pod) -> None:
        metadata = obj.metadata
        with suppress(NotFoundError, ConflictError):
            await self._client.delete(
                type(obj),
                metadata.name,
                namespace=metadata.namespace or None,
                grace_period_seconds=0,
                preconditions=Preconditions(uid=metadata.uid),
            )


class _PodRouter:
    """The kubelet API of all nodes, which share one port. Only a request about a pod says which node it is for."""

    def __init__(self, watches: SharedWatches, nodes: Mapping[str, KubeletNode]) -> None:
        self._watches = watches
        self._nodes = nodes

    async def get_endpoint_content(self, *_: object) -> None:
        return None

    def __getattr__(self, method: str) -> Callable[..., Any]:
        def call(namespace: str, name: str, *arguments: Any) -> Any:
            pod = self._watches.pods.lister.get(namespace, name)
            if pod is None or pod.spec.node_name not in self._nodes:
                raise bad_request(f'pod "{name}" does not exist')
            return getattr(self._nodes[pod.spec.node_name].kubelet_endpoint, method)(
                namespace, name, *arguments
            )

        return call
