"""Tunes the garbage collector and returns freed memory to the OS, in a process that is dedicated to the
cluster.

glibc does not return free memory in the middle of the heap to the OS by itself. Compacting the store's
history frees a lot of such memory. Embedded clusters do not use this module.
"""

import asyncio
import ctypes
from collections.abc import Callable
from typing import Final

GC_THRESHOLDS: Final = (20_000, 125, 100)
"""High thresholds make collections rare, because each one pauses all requests (5 ms for 20,000 young objects)."""
TRIM_SECONDS: Final = 30.0
"""The interval between calls to malloc_trim, which returns free memory to the OS. A call takes up to 10 ms,
and almost no time if there is little to free.
"""


def find_malloc_trim() -> Callable[[int], int] | None:
    """Returns glibc's malloc_trim, or None without glibc. Its argument is the number of bytes to leave at the
    top of the heap.
    """
    try:
        trim: Callable[[int], int] = ctypes.CDLL(None).malloc_trim
    except AttributeError, OSError, TypeError:  # TypeError is raised on Windows
        return None
    return trim


async def trim_heap_periodically() -> None:
    """Trims the heap periodically until cancelled. Exits after the first interval if the C library has no
    malloc_trim.
    """
    await asyncio.sleep(TRIM_SECONDS)
    trim = find_malloc_trim()
    while trim is not None:
        trim(0)
        await asyncio.sleep(TRIM_SECONDS)
