"""Puts psycopg on the in-memory network, although libpq opens its sockets from C.

libpq is pointed at a real socket on the loopback interface, whose data a tunnel copies to and from an in-memory
connection. psycopg waits in Python, so that can happen on virtual time.
"""

import inspect
import os
import socket
import sys
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kube.simulation.network.options import read_options
from kube.simulation.network.stack import LOOPBACK
from kube.simulation.network.tcp import WINDOW_BYTES, ConnectedSocket
from kube.simulation.patches.loop import get_loop
from kube.simulation.patches.sockets import is_for_host, warn_of_host
from kube.simulation.scope import use_real_functions

_DEFAULT_PORT: Final = 5432


class _Tunnel:
    def __init__(self, inner: ConnectedSocket) -> None:
        loop = get_loop()
        with use_real_functions():
            self._real = socket.create_server((LOOPBACK, 0))
        self._real.setblocking(False)
        self.port = self._real.getsockname()[1]
        self._is_listening = True
        self._inner = inner
        self._unsent = b""
        loop.tunnels[self] = None
        loop.native_sockets.tunnel_ports.add(self.port)

    def copy_data(self) -> None:
        inner = self._inner
        try:
            with suppress(BlockingIOError):
                if self._is_listening:
                    self._accept()
                while inner.window and not inner.is_closed:
                    inner.send(_require_data(self._real.recv(inner.window)))
            with suppress(BlockingIOError):
                while not (inner.is_closed or self._is_listening):
                    self._unsent = self._unsent or _require_data(inner.recv(WINDOW_BYTES))
                    self._unsent = self._unsent[self._real.send(self._unsent) :]
        except OSError, EOFError:
            inner.close()
        if inner.is_closed:
            self.close()
            del get_loop().tunnels[self]

    def _accept(self) -> None:
        connection, _ = self._real.accept()
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._real.close()
        self._real = connection
        self._is_listening = False

    def close(self) -> None:
        self._real.close()


def _require_data(data: bytes) -> bytes:
    if not data:
        raise EOFError
    return data


def connect(real: Any, cls: type, conninfo: str = "", **options: Any) -> Any:
    psycopg = sys.modules["psycopg"]
    for_psycopg = {name: options.pop(name) for name in inspect.signature(real).parameters if name in options}
    parameters = psycopg.conninfo.conninfo_to_dict(conninfo, **options)
    # libpq would read the host's environment variables instead of the container's.
    for option in psycopg.pq.Conninfo.get_defaults():
        if option.envvar and (value := os.environ.get(option.envvar.decode())):
            parameters.setdefault(option.keyword.decode(), value)
    attempt = partial(_attempt_connection, psycopg, partial(real, cls, **for_psycopg))
    *others, last = psycopg.conninfo.conninfo_attempts(parameters)
    for each in others:
        with suppress(psycopg.OperationalError):
            return attempt(each)
    return attempt(last)


def _attempt_connection(psycopg: Any, real: Any, parameters: dict[str, Any]) -> Any:
    loop = get_loop()
    address = parameters.get("hostaddr", ""), int(parameters.get("port") or _DEFAULT_PORT)
    if not address[0] or is_for_host(address):
        warn_of_host("Postgres")
        loop.native_sockets.is_watching = False
        return real(**parameters)
    try:
        timeout = psycopg.conninfo.timeout_from_conninfo(parameters)
        inner = loop.wait_for(partial(loop.network.connect, address), timeout)
    except TimeoutError:
        raise psycopg.errors.ConnectionTimeout("connection timeout expired") from None
    except OSError as error:
        raise psycopg.OperationalError(f"connection failed: {error}") from None
    connection = real(**parameters | {"hostaddr": LOOPBACK, "port": _Tunnel(inner).port})
    with socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as of_libpq:
        inner.set_options(read_options(of_libpq))
    return connection


def connect_through_class(real: Any, *arguments: Any, **options: Any) -> Any:
    """``psycopg.connect`` is the class method, bound at import."""
    return real.__self__.connect(*arguments, **options)


def wait_with(name: str) -> Any:
    """Chooses one of psycopg's ways to wait that is written in Python."""

    def wait(_: Any, *arguments: Any, **options: Any) -> Any:
        return inspect.unwrap(getattr(sys.modules["psycopg.waiting"], name))(*arguments, **options)

    return wait
