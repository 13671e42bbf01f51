"""Serves the cluster's Services on 127.0.0.1, for programs that run on the host."""

import asyncio
import errno
import socket
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any, Final, NamedTuple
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
from kube.cri.programs.network import Address, Backend, PodNetwork, find_target_ports, to_pod_port
from kube.cri.programs.peers import PeerDirectory
from kube.cri.programs.ports import LOOPBACK, has_listener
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
_LOOPBACK_IPS: Final = tuple(f"127.0.0.{number}" for number in range(1, 50))
"""Services that share a port number need an address each. macOS has only the first."""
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


class _Target(NamedTuple):
    name: str
    port: int
    ip: str = ""
    """If set, the listener has this address and the Service's own port number. Otherwise it has a free port."""


class _Listener:
    """The socket for one name and port. It listens at once, so that no cancellation can leave it half open."""

    def __init__(
        self, forward: Callable[..., Any], address: Address, balancer: EndpointBalancer, tasks: TaskOwner
    ) -> None:
        self._socket = socket.create_server(address, backlog=BACKLOG)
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
        self._listeners: dict[_Target, _Listener] = {}
        self._own_port_listeners: dict[Address, _Target] = {}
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
            listener = self._listeners.get(self._own_port_listeners.get((name, port), _Target("", 0)))
            if listener is not None and pod.uid in listener.users:  # the name was rewritten already
                return name, port
            if name in ("localhost", LOOPBACK) and port in (*pod.host_ports, *pod.declared_ports):
                return LOOPBACK, self._ensure_host_port(pod, port)
        await self._wait_until(lambda: self._is_synced)
        if (namespace, name, port) not in self._recent_lookups or pod is None:
            if pod is not None:
                await self.wait_for_new_names(pod, (name,))
            with suppress(TimeoutError):
                async with loop_lag_tolerant_timeout(_PROPAGATION_SECONDS):
                    await self._wait_until(partial(self._has_propagated, pod, namespace, name, port))
            self._recent_lookups[namespace, name, port] = True
        if pod is not None and await self._is_outside_name(name, namespace):
            return name, port
        address = self._find_address(pod, namespace, name, port)
        if listener := self._listeners.get(_Target(self._routes.look_up(name, namespace) or name, port)):
            listener.has_waited_for_endpoints = True
        return address

    async def _is_outside_name(self, name: str, namespace: str) -> bool:
        if parse_ip(name) is not None or _is_cluster_name(name) or self._routes.look_up(name, namespace):
            return False
        # SERVICE.NAMESPACE may get its Service later. Only the host's resolver can tell it from example.dev.
        return name.partition(".")[2] not in self._routes.index.namespaces or await _is_known_to_host(name)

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
        return self._ensure_listener(pod, _Target(qualified, port))

    def _qualify(self, name: str, namespace: str) -> str | None:
        if parse_ip(name) is None:
            return self._routes.qualify_name(name, namespace)
        is_own = name in self._pods_by_ip or self._routes.index.reverse_lookup(name)
        return name if is_own and name != LOOPBACK else None

    def _has_propagated(self, pod: ProgramPod | None, namespace: str, name: str, port: int) -> bool:
        if pod is not None and not self._routes.look_up(name, namespace):
            return True
        qualified = self._qualify(name, namespace)
        if qualified is None:  # it may become POD.SERVICE or SERVICE.NAMESPACE
            return name.count(".") not in (1, 2)
        if (qualified, port) == _API_SERVICE or self._routes.find_external_name(qualified):
            return True
        return bool(self._routes.find_route(qualified, port).endpoints)

    def link_service(self, pod: ProgramPod, service: Service, port: int) -> Address:
        return self._ensure_listener(
            pod, _Target(f"{service.metadata.name}.{pod.namespace}.svc.{DOMAIN}", port)
        )

    def publish_node_port(self, node_port: int, host_port: int) -> int:
        """Returns the port of the host, which is a free one if ``host_port`` is 0. Raises OSError."""
        return self._ensure_listener(None, _Target(NODES, node_port), (LOOPBACK, host_port))[1]

    async def list_unsupported(self, pod: Pod) -> Sequence[str]:
        return [
            f"the NetworkPolicy {each.metadata.name} is not enforced"
            for each in await self._client.list(NetworkPolicy, namespace=pod.metadata.namespace)
            if matches_if_selector_is_valid(each.spec.pod_selector, pod.metadata.labels)
        ]

    # The peers of processes

    async def open_peer_directory(self, pod: ProgramPod) -> PeerDirectory:
        await self._wait_until(lambda: self._is_synced)
        return PeerDirectory(
            partial(self._has_name, pod), partial(self._link_port, pod), partial(self._link_host, pod)
        )

    def _has_name(self, pod: ProgramPod, name: str) -> bool:
        return self._routes.look_up(name, pod.namespace) is not None

    async def wait_for_new_names(self, pod: ProgramPod, names: Collection[str]) -> None:
        likely = [
            each for each in names if each.count(".") == 1 or self._routes.qualify_name(each, pod.namespace)
        ]
        with suppress(TimeoutError):
            async with asyncio.timeout_at(pod.added_at + _PROPAGATION_SECONDS):
                await self._wait_until(lambda: all(self._has_name(pod, each) for each in likely))

    async def wait_for_any_name(self, pod: ProgramPod, names: Collection[str]) -> str:
        await self._wait_until(lambda: any(self._has_name(pod, each) for each in names))
        return min(each for each in names if self._has_name(pod, each))

    def _link_port(self, pod: ProgramPod, name: str, port: int) -> Address:
        qualified = self._routes.look_up(name, pod.namespace)
        if qualified is None:
            raise LookupError("cluster DNS has no such name")
        if not self._routes.find_external_name(qualified) and self._routes.find_route(qualified, port).error:
            raise LookupError("the Service has no such TCP port")
        return self._find_address(pod, pod.namespace, name, port)

    def _link_host(self, pod: ProgramPod, name: str) -> str:
        qualified = self._routes.look_up(name, pod.namespace) or ""
        if external := self._routes.find_external_name(qualified):
            return external
        service = self._routes.find_service(qualified)
        ports = [each.port for each in service.spec.ports if each.protocol == "TCP"] if service else []
        if not ports or qualified == _API_SERVICE[0]:
            raise LookupError("it has no TCP port that leads to pods")
        known = [each.ip for each in self._own_port_listeners.values() if each.name == qualified]
        for ip in (*known, *_LOOPBACK_IPS):
            with suppress(OSError):
                self._listen_on_own_ports(pod, qualified, ports, ip)
                return ip
        raise LookupError(f"the port {' or '.join(map(str, ports))} of this host is in use, or needs root")

    def _listen_on_own_ports(self, pod: ProgramPod, name: str, ports: Sequence[int], ip: str) -> None:
        """Opens all listeners or none. Raises OSError."""
        service = self._routes.find_service(name)
        with ExitStack() as on_failure:
            for port in ports:
                target, owner = _Target(name, port, ip), self._fixed_ports.get(port)
                if ip == LOOPBACK and _is_served_at_own_port(service, port, owner):
                    continue
                is_new = target not in self._listeners
                # On macOS and Windows, the bind would succeed, and take the connections of a server on 0.0.0.0.
                if is_new and (owner is not None or (ip == LOOPBACK and has_listener(port))):
                    raise OSError(errno.EADDRINUSE, "the port is in use")
                self._ensure_listener(pod, target, (ip, port))
                if is_new:
                    on_failure.callback(self._close_listener, target)
            on_failure.pop_all()

    def reserve_fixed_port(self, pod: ProgramPod, port: int) -> bool:
        """A listener gives its port to the Service's own pod, which its clients then reach directly."""
        target = self._own_port_listeners.get((LOOPBACK, port))
        if target is not None and _is_served_at_own_port(self._routes.find_service(target.name), port, pod):
            self._close_listener(target)
            self._fixed_ports[port] = pod
        return super().reserve_fixed_port(pod, port)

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

    def _ensure_listener(
        self, pod: ProgramPod | None, target: _Target, address: Address = (LOOPBACK, 0)
    ) -> Address:
        self._ensure_watching()
        if pod is not None and pod.is_removed:
            raise OSError(errno.ENETDOWN, "the pod has been removed")
        if target not in self._listeners:
            forward = partial(self._forward, (target.name, target.port))
            self._listeners[target] = _Listener(forward, address, EndpointBalancer(self._rng), self._tasks)
            if target.ip:
                self._own_port_listeners[address] = target
        if pod is not None:
            self._listeners[target].users.add(pod.uid)
        return self._listeners[target].address

    def _close_listener(self, target: _Target) -> None:
        self._own_port_listeners.pop((target.ip, target.port), None)
        self._listeners.pop(target).close()

    def remove_pod(self, pod: ProgramPod) -> None:
        super().remove_pod(pod)
        for listener in self._listeners.values():
            listener.users.discard(pod.uid)
        self._close_unused_listeners()

    def _close_unused_listeners(self) -> None:
        for target in [each for each, listener in self._listeners.items() if not listener.users]:
            name = target.name
            if key := get_service_key(name):
                exists = key in self._routes.index.services
            else:
                exists = name == NODES or any(self._qualify(ip, "") for ip in self._routes.resolve(name))
            if not exists or target.ip:
                self._close_listener(target)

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


def _is_cluster_name(name: str) -> bool:
    """Returns whether a name can't be that of a host on the internet."""
    return "." not in name or name.lower().removesuffix(".").endswith((".svc", ".pod", f".{DOMAIN}"))


async def _is_known_to_host(name: str) -> bool:
    try:
        await asyncio.get_running_loop().getaddrinfo(name, None)
    except (OSError, UnicodeError):
        return False
    return True


def _is_served_at_own_port(service: Service | None, port: int, pod: ProgramPod | None) -> bool:
    """Returns whether the Service sends its ``port`` to the same port of the pod."""
    if service is None or pod is None or pod.spec is None:
        return False
    return find_target_ports(service, pod.spec).get(port) == port


async def _forward_to_backend(connection: ForwardedConnection, backend: Backend) -> bool:
    connections = {} if backend.program is None else backend.program.connections
    connections[connection] = None
    try:
        return await connection.forward_to(_HOST_SOCKETS, backend.address)
    finally:
        del connections[connection]
