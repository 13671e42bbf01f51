"""Puts Python's blocking sockets and look-ups on the in-memory network.

The real socket stays unconnected. It keeps the timeout and the options, and ``loop.stand_ins`` has its counterpart.
"""

import errno
import socket
import weakref
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any, Final

from kube.simulation.network.event_loop import is_tcp
from kube.simulation.network.findings import REAL_TIME_ADVICE
from kube.simulation.network.options import check_option, read_options
from kube.simulation.network.tcp import ConnectedSocket, build_os_error
from kube.simulation.patches.imports import IS_SHARED_IMPORT
from kube.simulation.patches.loop import get_loop
from kube.simulation.scope import SCOPE, use_real_functions

_DONT_WAIT: Final[int] = getattr(socket, "MSG_DONTWAIT", 0)
_DISCARD_PORT: Final = 9

# Look-ups


def get_address_info(  # noqa: PLR0917  # the real function's signature
    real: Any,
    host: Any,
    port: Any,
    family: int = 0,
    type: int = 0,  # noqa: A002  # the real function's signature
    proto: int = 0,
    flags: int = 0,
) -> Any:
    if flags & socket.AI_NUMERICHOST:
        return real(host, port, family, type, proto, flags)
    loop = get_loop()
    return loop.wait_for(
        partial(loop.getaddrinfo, host, port, family=family, type=type, proto=proto, flags=flags)
    )


def _resolve(name: str) -> list[str]:
    loop = get_loop()
    if name == socket.gethostname():
        return [loop.network.get_caller().host.ip]
    return loop.wait_for(partial(loop.network.resolve, name))


def get_host_by_name(_: Any, name: str) -> str:
    return _resolve(name)[0]


def get_host_entry(_: Any, name: str) -> tuple[str, list[str], list[str]]:
    ips = _resolve(name)
    found = get_loop().network.find_name(ips[0])
    return name if found == ips[0] else found, [], ips


def get_name_info(_: Any, address: Any, flags: int) -> tuple[str, str]:
    return get_loop().wait_for(partial(get_loop().getnameinfo, address, flags))


# Joining the network


def is_for_host(address: Any) -> bool:
    """Returns whether the address is a Unix socket's, or the test's own localhost without a simulated server."""
    if not isinstance(address, tuple):
        return True
    network = get_loop().network
    host = network.get_caller().host
    return host is network.test_host and _is_loopback(address) and address[1] not in host.listeners


def _is_loopback(address: Any) -> bool:
    return _resolve(address[0])[0].startswith("127.")


def _call_with_datagram_address(real: Any, sock: socket.socket, *arguments: Any) -> Any:
    """For a pod's localhost. As in a container where nothing listens, the sender gets no error."""
    *data, address = arguments
    if address[1] in get_loop().network.get_caller().localhost_ports:
        return _call_host(real, sock, *arguments)
    with use_real_functions():
        return real(sock, *data, ("localhost", _DISCARD_PORT))


def _call_host(real: Any, sock: socket.socket, *arguments: Any) -> Any:
    with use_real_functions():
        result = real(sock, *arguments)
    warn_of_host(arguments[-1])
    return result


def warn_of_host(address: object) -> None:
    get_loop().findings.warn(
        f"A blocking socket has reached {address} on the real host, where virtual time and faults do not "
        f"apply. Call it through a pod whose image rule has that address, or {REAL_TIME_ADVICE}."
    )


def _close_when_dropped(sock: socket.socket) -> None:
    loop = get_loop()
    stand_in = loop.stand_ins[sock]

    def close_unless_taken_over() -> None:
        if SCOPE.loop is loop and stand_in.fileno() not in vars(loop)["_transports"]:
            loop.call_soon(stand_in.close, context=loop.network.context)

    loop.cleanup.callback(weakref.finalize(sock, close_unless_taken_over).detach)


def connect(real: Any, sock: socket.socket, address: Any) -> None:
    loop = get_loop()
    if is_for_host(address):
        _call_host(real, sock, address)
        return
    if sock.type == socket.SOCK_DGRAM and _is_loopback(address):
        _call_with_datagram_address(real, sock, address)
        return
    if sock.gettimeout() == 0:
        raise loop.findings.refuse(
            "connect on a non-blocking socket", f"use asyncio's streams, or {REAL_TIME_ADVICE}"
        )
    loop.wait_for(partial(loop.sock_connect, sock, address), sock.gettimeout())
    _close_when_dropped(sock)
    if hasattr(sock, "do_handshake"):
        refuse_tls(real, None, sock)


def connect_with_status(_: Any, sock: socket.socket, address: Any) -> int:
    try:
        socket.socket.connect(sock, address)
    except socket.gaierror:
        raise
    except OSError as error:
        return error.errno or errno.EAGAIN
    return 0


