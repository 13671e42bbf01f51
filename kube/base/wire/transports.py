"""Ends connections that may use TLS.

If ``close`` is called on a TLS transport that is already closing, asyncio detaches the transport from its connection.
A later ``abort`` then does nothing or, depending on the patch release of Python, raises AttributeError.
"""

from contextlib import suppress

from kube.base.unpatched import asyncio


def close_transport(transport: asyncio.Transport | None) -> None:
    """Closes the connection after its buffered data has been sent, so that it can still be aborted."""
    if transport is not None and not transport.is_closing():
        transport.close()


def abort_transport(transport: asyncio.Transport | None) -> None:
    """If a library has detached the transport, its connection ends at the TLS shutdown timeout instead."""
    if transport is not None:
        with suppress(AttributeError):
            transport.abort()
