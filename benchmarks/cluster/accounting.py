# ruff: noqa: SLF001  # memory is counted by looking into private attributes
"""Breaks down the memory of a cluster's process. Each object counts once, for the first part that refers to it.

``python -m benchmarks.cluster.accounting FILE up --nodes 3 ...`` runs ``kube up --nodes 3 ...`` and, on each SIGUSR1,
appends a JSON line with the megabytes of each part to the file. The counting is done in a fork, so that it does not
change the process.
"""

import ctypes
import gc
import json
import os
import re
import signal
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from types import (
    BuiltinFunctionType,
    CodeType,
    FrameType,
    FunctionType,
    GetSetDescriptorType,
    MemberDescriptorType,
    ModuleType,
    WrapperDescriptorType,
)
from typing import Any, Final

import msgspec

from kube.bench.processes import megabytes
from kube.cli.main import main

EVENTS: Final = b"/registry/events/"
PROGRAM: Final = (
    type,
    ModuleType,
    FunctionType,
    BuiltinFunctionType,
    CodeType,
    FrameType,
    GetSetDescriptorType,
    MemberDescriptorType,
    WrapperDescriptorType,
)
"""Objects of the program itself. They are traversed last, after the objects of all parts have been counted."""
DATA: Final = (
    "kube.api.",
    "kube.apimachinery.",
    "kube.apiserver.storage.interface",
    "kube.apiserver.storage.watch_cache",
    "kube.base.cause",
    "kube.store.kv",
    "kube.store.lease",
    "kube.store.mvcc.change_log",
    "kube.store.mvcc.compression",
    "kube.store.mvcc.key_index",
    "kube.store.raft.messages",
    "kube.store.requests",
)
"""Modules whose objects belong to the part that refers to them."""
OWNERS: Final = {
    "informers": (
        "kube.actors.informer",
        "kube.client.cache.shared_informer",
        "kube.client.cache.reflector",
        "kube.client.cache.store",
    ),
    "scheduler": ("kube.scheduler.", "kube.actors.scheduler.actor"),
    "kubelets and runtime": (
        "kube.kubelet.",
        "kube.cri.",
        "kube.actors.node.kubelet",
        "kube.actors.node.machine",
    ),
    "controllers": ("kube.controllers.", "kube.actors.controller", "kube.client.workqueue"),
    "event recorders": ("kube.client.event",),
    "API server, the rest": ("kube.apiserver.",),
    "store, the rest": ("kube.store.",),
    "actors, tasks, clients": ("kube.",),
}
"""The other parts, identified by the modules of their objects' types. The first match wins."""


class Ledger:
    """Sums the ``bytes`` of each part."""

    def __init__(self) -> None:
        self.bytes: dict[str, int] = defaultdict(int)
        self._seen: set[int] = {id(self), id(self.__dict__), id(self.bytes)}
        self._seen.add(id(self._seen))
        self._owners: dict[type, str] = {}

    def leave_out(self, *objects: object) -> None:
        self._seen.update(map(id, objects))

    def owner(self, kind: type) -> str:
        """Returns the part that owns all objects of a type, or an empty string for data types."""
        found = self._owners.get(kind)
        if found is None:
            module = str(kind.__module__)
            found = ""
            if module.startswith("kube.") and not module.startswith(DATA):
                found = next(part for part, names in OWNERS.items() if module.startswith(names))
            self._owners[kind] = found
        return found

    def count(self, part: str, roots: Iterable[object], *, program: bool = False) -> None:
        """Count the objects that ``roots`` refer to, except those of the program and of other parts."""
        seen, total, stack = self._seen, 0, list(roots)
        while stack:
            obj = stack.pop()
            if id(obj) in seen or not (program or self._is_of(part, obj)):
                continue
            seen.add(id(obj))
            total += size(obj)
            stack.extend(referents(obj))
        self.bytes[part] += total

    def _is_of(self, part: str, obj: object) -> bool:
        return not isinstance(obj, PROGRAM) and self.owner(type(obj)) in {"", part}


def size(obj: object) -> int:
    """Returns the allocated size of an object: a multiple of 16 bytes, plus 8 from malloc for a large object."""
    if type(obj) is msgspec.Raw:  # sys.getsizeof counts the whole buffer that it points into
        return 48
    own = sys.getsizeof(obj, 0)
    return (own + (8 if own > 512 else 0) + 15) // 16 * 16


