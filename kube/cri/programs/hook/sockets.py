"""Patches ``_socket``. It lies below ``socket``, asyncio, Trio and gevent, so one patch serves all of them."""

from __future__ import annotations

import _socket
import errno
import os
import sys
from _socket import (
    AF_INET,
    AF_INET6,
    SOCK_STREAM,
    gaierror,
    getaddrinfo,
    gethostbyaddr,
    gethostbyname,
    gethostbyname_ex,
)
from _socket import socket as native_socket

from .node import LOCAL_HOSTS, NodeClient

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# The properties of socket.socket convert these to enums, which takes longer than the rest of the hook.
_get_family = vars(native_socket)["family"].__get__
_get_type = vars(native_socket)["type"].__get__


def patch_sockets(node: NodeClient, hostname: str) -> None:
    methods = _build_socket_methods(node)
    resolver = _Resolver(node)
    functions: dict[str, object] = {
        "gethostbyname": resolver.gethostbyname,
        "gethostbyname_ex": resolver.gethostbyname_ex,
        "gethostbyaddr": resolver.gethostbyaddr,
        "gethostname": hostname.__str__,
    }
    vars(_socket).update(functions, getaddrinfo=resolver.getaddrinfo)
    vars(_socket)["socket"] = type("socket", (native_socket,), {"__slots__": (), **methods})
    vars(_socket)["SocketType"] = _socket.socket
    if module := sys.modules.get("socket"):  # a .pth file has imported it
        vars(module).update(functions)
        for name, method in methods.items():
            setattr(module.socket, name, method)


def translate(ask: Callable[[Any, int, bool], tuple[str, int]], sock: Any, address: Any) -> Any:
    """Leaves a malformed address alone, so that the socket raises its usual error."""
    family = _get_family(sock)
    if family not in (AF_INET, AF_INET6) or not isinstance(address, tuple) or len(address) < 2:
        return address
    if not (isinstance(address[0], (str, bytes)) and isinstance(address[1], int) and 0 <= address[1] < 65536):
        return address
    host, port = ask(address[0], address[1], _get_type(sock) == SOCK_STREAM)
    if family == AF_INET6 and host == "127.0.0.1" != address[0]:
        host = "::ffff:127.0.0.1"
    return (host, port, *address[2:])


def _route(node: NodeClient, sock: Any, address: Any) -> Any:
    """A client that has bound 0.0.0.0 is on loopback too. To reach another machine, it needs a new socket."""
    target = translate(node.route, sock, address)
    is_translated_tcp = target is not address and _get_type(sock) == SOCK_STREAM
    if (
        is_translated_tcp
        and os.name != "nt"
        and not _is_loopback(target[0])
        and _is_loopback(sock.getsockname()[0])
    ):
        unbound = native_socket(_get_family(sock), SOCK_STREAM)
        unbound.setblocking(sock.gettimeout() is None)
        os.dup2(unbound.fileno(), sock.fileno(), inheritable=False)
        unbound.close()
    return target


def _is_loopback(host: str) -> bool:
    return host in LOCAL_HOSTS or host.startswith(("127.", "::ffff:127."))


def _bind(sock: Any, wanted: Any, address: Any) -> None:
    is_moved = address is not wanted and address[0] == "::ffff:127.0.0.1" != wanted[0]
    if not (is_moved and sock.getsockopt(_socket.IPPROTO_IPV6, _socket.IPV6_V6ONLY)):
        native_socket.bind(sock, address)
        return
    try:
        native_socket.bind(sock, ("::1", address[1]))
    except OSError as error:
        if error.errno != errno.EADDRNOTAVAIL:
            raise
        # Linux without IPv6 addresses still accepts "::", so servers expect to succeed. They bind 127.0.0.1 as well.
        sock.setsockopt(_socket.IPPROTO_IPV6, _socket.IPV6_V6ONLY, 0)
        native_socket.bind(sock, ("::ffff:127.255.255.254", address[1]))


def _build_socket_methods(node: NodeClient) -> dict[str, object]:
    def connect(sock: Any, address: Any) -> None:
        native_socket.connect(sock, _route(node, sock, address))

    def connect_ex(sock: Any, address: Any) -> int | None:
        try:
            return native_socket.connect_ex(sock, _route(node, sock, address))
        except ConnectionRefusedError as error:
            return error.errno

    def sendto(sock: Any, data: Any, *arguments: Any) -> int:
        address = [translate(node.route, sock, each) for each in arguments[-1:]]
        return native_socket.sendto(sock, data, *arguments[:-1], *address)

    def bind(sock: Any, address: Any) -> None:
        _bind(sock, address, translate(node.bind, sock, address))
        is_tcp = _get_family(sock) in (AF_INET, AF_INET6) and _get_type(sock) == SOCK_STREAM
        if is_tcp and address[1] == 0:
            node.ask("add_port", sock.getsockname()[1], str(address[0]))

    return {"connect": connect, "connect_ex": connect_ex, "sendto": sendto, "bind": bind}


class _Resolver:
    def __init__(self, node: NodeClient) -> None:
        self._node = node

    def getaddrinfo(  # noqa: PLR0917  # the original's signature
        self,
        host: Any,
        port: Any,
        family: int = 0,
        type: int = 0,  # noqa: A002  # the original's name
        proto: int = 0,
        flags: int = 0,
    ) -> list[Any]:
        name, ips = (host, []) if flags & _socket.AI_NUMERICHOST else self._node.look_up(host)
        if not ips:
            return getaddrinfo(name, port, family, type, proto, flags)
        canonical = name if flags & _socket.AI_CANONNAME else ""
        return [
            (*each[:3], canonical, each[4])
            for ip in _select_family(ips, family)
            for each in getaddrinfo(ip, port, family, type, proto, _socket.AI_NUMERICHOST)
        ]

    def gethostbyname(self, host: str) -> str:
        name, ips = self._node.look_up(host)
        return _select_family(ips, AF_INET)[0] if ips else gethostbyname(name)

    def gethostbyname_ex(self, host: str) -> tuple[str, list[str], list[str]]:
        name, ips = self._node.look_up(host)
        return (name, [], _select_family(ips, AF_INET)) if ips else gethostbyname_ex(name)

    def gethostbyaddr(self, host: str) -> tuple[str, list[str], list[str]]:
        name, ips = self._node.look_up(host)
        return (name, [], ips[:1]) if ips else gethostbyaddr(name)


def _select_family(ips: list[str], family: int) -> list[str]:
    selected = [ip for ip in ips if not family or (":" in ip) == (family == AF_INET6)]
    if not selected:
        raise gaierror(_socket.EAI_NONAME, "No address associated with hostname")
    return selected
