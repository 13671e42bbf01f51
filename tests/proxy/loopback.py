"""A node's network that needs no privileges."""

import json
import socket
from types import SimpleNamespace


class LoopbackNode:
    """Each address that a proxier binds becomes a free port of 127.0.0.1, and ``ip`` only pretends."""

    def __init__(self):
        self.ips, self.commands = [], []
        self.error = b""
        self._sockets = {}

    @property
    def bound(self):
        """The actual address for each wanted one."""
        return {wanted: each.getsockname() for wanted, each in self._sockets.items() if each.fileno() != -1}

    async def open_socket(self, _family=socket.AF_INET, kind=socket.SOCK_STREAM):
        node = self

        class Redirected(socket.socket):
            def bind(self, address):
                if address in node.bound:
                    raise OSError("the address is in use")
                super().bind(("127.0.0.1", 0))
                node._sockets[address] = self

        made = Redirected(socket.AF_INET, kind)
        made.setblocking(False)
        return made

    async def spawn(self, *command, **_):
        async def communicate():
            output = json.dumps([{"addr_info": [{"local": each} for each in self.ips]}])
            return b"" if self.error else output.encode(), self.error

        self.commands.append(command)
        return SimpleNamespace(communicate=communicate)
