"""Connects the pods of a cluster on virtual time: each is a host, and each node has its own Service rules."""

import asyncio
import errno
import socket
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from kube.actors.node.machine import KubeletNode
from kube.api.helpers.pods import is_pod_active
from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.client.cache.list_watch import ListWatchScope
from kube.client.cache.shared_informer import SharedInformer
from kube.client.typed import TypedClient
from kube.cri.interface import PodSandboxConfig
from kube.cri.probes import Streams
from kube.kubelet.simulated.unreachable import UnreachableKubelet
from kube.simulation.network.faults import TrafficFaults
from kube.simulation.network.hosts import Address, Host, Process
from kube.simulation.network.objects import DOMAIN, ClusterObjects
from kube.simulation.network.routes import ServiceRoutes
from kube.simulation.network.stack import OUTSIDE_ADVICE, TEST_HOST_NAME, HostGoneError, NetworkStack, Router
from kube.simulation.network.tcp import PacketLostError, build_os_error

LATENCY_SECONDS: Final = (0.0005, 0.0025)
"""The range of a connection's latency in each direction."""
SYNC_DELAY_SECONDS: Final = (0.05, 1.0)
"""The range of the time until a node applies a change. kube-proxy syncs at most once per second by default."""
_DNS_TIMEOUT_SECONDS: Final = 10.0
"""glibc makes two attempts of five seconds."""
_TEST: Final = ""
"""The node name of the test's own host."""


