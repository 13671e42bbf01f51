"""Freed memory is given back to the system if the C library supports it."""

import asyncio
import re
import subprocess
import sys

import pytest

from kube.cli import heap
from tests.platforms import needs

FRAGMENTED = """
import re
from pathlib import Path
from kube.cli.heap import find_malloc_trim

def resident():
    return int(re.search(r"VmRSS:\\s*(\\d+)", Path("/proc/self/status").read_text())[1])

kept = [bytes(4000) for _ in range(20_000)]
del kept[::2], kept[::2], kept[::2]
before = resident()
find_malloc_trim()(0)
print(before, resident())
"""


@pytest.mark.skipif(heap.find_malloc_trim() is None, reason="the C library has no malloc_trim")
@needs.proc
def test_free_heap_memory_is_returned_to_the_system():
    printed = subprocess.run([sys.executable, "-c", FRAGMENTED], capture_output=True, text=True, check=True)
    before, after = map(int, re.findall(r"\d+", printed.stdout))
    assert before - after > 20_000


async def test_trimming_continues_until_cancelled(monkeypatch):
    trimmed = asyncio.Queue()
    monkeypatch.setattr(heap, "TRIM_SECONDS", 0.0)
    monkeypatch.setattr(heap, "find_malloc_trim", lambda: trimmed.put_nowait)
    task = asyncio.create_task(heap.trim_heap_periodically())
    assert [await trimmed.get() for _ in range(3)] == [0, 0, 0]
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_trimming_ends_at_once_without_malloc_trim(monkeypatch):
    monkeypatch.setattr(heap, "TRIM_SECONDS", 0.0)
    monkeypatch.setattr(heap, "find_malloc_trim", lambda: None)
    await heap.trim_heap_periodically()
