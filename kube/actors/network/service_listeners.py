"""Serves the cluster's Services on 127.0.0.1, for programs that run on the host."""

import asyncio
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.network.service_routes import DOMAIN, NODES, ServiceRoutes, get_service_key
from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Namespace, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import NetworkPolicy
from kube.api.validation.checks import parse_ip
from kube.apimachinery.labels import matches_if_selector_is_valid
from kube.base.cache import LruCache
from kube.base.concurrency.tasks import TaskOwner, loop_lag_tolerant_timeout
from kube.base.logging import USER, get_logger
from kube.client.typed import TypedClient
from kube.cri.programs.network import Address, Backend, PodNetwork, to_pod_port
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.running import ProgramPod
from kube.proxy.network import ProcessNetworkNamespace
from kube.proxy.userspace.balancer import EndpointBalancer
from kube.proxy.userspace.tcp import BACKLOG, ForwardedConnection, TcpAcceptor

NAME: Final = "service-routes"
_API_SERVICE: Final = (f"kubernetes.default.svc.{DOMAIN}", 443)
_PROPAGATION_SECONDS: Final = 2.0
"""How long the first lookup of a name waits for a Service or an endpoint that may just have been created. The
EndpointSlice controller can take a second.
"""
_MAX_RECENT_LOOKUPS: Final = 4096
_HOST_SOCKETS: Final = ProcessNetworkNamespace()


class RouteWatcher(Actor[ObjectChanged]):
    """Keeps ``ServiceRoutes`` up to date. Once they are complete, it calls ``on_change`` after each change."""

    mailbox = MailboxSpec(capacity=8192)

    def __init__(
        self, client: TypedClient, on_change: Callable[[ServiceRoutes, ObjectChanged], None]
    ) -> None:
        self._client = client
        self._on_change = on_change
        self._routes = ServiceRoutes()
        self._handlers: dict[type[Any], Callable[[Any, Any], None]] = {
            Service: self._routes.on_service_changed,
            EndpointSlice: self._routes.on_endpoint_slice_changed,
            Namespace: self._routes.index.on_namespace_changed,
        }
        self._unsynced_kinds = set(self._handlers)

    def on_start(self) -> None:
        for kind in self._handlers:
            start_informer_for_actor(self, self._client, kind)

    def receive(self, message: ObjectChanged) -> None:
        if message.to is not self:
            return
        if message.old is message.new is None:
            self._unsynced_kinds.discard(message.kind)
        else:
            self._handlers[message.kind](message.old, message.new)
        if not self._unsynced_kinds:
            self._on_change(self._routes, message)


class _Listener:
    """The socket for one name and port. It listens at once, so that no cancellation can leave it half open."""

    def __init__(
        self, forward: Callable[..., Any], port: int, balancer: EndpointBalancer, tasks: TaskOwner
    ) -> None:
        self._socket = socket.create_server((LOOPBACK, port), backlog=BACKLOG)
        self.address: Address = self._socket.getsockname()
        self.balancer = balancer
        self.users: set[str] = set()
        """The UIDs of the pods that were given the address."""
        self.last_error = ""
        self.has_waited_for_endpoints = False
        self._acceptor = TcpAcceptor(partial(forward, self), tasks)
        self._starting = tasks.start(self._acceptor.start_accepting(self._socket), name="listen")

    def close(self) -> None:
        self._starting.cancel()
        self._acceptor.close()
        if not self._acceptor.owns_socket:
            self._socket.close()


