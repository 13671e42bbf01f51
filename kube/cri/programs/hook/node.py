"""The hook's client for the node's control channel. ``HookSession`` describes the responses."""

from __future__ import annotations

import errno
import os
from _socket import EAI_NONAME, gaierror, socket
from time import monotonic

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

LOCAL_HOSTS = ("127.0.0.1", "::1", "localhost")
_WILDCARD_HOSTS = ("", "0.0.0.0", "::")
_CACHE_SECONDS = 1.0
_MAX_CACHED_RESPONSES = 1024


class NodeClient:
    """Methods block, and raise OSError. Each request has its own connection, so threads and forks need no lock."""

    def __init__(self, key: str) -> None:
        self._key = key
        self._address = "127.0.0.1", int(key.partition(":")[0])
        self._cache: dict[tuple[object, ...], tuple[float, Any]] = {}

    def look_up(self, host: Any) -> tuple[Any, list[str]]:
        """Returns the canonical name and its IP addresses, or without any the name for the host's resolver."""
        text = _decode(host)
        if not isinstance(text, str) or text in LOCAL_HOSTS or text in _WILDCARD_HOSTS:
            return host, []
        response = self._ask_cached("look_up", text)
        if response is None:
            raise gaierror(EAI_NONAME, "Name or service not known")
        return response[0], response[1]

    def route(self, host: Any, port: int, is_tcp: bool = True) -> tuple[str, int]:
        """Returns the address to connect to."""
        response = self._ask_cached("route", _decode(host), port, is_tcp)
        if response is None:
            self.look_up(host)
            code = errno.ECONNREFUSED if is_tcp else errno.ENETUNREACH
            raise OSError(code, os.strerror(code))
        return response[0], response[1]

    def bind(self, host: Any, port: int, is_tcp: bool = True) -> tuple[str, int]:
        """Returns the address to bind."""
        if not port and host in LOCAL_HOSTS:
            return host, port
        host, port = self.ask("bind", _decode(host), port, is_tcp)
        self._cache.clear()  # localhost may now lead to another port
        return host, port

    def _ask_cached(self, *request: object) -> Any:
        expiry, response = self._cache.get(request, (0.0, None))
        if response is None or expiry < monotonic():
            response = self.ask(*request)
            if len(self._cache) >= _MAX_CACHED_RESPONSES:
                self._cache.clear()
            self._cache[request] = monotonic() + _CACHE_SECONDS, response
        return response

    def ask(self, *request: object) -> Any:
        import json

        connection = socket()
        line = b""
        try:
            connection.settimeout(None)
            connection.connect(self._address)
            connection.sendall(json.dumps([self._key, *request]).encode() + b"\n")
            while not line.endswith(b"\n") and (chunk := connection.recv(65536)):
                line += chunk
        finally:
            connection.close()
        error, result = json.loads(line) if line else (True, "the cluster has stopped")
        if error is not None:
            raise OSError(errno.ENETDOWN, f"kube-actors: {result}")
        return result


def _decode(host: Any) -> Any:
    return host.decode("latin-1") if isinstance(host, bytes) else host
