"""Limits and inspects what a connection buffers for a client that reads slowly."""

import selectors
import socket
from contextlib import suppress
from typing import Final

from kube.base.unpatched import asyncio

_TRANSPORT_BYTES: Final = 4 * 1024
"""A stream is congested when more than this is waiting in the transport. The default for TLS is 512 KiB."""
_UNSENT_BYTES: Final = 128 * 1024
"""The kernel's limit for unsent bytes. Without it, a stalled client takes megabytes of kernel memory."""
_SELECTOR: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)


def shrink_write_buffers(transport: asyncio.Transport | None) -> None:
    if transport is None or transport.is_closing():
        return
    transport.set_write_buffer_limits(_TRANSPORT_BYTES)
    option, connected = getattr(socket, "TCP_NOTSENT_LOWAT", None), transport.get_extra_info("socket")
    if option is not None and connected is not None:
        with suppress(OSError):  # not a TCP socket, or already reset
            connected.setsockopt(socket.IPPROTO_TCP, option, _UNSENT_BYTES)


def is_tls_backed_up(transport: asyncio.Transport | None) -> bool:
    """Returns whether a TLS transport may hold bytes that the kernel has not taken. Closing it would discard them after
    its shutdown timeout. It does not report the buffer beneath TLS, but that is empty unless the socket is full.
    """
    if transport is None or transport.is_closing() or transport.get_extra_info("ssl_object") is None:
        return False
    if transport.get_write_buffer_size():
        return True
    with suppress(OSError, ValueError), _SELECTOR() as selector:  # it may have no real socket
        selector.register(transport.get_extra_info("socket"), selectors.EVENT_WRITE)
        return not selector.select(0)
    return False
