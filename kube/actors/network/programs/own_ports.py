"""Serves ``$DB_SERVICE_HOST:5432`` while the Service's own pod holds that port, but listens only on 127.0.0.1."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from kube.actors.network.programs.listeners import Listener, ListenerKey
from kube.actors.network.programs.variables import build_variable_key
from kube.cri.programs.listening_sockets import select_listening
from kube.cri.programs.network import Address
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.running import ProgramPod


class OwnPortListeners:
    """Pods share these listeners, so they are kept from the Python hook, which gets one for each pod."""

    def __init__(
        self, fixed_ports: Mapping[int, ProgramPod], create: Callable[[ListenerKey, Address], Listener]
    ) -> None:
        self._fixed_ports = fixed_ports
        self._create = create
        self._open: dict[ListenerKey, Listener] = {}

    def update(self, others: Sequence[Listener], endpoints: Sequence[Address]) -> None:
        """``others`` are the listeners for one name and port, and ``endpoints`` are those that serve it."""
        key = build_variable_key(others[0].key.name, others[0].key.port, None)
        holder = self._fixed_ports.get(key.port)
        if holder is None or not any((ip, key.port) in endpoints for ip in holder.ips):
            if key in self._open:
                self._open.pop(key).close()
            return
        of_server = LOOPBACK, key.port
        of_service = key.alias_ip, key.port
        # Before the server has bound the port, a listener would keep it from binding 0.0.0.0.
        if key not in self._open and select_listening([of_server, of_service]) == [of_server]:
            with suppress(OSError):
                self._open[key] = self._create(key, of_service)
        if key in self._open:
            self._open[key].clients = frozenset(client for each in others for client in each.clients)

    def close_released(self) -> None:
        """Frees the ports that no pod holds any more."""
        for key in [each for each in self._open if each.port not in self._fixed_ports]:
            self._open.pop(key).close()

    def close(self) -> None:
        while self._open:
            self._open.popitem()[1].close()
