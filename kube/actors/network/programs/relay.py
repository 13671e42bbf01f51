"""Chooses an endpoint for each connection to a listener, and forwards it."""

from collections.abc import Awaitable, Callable
from typing import Final

from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.network.programs.faults import ListenerFaults, TrafficFlow
from kube.actors.network.programs.listeners import Listener
from kube.actors.network.programs.refusals import explain_refusal, log_refusal
from kube.actors.network.programs.view import ClusterView
from kube.base.clock import Clock
from kube.cri.programs.network import Address, PortBackend
from kube.cri.programs.running import ProgramPod
from kube.proxy.network import ProcessNetworkNamespace
from kube.proxy.userspace.tcp import ForwardedConnection

_HOST_SOCKETS: Final = ProcessNetworkNamespace()


class Relay:
    def __init__(
        self,
        view: ClusterView,
        faults: ListenerFaults,
        find_backend: Callable[[ProgramPod, int], Awaitable[PortBackend | None]],
        real_nodes: RealNodeNetworkAccess,
        clock: Clock,
    ) -> None:
        self._view = view
        self._faults = faults
        self._find_backend = find_backend
        self._real_nodes = real_nodes
        self._clock = clock

    async def forward(self, listener: Listener, connection: ForwardedConnection) -> None:
        view = self._view
        name, port = listener.key.name, listener.key.port
        if not listener.is_used:  # an address from a variable or a node port had no lookup
            await view.wait_until_synced()
            await view.changes.wait_for_propagation(lambda: view.routes.find_route(name, port).endpoints)
            listener.is_used = True
        route = view.routes.find_route(name, port)
        listener.balancer.affinity_seconds = route.affinity_seconds
        now = self._clock.monotonic()
        denial = ""
        if route.endpoints:
            endpoint = listener.balancer.choose_endpoint(connection.client_ip, route.endpoints, now)
            denial = self._explain_denial(listener, endpoint)
            if not denial and await self._forward_to_endpoint(listener, connection, endpoint):
                return
            route = route._replace(endpoints=(endpoint,))
        error = denial or route.error or explain_refusal(view, listener.key, route)
        if error and error != listener.last_error:
            listener.last_error = error
            log_refusal(listener.key, error)

    def _explain_denial(self, listener: Listener, endpoint: Address) -> str:
        """A listener can't tell its clients apart, so all of them must be allowed."""
        if not self._view.has_policies:
            return ""
        reasons = sorted({self._view.explain_denial(each.uid, endpoint) for each in listener.clients})
        if len(reasons) > 1 and not reasons[0]:
            return f"{reasons[1]} for one of the pods that share this address. Give the others SERVICE:PORT"
        return "".join(reasons[:1])

    async def _forward_to_endpoint(
        self, listener: Listener, connection: ForwardedConnection, endpoint: Address
    ) -> bool:
        """Returns False if the endpoint has refused the connection."""
        ip, port = endpoint
        pods = tuple(self._view.programs_by_ip.get(ip, ()))
        if not pods:
            # The address means nothing in the host's network. Without real nodes, this fails at once.
            return await connection.forward_to(self._real_nodes, endpoint)
        pod = pods[0]
        if len(pods) > 1:  # they have hostNetwork
            listening = [each for each in pods if await self._find_backend(each, port)]
            pod = (listening or pods)[0]
        self._faults.track(connection, TrafficFlow(listener.clients, pod))
        try:
            if self._faults.active and not await connection.wait_for_handshake():
                return True
            backend = await self._find_backend(pod, port)
            if backend is not None and await _forward_to_backend(connection, backend):
                return True
            pod.refused_ports.add(port)
            return False
        finally:
            self._faults.forget(connection)


async def _forward_to_backend(connection: ForwardedConnection, backend: PortBackend) -> bool:
    connections = {} if backend.program is None else backend.program.connections
    connections[connection] = None
    try:
        return await connection.forward_to(_HOST_SOCKETS, backend.address)
    finally:
        del connections[connection]