def send_datagram(real: Any, sock: socket.socket, *arguments: Any) -> Any:
    if is_for_host(arguments[-1]):
        return _call_host(real, sock, *arguments)
    if not _is_loopback(arguments[-1]):
        raise get_loop().findings.refuse("sendto", f"the network has no UDP. Use TCP, or {REAL_TIME_ADVICE}")
    return _call_with_datagram_address(real, sock, *arguments)


def send_message(real: Any, sock: socket.socket, buffers: Any, *arguments: Any) -> Any:
    if len(arguments) == 3 and arguments[-1] is not None:
        return send_datagram(real, sock, buffers, *arguments)
    if sock in get_loop().stand_ins:
        return sock.send(b"".join(buffers))
    return real(sock, buffers, *arguments)


def refuse_tls(real: Any, context: Any, sock: socket.socket, *arguments: Any, **options: Any) -> Any:
    if sock in get_loop().stand_ins:
        raise get_loop().findings.refuse(
            "TLS on a blocking socket", f"turn TLS off, use an asyncio client, or {REAL_TIME_ADVICE}"
        )
    return real(context, sock, *arguments, **options)


def bind(real: Any, sock: socket.socket, address: Any) -> None:
    if IS_SHARED_IMPORT.get():  # urllib3 finds out in this way whether the host has IPv6
        real(sock, address)
        return
    loop = get_loop()
    loop.require_tcp(sock)
    listener = loop.network.bind(_resolve(address[0]), address[1], ExitStack())
    listener.set_options(read_options(sock))
    loop.stand_ins[sock] = listener
    _close_when_dropped(sock)


def listen(real: Any, sock: socket.socket, backlog: int = 128) -> None:
    if listener := get_loop().stand_ins.get(sock):
        listener.listen(backlog)
    else:
        real(sock, backlog)


def set_option(real: Any, sock: socket.socket, level: int, option: int, *value: Any) -> None:
    loop = get_loop()
    if is_tcp(sock):
        check_option((level, option), loop.findings)
    real(sock, level, option, *value)
    if stand_in := loop.stand_ins.get(sock):
        stand_in.setsockopt(level, option, value[0])


def close(real: Any, sock: socket.socket) -> None:
    if stand_in := get_loop().stand_ins.pop(sock, None):
        stand_in.close()
    real(sock)


# Sockets that have joined


def _with_stand_in(replacement: Any) -> Any:
    def call(real: Any, sock: socket.socket, *arguments: Any, **options: Any) -> Any:
        if stand_in := get_loop().stand_ins.get(sock):
            return replacement(sock, stand_in, *arguments, **options)
        return real(sock, *arguments, **options)

    return call


def call_stand_in(real: Any, sock: socket.socket, *arguments: Any) -> Any:
    stand_in = get_loop().stand_ins.get(sock)
    return getattr(stand_in, real.__name__)(*arguments) if stand_in else real(sock, *arguments)


def _wait(sock: socket.socket, stand_in: Any, is_ready: Callable[[], bool], flags: int = 0) -> None:
    timeout = 0 if flags & _DONT_WAIT else sock.gettimeout()
    if not get_loop().wait_until(lambda: is_ready() or stand_in.is_closed, timeout):
        raise build_os_error(errno.EWOULDBLOCK) if timeout == 0 else TimeoutError("timed out")
    if stand_in.is_closed:
        raise build_os_error(errno.EBADF)


@_with_stand_in
def accept(sock: socket.socket, listener: Any) -> tuple[socket.socket, Any]:
    _wait(sock, listener, listener.is_readable)
    connection, address = listener.accept()
    accepted = socket.socket()
    get_loop().stand_ins[accepted] = connection
    _close_when_dropped(accepted)
    return accepted, address


@_with_stand_in
def receive(sock: socket.socket, connection: ConnectedSocket, size: int, flags: int = 0) -> bytes:
    data = b""
    while len(data) < size:
        _wait(sock, connection, connection.is_readable, flags)
        chunk = connection.recv(size - len(data), flags)
        data += chunk
        if not chunk or not flags & socket.MSG_WAITALL:
            break
    return data


@_with_stand_in
def receive_into(sock: socket.socket, _: Any, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
    with memoryview(buffer).cast("B") as view:
        data = sock.recv(nbytes or len(view), flags)
        view[: len(data)] = data
    return len(data)


@_with_stand_in
def send(sock: socket.socket, connection: ConnectedSocket, data: Any, flags: int = 0) -> int:
    if not data:
        return 0
    _wait(sock, connection, connection.is_writable, flags)
    return connection.send(data)


@_with_stand_in
def send_all(sock: socket.socket, _: Any, data: Any, flags: int = 0) -> None:
    rest = memoryview(bytes(data))
    while rest:
        rest = rest[sock.send(rest, flags) :]


@_with_stand_in
def refuse_descriptor_use(*_: Any, **__: Any) -> None:
    raise get_loop().findings.refuse(
        "a socket's dup, detach, sendfile, recvfrom or recvmsg", f"use send and recv, or {REAL_TIME_ADVICE}"
    )
