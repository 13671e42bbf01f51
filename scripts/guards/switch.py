"""What each instrumented guard calls. The copy imports it as ``guard_switch``, also in the tests' subprocesses."""

import os
from contextlib import suppress

removed = os.environ.get("GUARD_REMOVED", "")
hits_file = os.environ.get("GUARD_HITS", "")
"""Receives the keys of the guards that make a difference in the current test."""

_seen: set[str] = set()
_open, _write, _close = os.open, os.write, os.close  # tests replace these


def configure(guard: str, hits: str) -> None:
    global removed, hits_file  # the instrumented code can reach nothing else
    removed, hits_file = os.environ["GUARD_REMOVED"], os.environ["GUARD_HITS"] = guard, hits
    _seen.clear()


def check(key: str, value: object, replacement: bool) -> bool:
    if key == removed or bool(value) == replacement:
        return replacement
    _record_hit(key)
    return not replacement


def replace(key: str, value: object, replacement: str) -> object:
    if key == removed:
        return replacement
    if type(value) is not str or value != replacement:
        _record_hit(key)
    return value


def keep(key: str, /, **keyword: object) -> dict[str, object]:
    if key == removed:
        return {}
    _record_hit(key)
    return keyword


def _record_hit(key: str) -> None:
    if hits_file and key not in _seen:
        _seen.add(key)
        with suppress(OSError):
            descriptor = _open(hits_file, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o666)
            _write(descriptor, f"{key}\n".encode())
            _close(descriptor)