class ClusterNetwork(Router):
    """Implements ``kube.cri.programs.virtual_network.VirtualNetwork``."""

    def __init__(
        self,
        stack: NetworkStack,
        client: TypedClient,
        nodes: Mapping[str, KubeletNode],
        clock: Clock,
        rng: SeededRandom,
    ) -> None:
        super().__init__()
        self._stack = stack
        self._nodes = nodes
        self._rng = rng
        self._objects = ClusterObjects(stack.timeline)
        self.faults = TrafficFaults(self._objects, stack.timeline)
        self._tasks = TaskOwner("network")
        self._informers: dict[type[Any], SharedInformer[Any]] = {
            kind: SharedInformer(
                client.transport, ListWatchScope(client.resource(kind)), clock=clock, rng=rng, latest=True
            )
            for kind in self._objects.handlers
        }
        self._hosts_by_uid: dict[str, Host] = {}
        self._hosts_by_ip = {stack.test_host.ip: stack.test_host}
        self._current_routes = ServiceRoutes(_TEST, "", rng)
        """The rules without any delay."""
        self._routes = {_TEST: ServiceRoutes(_TEST, "", rng)}
        """The rules of the test's host, and of each node that has run a program."""
        self._syncing: set[str] = set()

    def start(self) -> None:
        self._stack.clusters.append(self)
        for kind, informer in self._informers.items():
            informer.listen(partial(self._on_object_changed, kind))
            self._tasks.start(informer.run(), name=kind.__name__)

    async def aclose(self) -> None:
        for uid in tuple(self._hosts_by_uid):
            self.remove_pod(uid)
        self._stack.clusters.remove(self)
        await self._tasks.aclose()

    # Pods

    def create_process(self, pod: PodSandboxConfig, container: str, node: str, ip: str) -> Process:
        host = self._hosts_by_uid.get(pod.uid)
        if host is None:
            host = Host(pod.name, ip, namespace=pod.namespace, node=node, uid=pod.uid)
            self._hosts_by_uid[pod.uid] = self._hosts_by_ip[ip] = host
            self._stack.routers[host] = self
            self._ensure_routes(node)
        return self._stack.create_process(host, f"container {container} of {host}")

    def remove_pod(self, uid: str) -> None:
        if host := self._hosts_by_uid.pop(uid, None):
            for process in tuple(host.processes):
                process.kill()
            del self._stack.routers[host]
            if self._hosts_by_ip.get(host.ip) is host:
                del self._hosts_by_ip[host.ip]

    def power_off(self, node: str) -> None:
        hosts = [host for host in self._hosts_by_uid.values() if host.node == node]
        self._stack.timeline.record(f"node {node} lost power")
        for host in hosts:
            host.has_power = False
            self.remove_pod(host.uid)

    async def dial_from_node(self, uid: str, port: int) -> Streams:
        host = self._hosts_by_uid.get(uid)
        if host is None:
            raise build_os_error(errno.ECONNREFUSED)
        return await asyncio.open_connection(sock=self._stack.connect_from_node(host, (host.ip, port)))

    # Service rules

    def _ensure_routes(self, node: str) -> None:
        if node not in self._routes:
            routes = self._routes[node] = ServiceRoutes(node, self._objects.get_zone(node), self._rng)
            for kind in (Service, EndpointSlice):
                for each in self._informers[kind].lister.list():
                    routes.track_change(None, each)
            routes.sync()

    def _on_object_changed(self, kind: type[Any], old: Any, new: Any) -> None:
        if old is new is None:
            return
        self._objects.handlers[kind](old, new)
        if kind in (Service, EndpointSlice):
            self._current_routes.track_change(old, new)
            for node, routes in self._routes.items():
                routes.track_change(old, new)
                if node not in self._syncing:
                    self._syncing.add(node)
                    self._tasks.start(self._sync_after_delay(node), name=f"sync {node}")

    async def _sync_after_delay(self, node: str) -> None:
        await asyncio.sleep(self._rng.uniform(*SYNC_DELAY_SECONDS))
        while self._is_cut_from_api(node):  # noqa: ASYNC110  # kube-proxy retries its watches too
            await asyncio.sleep(SYNC_DELAY_SECONDS[1])
        self._syncing.remove(node)
        routes = self._routes[node]
        routes.tracker.on_zone_changed(self._objects.get_zone(node))
        for name, address in routes.sync():
            if not self._is_down(node):
                pod, _ = self._objects.pod_ips.get(address[0], address)
                self._stack.timeline.record(
                    f"{node or 'the test'} stops routing Service {name.service} to {pod}"
                )

    def _is_down(self, node: str) -> bool:
        return node != _TEST and (node not in self._nodes or self._nodes[node].ref is None)

    def _is_cut_from_api(self, node: str) -> bool:
        if node == _TEST or self._is_down(node):
            return False
        return isinstance(self._nodes[node].kubelet_endpoint, UnreachableKubelet)

    def _require_power(self, node: str) -> None:
        if self._is_down(node):
            raise PacketLostError(f"node {node} is down")

    # Router

    async def resolve(self, source: Host, name: str) -> list[str]:
        """A successful lookup takes no time. Otherwise, a run would depend on caches that expire on real time."""
        if denial := self._objects.explain_dns_denial(source):
            self._stack.timeline.record_failure(f"{source} -> {name}: the lookup hangs, because {denial}")
            await asyncio.sleep(_DNS_TIMEOUT_SECONDS)
            raise socket.gaierror(socket.EAI_AGAIN, denial)
        ips, alias = self._objects.look_up(name, source.namespace)
        if not ips and not alias:
            await asyncio.sleep(LATENCY_SECONDS[1])  # a Service that was just created arrives meanwhile
            ips, alias = self._objects.look_up(name, source.namespace)
        if alias == TEST_HOST_NAME:
            return [self._stack.test_host.ip]
        if not ips:
            problem = f"no Service or ready pod has the name {alias or name}, seen from namespace {source.namespace}"
            is_in_cluster = any(
                (source.namespace, part) in self._objects.dns.services for part in name.split(".")[1:2]
            )
            if alias or ("." in name and not is_in_cluster):
                problem += f". {OUTSIDE_ADVICE}"
            raise socket.gaierror(socket.EAI_NONAME, problem)
        self._rng.shuffle(ips)  # as CoreDNS's loadbalance plugin does
        return ips

    def find_name(self, ip: str) -> str:
        names = self._objects.dns.reverse_lookup(ip)
        return f"{names[0]}.svc.{DOMAIN}" if names else ip

    def translate(self, source: Host, address: Address) -> Address:
        ip, port = address
        service = self._objects.service_ips.get(ip)
        if service == "kubernetes":
            raise build_os_error(
                errno.ENETUNREACH, "the API server has no address on virtual time: use pod.client"
            )
        routes, frontend = self._routes[source.node], address
        if node := self._objects.node_ips.get(ip):
            self._require_power(node)
            self._ensure_routes(node)
            routes, frontend = self._routes[node], ("", port)
        if source.node == _TEST and not routes.has_endpoints(frontend):
            # A test that has seen a Deployment become available expects to reach it.
            routes = self._current_routes
            routes.sync()
        endpoint = routes.choose_endpoint(source.ip, frontend, self._stack.loop.time())
        if endpoint is None and service is not None:
            raise PacketLostError(
                f"{source.node or source} has no rule for TCP port {port} of Service {service}"
            )
        return endpoint or address

    def find_host(self, source: Host, address: Address) -> Host:
        ip, port = address
        objects = self._objects
        if target := self._hosts_by_ip.get(ip):
            if denial := objects.explain_denial(source, target, port):
                raise PacketLostError(denial)
            return target
        if ip in objects.node_ips:
            self._require_power(objects.node_ips[ip])
            raise build_os_error(errno.ECONNREFUSED, f"{port} is not a node port")
        if ip not in objects.pod_ips:
            raise build_os_error(
                errno.ENETUNREACH, f"no pod or Service has the address {ip}. {OUTSIDE_ADVICE}"
            )
        name, node = objects.pod_ips[ip]
        self._require_power(node)
        if any(pod.status.pod_ip == ip and is_pod_active(pod) for pod in objects.pods.values()):
            raise build_os_error(errno.ECONNREFUSED, f"{name} runs no program: is its image in programs=?")
        raise HostGoneError(f"pod {name} is gone")

    def draw_latency(self) -> float:
        return self._rng.uniform(*LATENCY_SECONDS)

    def get_delay(self, source: Host, target: Host) -> float:
        if not target.has_power:
            self._require_power(target.node)
        return self.faults.get_delay(source, target) if self.faults.active and source is not target else 0.0