def referents(obj: Any) -> Iterable[object]:
    """Returns the objects that ``obj`` refers to. The GC does not report them for code and for gc=False Structs."""
    if isinstance(obj, CodeType):
        return [
            obj.co_consts,
            obj.co_names,
            obj.co_varnames,
            obj.co_linetable,
            obj.co_exceptiontable,
            obj.co_qualname,
        ]
    if isinstance(obj, msgspec.Struct) and not gc.is_tracked(obj):
        return [getattr(obj, name) for name in obj.__struct_fields__]
    return gc.get_referents(obj)


def account() -> Ledger:
    ledger = Ledger()
    gc.unfreeze()
    everything = gc.get_objects()
    named: dict[str, list[Any]] = defaultdict(list)
    for obj in everything:
        named[type(obj).__name__].append(obj)
    ledger.leave_out(everything, named, *named.values())
    stores, caches, storages = named["KVStore"], named["WatchCache"], named["MemoryStorage"]
    events = [held for kv in stores for key, held in kv.live.items() if key.startswith(EVENTS)]
    ledger.count("Events", events)
    ledger.count(
        "Events", [(cache._namespaces, cache._indexes) for cache in caches if cache.prefix == EVENTS]
    )
    ledger.count("store: keys", [(kv.live, kv._index) for kv in stores])
    ledger.count(
        "store: history", [(kv.older, kv.changes, kv.bases, kv.dead, kv._dead_index) for kv in stores]
    )
    ledger.count("store: history", [storage._snapshot for storage in storages])
    ledger.count("store: log of raft", [storage._entries for storage in storages])
    ledger.count("store: leases", [lessor._leases for lessor in named["Lessor"]])
    ledger.count("watch cache: objects", [(cache._namespaces, cache._indexes) for cache in caches])
    ledger.count("watch cache: recent changes", [cache.history for cache in caches])
    for part in OWNERS:
        ledger.count(part, [obj for obj in everything if ledger.owner(type(obj)) == part])
    ledger.count("the program, its modules and libraries", everything, program=True)
    return ledger


class Mallinfo2(ctypes.Structure):
    """glibc's struct mallinfo2. Sizes are in bytes."""

    _fields_ = tuple(
        (name, ctypes.c_size_t)
        for name in (
            *("arena", "ordblks", "smblks", "hblks", "hblkhd"),
            *("usmblks", "fsmblks", "uordblks", "fordblks", "keepcost"),
        )
    )


def allocated() -> tuple[int, int]:
    """Returns the used bytes and the free but retained bytes of Python's small object allocator and the C heap."""
    with tempfile.TemporaryFile() as file:
        stderr = os.dup(2)
        os.dup2(file.fileno(), 2)
        sys._debugmallocstats()  # type: ignore[attr-defined]  # CPython only
        os.dup2(stderr, 2)
        file.seek(0)
        text = file.read().decode()

    def number(name: str) -> int:
        found = re.search(rf"{name}.*?=\s*([\d,]+)$", text, re.MULTILINE)
        assert found, name
        return int(found[1].replace(",", ""))

    small = number("# bytes in allocated blocks")
    small_free = number("# bytes in available blocks") + number(r"\d+ unused pools")
    library = ctypes.CDLL(None)
    library.mallinfo2.restype = Mallinfo2
    heap = library.mallinfo2()
    return small + heap.uordblks + heap.hblkhd, small_free + heap.fordblks


def statement(pid: int) -> dict[str, float]:
    """Returns the megabytes (2**20 bytes) of each part. They add up to the RSS of ``pid``, which forked this process."""
    resident, anonymous = megabytes(pid) * 2**20, megabytes(pid, "RssAnon") * 2**20
    in_use, free = allocated()
    gc.collect()
    garbage = in_use - allocated()[0]
    parts = dict(account().bytes)
    parts["garbage that is not collected yet"] = garbage
    parts["free, held by the allocators"] = free
    parts["files in memory: Python, libraries"] = resident - anonymous
    parts["not accounted for"] = resident - sum(parts.values())
    return {part: taken / 2**20 for part, taken in parts.items()} | {"all": resident / 2**20}


def write_statement(path: Path, *_: object) -> None:
    """Handles SIGUSR1."""
    pid = os.getpid()
    if os.fork():
        return
    try:
        made = json.dumps(statement(pid))
        with path.open("a") as file:
            file.write(f"{made}\n")
    finally:
        os._exit(0)


if __name__ == "__main__":
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    signal.signal(signal.SIGUSR1, partial(write_statement, Path(sys.argv.pop(1))))
    main()
