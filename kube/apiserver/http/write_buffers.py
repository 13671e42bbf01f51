"""Limits what a stream's connection buffers for a client that does not read."""

import socket
from contextlib import suppress
from typing import Final

from kube.base.unpatched import asyncio

_TRANSPORT_BYTES: Final = 4 * 1024
"""A stream is congested when more than this is waiting in the transport. The default for TLS is 512 KiB."""
_UNSENT_BYTES: Final = 128 * 1024
"""The kernel's limit for unsent bytes. Without it, a stalled client takes megabytes of kernel memory."""


def shrink_write_buffers(transport: asyncio.Transport | None) -> None:
    if transport is None or transport.is_closing():
        return
    transport.set_write_buffer_limits(_TRANSPORT_BYTES)
    option, connected = getattr(socket, "TCP_NOTSENT_LOWAT", None), transport.get_extra_info("socket")
    if option is not None and connected is not None:
        with suppress(OSError):  # not a TCP socket, or already reset
            connected.setsockopt(socket.IPPROTO_TCP, option, _UNSENT_BYTES)
