"""Proxies that forward all connections to one server, whatever address the client asked for."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from urllib.parse import urlsplit


class Proxy:
    """``asked`` has the addresses that clients asked for, and ``logins`` their credentials."""

    def __init__(self, server: str) -> None:
        self.target = urlsplit(server)
        self.asked: list[str] = []
        self.logins: list[str] = []
        self.refusal = 0
        self.port = 0

    @asynccontextmanager
    async def serve(self, context: ssl.SSLContext | None = None) -> AsyncIterator[Proxy]:
        server = await asyncio.start_server(self.meet, "127.0.0.1", 0, ssl=context)
        self.port = server.sockets[0].getsockname()[1]
        try:
            yield self
        finally:
            server.close()

    async def meet(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        onward = None
        try:
            first = await self.greet(reader, writer)
            back, onward = await asyncio.open_connection(self.target.hostname, self.target.port)
            onward.write(first)
            async with asyncio.TaskGroup() as both:
                both.create_task(pump(reader, onward))
                both.create_task(pump(back, writer))
        except OSError, EOFError, ExceptionGroup:
            pass  # the client has gone
        finally:
            for each in filter(None, (onward, writer)):
                each.close()

    async def greet(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bytes:
        raise AssertionError


class HTTPProxy(Proxy):
    async def greet(self, reader, writer):
        head = await reader.readuntil(b"\r\n\r\n")
        method, target, _ = head.split(b"\r\n", 1)[0].decode().split()
        self.asked.append(target)
        self.logins += [
            line.partition(": ")[2]
            for line in head.decode().splitlines()
            if line.lower().startswith("proxy-authorization")
        ]
        if self.refusal:
            writer.write(b"HTTP/1.1 %d No\r\nContent-Length: 0\r\n\r\n" % self.refusal)
            raise EOFError
        if method != "CONNECT":
            return head
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        return b""


class SOCKS5Proxy(Proxy):
    password = ""

    async def greet(self, reader, writer):
        version, count = await reader.readexactly(2)
        assert version == 5
        methods = await reader.readexactly(count)
        wanted = 2 if self.password else 0
        writer.write(bytes((5, wanted if wanted in methods else 255)))
        if wanted not in methods:
            raise EOFError
        if self.password:
            await reader.readexactly(1)
            name, password = [
                (await reader.readexactly((await reader.readexactly(1))[0])).decode() for _ in "ab"
            ]
            self.logins.append(f"{name}:{password}")
            writer.write(bytes((1, password != self.password)))
            if password != self.password:
                raise EOFError
        _, command, _, kind = await reader.readexactly(4)
        assert command == 1
        size = {1: 4, 4: 16}.get(kind) or (await reader.readexactly(1))[0]
        host = await reader.readexactly(size)
        port = int.from_bytes(await reader.readexactly(2), "big")
        self.asked.append(f"{host.decode() if kind == 3 else host.hex()}:{port}")
        writer.write(bytes((5, self.refusal, 0, 3, 4)) + b"here" + b"\0\0")
        if self.refusal:
            raise EOFError
        return b""


async def pump(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    while piece := await source.read(65536):
        target.write(piece)
    target.close()
