"""Checks what the cluster shares with its host program: the event loop, threads, descriptors, memory and disk."""

import shutil
import sys
import tempfile
import threading
import traceback
from collections import Counter
from pathlib import Path
from typing import Final, cast

from kube.base.concurrency.offload import run_in_thread
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.on_demand import import_packages
from kube.base.process import descriptors
from kube.base.process.machine_size import get_machine_memory
from kube.base.process.usage import read_resident_bytes
from kube.base.unpatched import asyncio
from kube.cluster.config import ClusterConfig
from kube.health.blocked_loop import BlockedLoopReporter, judge_probes
from kube.health.ledger import BACKLOG_SECONDS, HealthEntry, Ledger
from kube.health.locations import locate

_MIB: Final = 1 << 20
_MIN_FREE_DISK_BYTES: Final = 64 * _MIB
_MAX_MEMORY_FRACTION: Final = 0.9
_THREAD_SECONDS: Final = 1.0


class HostChecker:
    def __init__(self, config: ClusterConfig, watcher: BlockedLoopReporter, tasks: TaskOwner) -> None:
        self._data_dir = cast("Path | None", config.data_dir)
        self._watcher = watcher
        self._tasks = tasks
        self._pending: asyncio.Task[Ledger] | None = None
        """The checks that can block. If they get no thread, later checks don't queue more of them."""
        self._pending_since = 0.0
        self._has_thread = False

    async def check(self, ledger: Ledger) -> None:
        loop = asyncio.get_running_loop()
        event_loop = ledger.open_entry("host", "event loop")
        if self._pending is None or self._pending.done():
            self._has_thread = False
            import_packages(("psutil", "resource"))
            self._pending = self._tasks.start(run_in_thread(self._check_resources), name="host")
            self._pending_since = loop.time()
            await wait_for_task(self._pending, _THREAD_SECONDS)
        while (
            not self._watcher.list_probes() and loop.time() < self._pending_since + _THREAD_SECONDS
        ):  # a new watcher's thread
            await asyncio.sleep(0.001)
        judge_probes(self._watcher.list_probes(), event_loop)
        pool = ledger.open_entry("host", "thread pool")
        waited = loop.time() - self._pending_since
        if self._has_thread:
            pool.record("healthy", "asyncio.to_thread gets a thread")
        else:
            detail = f"asyncio.to_thread has had no free thread for {waited:.0f} s{_locate_busy_threads()}"
            pool.record_trouble(detail, waited, BACKLOG_SECONDS)
        if self._pending.done():
            ledger.entries.update(self._pending.result().entries)
        elif self._has_thread:
            ledger.open_entry("host", "disk").record_trouble(
                f"no response for {waited:.0f} s", waited, BACKLOG_SECONDS
            )
        else:
            ledger.open_entry("host", "descriptors, memory and disk").record(
                "not checked", "that needs a thread"
            )

    def _check_resources(self) -> Ledger:
        self._has_thread = True
        ledger = Ledger()
        if sys.platform != "win32":
            free = descriptors.count_free_descriptors()
            ledger.open_entry("host", "file descriptors").record_outcome(
                "" if free > 0 else descriptors.describe_shortage(), f"{free:,} more can be opened"
            )
        _check_memory(ledger.open_entry("host", "memory"))
        if self._data_dir is not None:
            _check_directory(self._data_dir, ledger.open_entry("store", "disk"))
        return ledger


def _check_memory(entry: HealthEntry) -> None:
    try:
        used, limit = read_resident_bytes(), get_machine_memory()
    except OSError as error:
        entry.record("not checked", str(error))
        return
    detail = f"the process uses {used // _MIB:,} of {limit // _MIB:,} MiB"
    entry.record("unhealthy" if used > _MAX_MEMORY_FRACTION * limit else "healthy", detail)


def _check_directory(path: Path, entry: HealthEntry) -> None:
    """The store's open files still take writes after their directory was deleted, so it would not notice."""
    try:
        free = shutil.disk_usage(path).free
        if not any(path.iterdir()):
            entry.record("unhealthy", f"the files in the data directory {path} were deleted")
        with tempfile.TemporaryFile(dir=path, buffering=0) as file:
            file.write(b"\0")
    except OSError as error:
        entry.record("unhealthy", f"the data directory {path} can't be written: {error.strerror}")
        return
    if free < _MIN_FREE_DISK_BYTES:
        entry.record("unhealthy", f"it is nearly full: {path} has {free // _MIB} MiB left")
    else:
        entry.record("healthy", f"{path} is writable, and has {free // _MIB:,} MiB left")


def _locate_busy_threads() -> str:
    frames = sys._current_frames()  # noqa: SLF001  # documented
    del frames[threading.get_ident()]
    places = Counter(locate(reversed(list(traceback.walk_stack(each)))) for each in frames.values())
    del places[""]
    return "".join(f"; threads in {place}: {count}" for place, count in places.most_common(1))
