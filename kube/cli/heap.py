"""Tunes the garbage collector and gives freed memory back to the system, in a process that belongs to the cluster.

The C library keeps free memory that lies between objects in use. After a compaction of the store's history,
that is a good part of it. An embedded cluster does not touch its program's heap.
"""

import asyncio
import ctypes
from collections.abc import Callable
from typing import Final

GC_THRESHOLDS: Final = (20_000, 125, 100)
"""A server with many long-lived objects pays for each collection, and all requests wait for it: 5 ms for 20,000 young
objects.
"""
TRIM_SECONDS: Final = 30.0
"""A trim takes up to 10 ms if it frees tens of megabytes, and next to nothing if there is nothing to free."""


def trimmer() -> Callable[[int], int] | None:
    """Returns glibc's malloc_trim, which takes the bytes to leave at the top of the heap. None without glibc."""
    try:
        trim: Callable[[int], int] = ctypes.CDLL(None).malloc_trim
    except (AttributeError, OSError, TypeError):  # the last one on Windows
        return None
    return trim


async def tend_heap() -> None:
    """Trim regularly until cancelled. Returns at once if the C library has no malloc_trim."""
    await asyncio.sleep(TRIM_SECONDS)
    trim = trimmer()
    while trim is not None:
        trim(0)
        await asyncio.sleep(TRIM_SECONDS)
