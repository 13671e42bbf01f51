"""Keeps one test's cancelled gRPC call from breaking the later tests on Windows.

There, grpcio's only poller thread dies if it delivers an event to a closed loop. Elsewhere it goes on.
"""

import asyncio
import sys
import threading


def ignore_on_closed_loops() -> None:
    if sys.platform != "win32":
        return
    call_soon = asyncio.ProactorEventLoop.call_soon_threadsafe

    def call_unless_closed(loop, *arguments, **keywords):
        try:
            return call_soon(loop, *arguments, **keywords)
        except RuntimeError:
            if "_poll_wrapper" not in threading.current_thread().name:
                raise

    asyncio.ProactorEventLoop.call_soon_threadsafe = call_unless_closed