class LoopbackServiceNetwork(PodNetwork):
    """Opens a listener for each name and port at its first use, and chooses an endpoint for each connection.

    A listener stays open while its Service exists, or a pod that was given its address.
    """

    def __init__(
        self,
        system: ActorSystem,
        client: TypedClient,
        real_nodes: RealNodeNetworkAccess,
        get_api_url: Callable[[], str],
    ) -> None:
        super().__init__()
        self._system = system
        self._client = client
        self._real_nodes = real_nodes
        self._get_api_url = get_api_url
        self._rng = system.rng.fork("service listeners")
        self._tasks = TaskOwner("service listeners")
        self._listeners: dict[Address, _Listener] = {}
        self._routes = ServiceRoutes()
        self._is_watching = False
        self._is_synced = False
        self._changed = asyncio.Event()
        self._recent_lookups: LruCache[tuple[str, str, int], bool] = LruCache(_MAX_RECENT_LOOKUPS)

    # Addresses

    async def resolve_address(self, pod: ProgramPod | None, name: str, port: int) -> Address:
        namespace = "default"
        if pod is not None:
            namespace = pod.namespace
            port = to_pod_port(pod, port)
            if name in ("localhost", LOOPBACK) and _has_port(pod, port):
                return LOOPBACK, self._ensure_host_port(pod, port)
        await self._wait_until(lambda: self._is_synced)
        if (namespace, name, port) not in self._recent_lookups or pod is None:
            with suppress(TimeoutError):
                async with loop_lag_tolerant_timeout(_PROPAGATION_SECONDS):
                    await self._wait_until(partial(self._has_propagated, namespace, name, port))
            self._recent_lookups[namespace, name, port] = True
        return self._find_address(pod, namespace, name, port)

    def _find_address(self, pod: ProgramPod | None, namespace: str, name: str, port: int) -> Address:
        qualified = self._qualify(name, namespace)
        if qualified is None:
            if pod is None:
                raise LookupError(
                    f"{name} is not a name in the cluster: pass SERVICE, SERVICE.NAMESPACE or POD.SERVICE"
                )
            return name, port
        if external := self._routes.find_external_name(qualified):
            return external, port
        if (qualified, port) == _API_SERVICE:
            url = urlsplit(self._get_api_url())
            if url.hostname is None or url.port is None:
                raise LookupError("the API server has no address: use pod.client, or pass listen= to Cluster")
            return url.hostname, url.port
        # A pod may start before the Service exists. As in a container, only its connections fail.
        if pod is None and (error := self._routes.find_route(qualified, port).error):
            raise LookupError(error)
        address = self._ensure_listener(pod, (qualified, port))
        self._listeners[qualified, port].has_waited_for_endpoints = True
        return address

    def _qualify(self, name: str, namespace: str) -> str | None:
        if parse_ip(name) is None:
            return self._routes.qualify_name(name, namespace)
        is_own = name in self._pods_by_ip or self._routes.index.reverse_lookup(name)
        return name if is_own and name != LOOPBACK else None

    def _has_propagated(self, namespace: str, name: str, port: int) -> bool:
        qualified = self._qualify(name, namespace)
        if qualified is None:  # it may become POD.SERVICE or SERVICE.NAMESPACE
            return name.count(".") not in (1, 2)
        if (qualified, port) == _API_SERVICE or self._routes.find_external_name(qualified):
            return True
        return bool(self._routes.find_route(qualified, port).endpoints)

    def link_service(self, pod: ProgramPod, service: Service, port: int) -> Address:
        return self._ensure_listener(pod, (f"{service.metadata.name}.{pod.namespace}.svc.{DOMAIN}", port))

    def publish_node_port(self, node_port: int, host_port: int) -> int:
        """Returns the port of the host, which is a free one if ``host_port`` is 0. Raises OSError."""
        return self._ensure_listener(None, (NODES, node_port), host_port)[1]

    async def list_unsupported(self, pod: Pod) -> Sequence[str]:
        return [
            f"the NetworkPolicy {each.metadata.name} is not enforced"
            for each in await self._client.list(NetworkPolicy, namespace=pod.metadata.namespace)
            if matches_if_selector_is_valid(each.spec.pod_selector, pod.metadata.labels)
        ]

    # Routes

    def _ensure_watching(self) -> None:
        if self._tasks.closed:
            raise RuntimeError("the cluster is not running")
        if not self._is_watching:
            self._system.components.spawn(partial(RouteWatcher, self._client, self._on_change), name=NAME)
            self._is_watching = True

    async def _wait_until(self, condition: Callable[[], bool]) -> None:
        while True:
            self._ensure_watching()
            if condition():
                return
            self._changed.clear()
            await self._changed.wait()

    def _on_change(self, routes: ServiceRoutes, change: ObjectChanged) -> None:
        self._routes = routes
        self._is_synced = True
        self._changed.set()
        if change.kind is Service and change.new is None:
            self._close_unused_listeners()

    # Listeners

    def _ensure_listener(self, pod: ProgramPod | None, target: Address, host_port: int = 0) -> Address:
        self._ensure_watching()
        if target not in self._listeners:
            balancer = EndpointBalancer(self._rng)
            self._listeners[target] = _Listener(
                partial(self._forward, target), host_port, balancer, self._tasks
            )
        if pod is not None:
            self._listeners[target].users.add(pod.uid)
        return self._listeners[target].address

    def remove_pod(self, pod: ProgramPod) -> None:
        super().remove_pod(pod)
        for listener in self._listeners.values():
            listener.users.discard(pod.uid)
        self._close_unused_listeners()

    def _close_unused_listeners(self) -> None:
        for name, port in [target for target, listener in self._listeners.items() if not listener.users]:
            if key := get_service_key(name):
                exists = key in self._routes.index.services
            else:
                exists = name == NODES or any(self._qualify(ip, "") for ip in self._routes.resolve(name))
            if not exists:
                self._listeners.pop((name, port)).close()

    async def _forward(self, target: Address, listener: _Listener, connection: ForwardedConnection) -> None:
        await self._wait_until(lambda: self._is_synced)
        if not listener.has_waited_for_endpoints:  # an address from a variable or a node port had no lookup
            with suppress(TimeoutError):
                async with loop_lag_tolerant_timeout(_PROPAGATION_SECONDS):
                    await self._wait_until(lambda: bool(self._routes.find_route(*target).endpoints))
            listener.has_waited_for_endpoints = True
        route = self._routes.find_route(*target)
        listener.balancer.affinity_seconds = route.affinity_seconds
        now = self._system.clock.monotonic()
        for endpoint in listener.balancer.order_endpoints(connection.client_ip, route.endpoints, now):
            if await self._forward_to_endpoint(connection, endpoint):
                return
        error = route.error
        if route.endpoints:
            error = f"no endpoint runs a program that listens on pod.port({route.endpoints[0][1]})"
        if error and error != listener.last_error:
            listener.last_error = error
            get_logger(USER).warning("a connection was refused", to=f"{target[0]}:{target[1]}", reason=error)

    async def _forward_to_endpoint(self, connection: ForwardedConnection, endpoint: Address) -> bool:
        ip, port = endpoint
        if ip not in self._pods_by_ip:
            # The address means nothing in the host's network. Without real nodes, this fails at once.
            return await connection.forward_to(self._real_nodes, endpoint)
        for pod in tuple(self._pods_by_ip[ip]):
            if (backend := await self.find_backend(pod, port)) is not None:
                return await _forward_to_backend(connection, backend)
        return False

    async def aclose(self) -> None:
        while self._listeners:
            self._listeners.popitem()[1].close()
        self._changed.set()
        await self._tasks.aclose()
        await asyncio.sleep(0)  # transports close their sockets in the next loop iteration
        await super().aclose()


def _has_port(pod: ProgramPod, port: int) -> bool:
    containers = () if pod.spec is None else (*pod.spec.spec.init_containers, *pod.spec.spec.containers)
    return port in pod.host_ports or any(
        own.container_port == port for each in containers for own in each.ports
    )


async def _forward_to_backend(connection: ForwardedConnection, backend: Backend) -> bool:
    connections = {} if backend.program is None else backend.program.connections
    connections[connection] = None
    try:
        return await connection.forward_to(_HOST_SOCKETS, backend.address)
    finally:
        del connections[connection]
