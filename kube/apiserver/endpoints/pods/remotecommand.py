"""Serves ``exec`` and ``attach`` to clients, using the Kubernetes remote command protocols over WebSocket and
SPDY.

Source of the semantics: k8s.io/cri-streaming/pkg/streaming/remotecommand and, for ``v5.channel.k8s.io``,
k8s.io/apiserver/pkg/util/proxy.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

lazy from aiohttp import web

from kube.api.types.core_v1 import PodAttachOptions, PodExecOptions
from kube.apiserver.http.messages import HttpRequest, HttpUpgrade, UpgradableConnection
from kube.apiserver.http.upgrade import background_receive_loop, upgrade_and_serve
from kube.base.unpatched import asyncio
from kube.base.wire.channels import Channel, SpdyChannels, SpdyTransport, WebSocketChannels
from kube.cri.streaming import Run

WEBSOCKET_PROTOCOLS: Final = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "channel.k8s.io",
    "base64.channel.k8s.io",
)
SPDY_PROTOCOLS: Final = ("v4.channel.k8s.io", "v3.channel.k8s.io", "v2.channel.k8s.io", "channel.k8s.io")
CHANNELS: Final = ("stdin", "stdout", "stderr", "error", "resize")
"""The channel names. The index is the WebSocket channel number, and the name is the SPDY stream type."""
STREAM_CREATION_TIMEOUT: Final = 30.0
"""The timeout for a SPDY client to open its streams."""

Command = PodExecOptions | PodAttachOptions


class RemoteTerminal:
    """The stdin, stdout and stderr of a remote exec or attach client. Implements ``kube.cri.streaming.Terminal``."""

    def __init__(self, channels: Mapping[str, Channel], *, is_tty: bool) -> None:
        self.is_tty = is_tty
        self.has_stdin = "stdin" in channels
        self._channels = channels

    async def read(self) -> bytes:
        channel = self._channels.get("stdin")
        return b"" if channel is None else await channel.read()

    async def write(self, data: bytes, *, error: bool = False) -> None:
        channel = self._channels.get("stderr" if error and not self.is_tty else "stdout")
        if channel is not None and data:
            await channel.write(data)

    async def wait_for_resize(self) -> tuple[int, int] | None:
        channel = self._channels.get("resize")
        data = b"" if channel is None else await channel.read()
        try:
            size = json.loads(data)
            return int(size["Width"]), int(size["Height"])
        except ValueError, KeyError, TypeError:
            return None


class RemoteCommandSession:
    """One exec or attach session, from the protocol upgrade to the final exit status.

    ``protocol`` is the negotiated subprotocol, or "".
    """

    def __init__(self, run: Run, options: Command, protocol: str) -> None:
        self._run = run
        self._options = options
        self._protocol = protocol

    def required_channels(self) -> tuple[str, ...]:
        options = self._options
        stderr = options.stderr and not options.tty
        flags = (options.stdin, options.stdout, stderr, True, options.tty)
        return tuple(name for name, is_used in zip(CHANNELS, flags, strict=True) if is_used)

    async def upgrade_connection_and_serve(
        self, connection: UpgradableConnection, request: HttpRequest, response: HttpUpgrade
    ) -> None:
        await upgrade_and_serve(
            connection,
            request,
            response,
            self._protocol,
            over_spdy=partial(self._serve_spdy, connection),
            over_websocket=partial(self._serve_websocket, connection),
        )

    async def _serve_websocket(self, connection: UpgradableConnection, socket: web.WebSocketResponse) -> None:
        numbers = {name: CHANNELS.index(name) for name in self.required_channels()}
        channels = WebSocketChannels(socket, self._protocol, numbers.values())
        with suppress(ConnectionError):
            await channels.send(min(number for number in numbers.values() if number), b"")
            with background_receive_loop(connection, channels.run(connection.transport)):
                await self._run_and_report_status(
                    {name: channels.channels[number] for name, number in numbers.items()}
                )
            await socket.close()

    async def _serve_spdy(self, connection: UpgradableConnection, pipe: SpdyTransport) -> None:
        found: dict[str, Channel] = {}
        complete = asyncio.Event()
        wanted = self.required_channels()
        if not self._protocol.startswith(("v3.", "v4.")):
            wanted = tuple(name for name in wanted if name != "resize")

        def on_channel_opened(channel: Channel) -> bool:
            name = channel.headers.get("streamtype", "")
            if name not in CHANNELS or name in found:
                return False
            found[name] = channel
            if all(each in found for each in wanted):
                complete.set()
            return True

        channels = SpdyChannels(pipe, on_channel_opened)
        with suppress(ConnectionError, TimeoutError), background_receive_loop(connection, channels.run()):
            async with asyncio.timeout(STREAM_CREATION_TIMEOUT):
                await complete.wait()
            await self._run_and_report_status(found)
            await channels.go_away()

    async def _run_and_report_status(self, channels: Mapping[str, Channel]) -> None:
        try:
            code = await self._run(RemoteTerminal(channels, is_tty=self._options.tty))
        except ConnectionError:
            raise
        except Exception as error:  # noqa: BLE001  # reported to the client
            why = f"error executing command in container: {error}"
            status = _failure_status(f"Internal error occurred: {why}", "InternalError", code=500)
        else:
            status = {"metadata": {}, "status": "Success"}
            if code:
                command = " ".join(getattr(self._options, "command", ()))
                why = f"error executing command [{command}], exit code {code}"
                details = {"causes": [{"reason": "ExitCode", "message": str(code)}]}
                why = f"command terminated with non-zero exit code: {why}"
                status = _failure_status(why, "NonZeroExitCode", details=details)
        if self._protocol.startswith(("v4.", "v5.")):
            await channels["error"].write(json.dumps(status).encode())
        elif "message" in status:
            await channels["error"].write(status["message"].encode())


def _failure_status(message: str, reason: str, **more: Any) -> dict[str, Any]:
    return {"metadata": {}, "status": "Failure", "message": message, "reason": reason, **more}
