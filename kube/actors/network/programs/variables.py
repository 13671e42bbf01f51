"""The listeners behind variables such as ``DB_SERVICE_HOST`` and ``DB_SERVICE_PORT``."""

import errno
import socket
from functools import cache
from ipaddress import IPv4Network
from typing import Final
from zlib import crc32

from kube.actors.network.programs.listeners import Listener, ListenerKey, Listeners
from kube.actors.network.programs.view import Peer
from kube.cri.programs.listeners import can_list_listeners
from kube.cri.programs.running import ProgramPod

_SERVICE_IPS: Final = IPv4Network("127.64.0.0/10")


@cache
def _can_bind_service_ips() -> bool:
    """Some sandboxes give the loopback interface only 127.0.0.1."""
    with socket.socket() as probe:
        try:
            probe.bind((str(_SERVICE_IPS[1]), 0))
        except OSError as error:
            return error.errno != errno.EADDRNOTAVAIL
    return True


def build_variable_key(name: str, port: int, owner: str | None) -> ListenerKey:
    """On Linux, each Service has its own loopback address. With 127.0.0.1, a client that assumes the usual port
    would reach the machine's own server.
    """
    if not can_list_listeners() or not _can_bind_service_ips():
        return ListenerKey(name, port, owner)
    ip = _SERVICE_IPS[crc32(name.encode()) % _SERVICE_IPS.num_addresses]
    return ListenerKey(name, port, owner, alias_ip=str(ip))


def list_variable_listeners(listeners: Listeners, pod: ProgramPod) -> list[Listener]:
    client = Peer.from_program(pod)
    return [
        listener
        for key, listener in listeners.by_key.items()
        if client in listener.clients and key == build_variable_key(key.name, key.port, key.owner)
    ]


def to_service_port(listeners: Listeners, pod: ProgramPod, port: int) -> int:
    """Returns the Service's own port for the value of one of the pod's variables. Other ports stay."""
    return next(
        (each.key.port for each in list_variable_listeners(listeners, pod) if each.address[1] == port), port
    )
