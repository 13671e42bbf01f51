"""Gives processes the addresses that replace the names of Services in their variables and arguments."""

import errno
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from typing import Final

from kube.actors.network.programs.faults import TrafficFlow
from kube.actors.network.programs.listeners import ListenerKey, Listeners
from kube.actors.network.programs.lookups import API_SERVICE, Resolver
from kube.actors.network.programs.variables import list_variable_listeners, to_service_port
from kube.actors.network.programs.view import ClusterView, Peer
from kube.api.types.core_v1 import ServicePort
from kube.cri.programs.listeners import can_list_listeners
from kube.cri.programs.network import Address
from kube.cri.programs.peers import PeerDirectory
from kube.cri.programs.ports import LOOPBACK, has_listener
from kube.cri.programs.running import ProgramPod

_PRIVATE_IPS: Final = tuple(f"127.0.0.{number}" for number in range(2, 255))
"""A listener on one of these has a single client. macOS lacks them, so its pods share 127.0.0.1."""


class PeerLinks:
    """``fixed_ports`` has the pods that hold a port of the host. ``check_flows`` is called when clients begin to
    reach one of them directly.
    """

    def __init__(
        self,
        view: ClusterView,
        listeners: Listeners,
        resolver: Resolver,
        fixed_ports: Mapping[int, ProgramPod],
        check_flows: Callable[[tuple[TrafficFlow, ...]], None],
    ) -> None:
        self._view = view
        self._listeners = listeners
        self._resolver = resolver
        self._fixed_ports = fixed_ports
        self._check_flows = check_flows
        self._direct_clients: dict[ListenerKey, set[Peer]] = {}
        """The clients of each listener that is closed because the server holds its port."""
        self._relayed: dict[Peer, set[ListenerKey]] = {}
        """The closed listeners in place of which a client's hook has got another."""

    def open_directory(self, pod: ProgramPod) -> PeerDirectory:
        return PeerDirectory(
            partial(self._resolver.has_name, pod),
            partial(self._link_port, pod),
            partial(self._link_host, pod),
        )

    def remove_client(self, client: Peer) -> None:
        self._relayed.pop(client, None)
        for key, clients in tuple(self._direct_clients.items()):
            clients.discard(client)
            if not clients:
                del self._direct_clients[key]

    def relay_direct_link(self, pod: ProgramPod, ip: str, port: int) -> str:
        client = Peer.from_program(pod)
        for key, clients in self._direct_clients.items():
            if (key.ip, key.port) == (ip, port) and client in clients:
                if ip == LOOPBACK and self._is_served_at_own_port(key.name, port, pod):
                    return ""  # a pod of the Service may mean itself, as its exec probe does
                self._relayed.setdefault(client, set()).add(key)
                return key.name
        return ""

    def find_linked_name(self, pod: ProgramPod, ip: str, port: int) -> str:
        holder = self._fixed_ports.get(port)
        is_of_pod = holder is pod or port in (*pod.host_ports, *pod.declared_ports, *pod.target_ports)
        for each in list_variable_listeners(self._listeners, pod):
            # Outside Linux, each NAME_SERVICE_HOST is 127.0.0.1, so only the port tells which Service is meant.
            is_meant = ip != LOOPBACK or (
                not is_of_pod and self._is_served_at_own_port(each.key.name, port, holder)
            )
            if each.address[0] == ip and is_meant:
                return each.key.name
        return ""

    def list_direct_flows(self) -> tuple[TrafficFlow, ...]:
        flows = []
        for key, clients in self._direct_clients.items():
            direct = frozenset(each for each in clients if key not in self._relayed.get(each, ()))
            if direct and key.port in self._fixed_ports:
                flows.append(TrafficFlow(direct, self._fixed_ports[key.port], key.port))
        return tuple(flows)

    def hand_over_port(self, server: ProgramPod, port: int) -> set[str]:
        """Closes the listeners whose port the Service's own pod needs, and returns their IP addresses."""
        ips = set()
        for key, listener in tuple(self._listeners.by_key.items()):
            if key.ip and key.port == port and self._is_served_at_own_port(key.name, port, server):
                self._direct_clients.setdefault(key, set()).update(listener.clients)
                self._listeners.close(key)
                ips.add(key.ip)
        return ips

    def take_back_port(self, port: int) -> None:
        """Opens the listeners again, at the addresses on which no server listens."""
        for key in [each for each in self._direct_clients if each.port == port]:
            if key.ip != LOOPBACK or not self._is_taken(key.ip, port):
                with suppress(OSError):
                    self._listeners.add_clients(self._direct_clients[key], key, (key.ip, port))
                    del self._direct_clients[key]

    def _link_port(self, pod: ProgramPod, name: str, port: int) -> Address:
        routes = self._view.routes
        qualified = routes.look_up(name, pod.namespace)
        if qualified is None:
            raise LookupError("cluster DNS has no such name")
        if routes.find_route(qualified, port).error:  # as in db:$(DB_SERVICE_PORT)
            port = to_service_port(self._listeners, pod, port)
        if routes.find_route(qualified, port).error:
            raise LookupError("the Service has no such TCP port")
        return self._resolver.find_address(pod, pod.namespace, name, port)

    def _link_host(self, pod: ProgramPod, name: str) -> str:
        routes = self._view.routes
        qualified = routes.look_up(name, pod.namespace) or ""
        if external := routes.find_external_name(qualified):
            return external
        service = routes.find_service(qualified)
        ports = [each for each in service.spec.ports if each.protocol == "TCP"] if service else []
        if not ports or qualified == API_SERVICE[0]:
            raise LookupError("it has no TCP port that leads to pods")
        client = Peer.from_program(pod)
        known = [
            key.ip
            for key, listener in self._listeners.by_key.items()
            if key.ip and key.name == qualified and client in listener.clients
        ]
        ips = (*_PRIVATE_IPS, LOOPBACK)
        # If the server takes the port, the other addresses work only where it can be seen to listen.
        if not can_list_listeners() and any(map(_may_be_target_port, ports)):
            ips = (LOOPBACK, *_PRIVATE_IPS)
        numbers = [each.port for each in ports]
        for ip in (*known, *ips):
            with suppress(OSError):
                self._listen_on_own_ports(pod, qualified, numbers, ip)
                self._listen_on_variable_ports(pod, qualified, ip)
                return ip
        raise LookupError(f"the port {' or '.join(map(str, numbers))} of this host is in use, or needs root")

    def _listen_on_own_ports(self, pod: ProgramPod, name: str, ports: Sequence[int], ip: str) -> None:
        """Opens all listeners or none. Raises OSError."""
        direct_keys = []
        with ExitStack() as on_failure:
            for port in ports:
                key = ListenerKey(name, port, None if ip == LOOPBACK else pod.uid, ip)
                if ip == LOOPBACK and self._is_served_at_own_port(name, port, self._fixed_ports.get(port)):
                    direct_keys.append(key)
                    continue
                is_new = key not in self._listeners.by_key
                if is_new and self._is_taken(ip, port):
                    raise OSError(errno.EADDRINUSE, "the port is in use")
                self._listeners.ensure(pod, key, (ip, port))
                if is_new:
                    on_failure.callback(self._listeners.close, key)
            on_failure.pop_all()
        for key in direct_keys:
            self._direct_clients.setdefault(key, set()).add(Peer.from_program(pod))
        self._check_flows(self.list_direct_flows())

    def _listen_on_variable_ports(self, pod: ProgramPod, name: str, ip: str) -> None:
        """A program may combine the address with ``NAME_SERVICE_PORT``. Raises OSError."""
        for listener in list_variable_listeners(self._listeners, pod):
            address = ip, listener.address[1]
            if listener.key.name == name and address not in self._listeners.by_address:
                self._listeners.ensure(pod, listener.key._replace(alias_ip=ip), address)

    def _is_taken(self, ip: str, port: int) -> bool:
        if port in self._fixed_ports or (ip, port) in self._listeners.by_address:
            return True
        # On macOS and Windows, the bind would succeed, and take the connections of a server on 0.0.0.0.
        # On Linux it fails by itself, and this check would find the listeners of other pods.
        return ip == LOOPBACK and not can_list_listeners() and has_listener(port)

    def _is_served_at_own_port(self, name: str, port: int, pod: ProgramPod | None) -> bool:
        """Returns whether the name's ``port`` leads to the same port of the pod."""
        if pod is None or pod.spec is None:
            return False
        return self._view.find_target_port(name, port, pod.spec) == port


def _may_be_target_port(port: ServicePort) -> bool:
    return isinstance(port.target_port, str) or port.target_port == port.port
