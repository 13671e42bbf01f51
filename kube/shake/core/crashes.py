"""Searches an operator's log for Go panics and Python tracebacks that did not end its process."""

import re
from collections.abc import Callable, Iterator
from typing import Final

from kube.shake.core.records import LoggedCrash

_QUOTED: Final = r'"((?:[^"\\\n]|\\.)*)"'
_PANIC: Final = re.compile(
    rf'Observed a panic.*?\bpanic"?[:=] ?{_QUOTED}'  # controller-runtime 0.19 and later, and client-go
    rf"|Observed a panic: {_QUOTED}"
    r'|Observed a panic(?: in reconciler)?: ([^\t\n"]+)'
    r'|panic: ([^\n"]+?) \[recovered\]'
    r"|http: panic serving \S+ ([^\t\n\"]+)"
)
_TRACEBACK: Final = re.compile(r"Traceback \(most recent call last\):\n((?:[ \t].*\n)+)(\S.*)")
_GROUP_MARGIN: Final = re.compile(r"^ +\| ", re.MULTILINE)
"""Python indents the tracebacks of an exception group with this."""
_FUNCTION: Final = re.compile(r'File ".*", line \d+, in (\S+)')
_CHAINED: Final = re.compile(r"\s+(?:During handling of the above|The above exception was)")
_NUMBER: Final = re.compile(r"\b(?:0x[0-9a-f]+|\d+)\b")
_CAUSED_BY_THE_HOST: Final = re.compile(r"address already in use|leader ?election lost", re.IGNORECASE)
"""Concurrent runs compete for fixed ports, and a stalled host loses Leases. Such runs are repeated."""
_MAX_CRASHES: Final = 10


def find_crashes(log: str, mask: Callable[[str], str] = str) -> tuple[LoggedCrash, ...]:
    """Returns the first occurrence of each distinct crash. ``mask`` hides secret and volatile values in a message."""
    found: dict[str, LoggedCrash] = {}
    for crash in (*_iter_panics(log, mask), *_iter_tracebacks(log, mask)):
        if not _CAUSED_BY_THE_HOST.search(f"{crash.signature} {crash.message}"):
            found.setdefault(crash.signature, crash)
    return tuple(found.values())[:_MAX_CRASHES]


def _iter_panics(log: str, mask: Callable[[str], str]) -> Iterator[LoggedCrash]:
    for match in _PANIC.finditer(log):
        message = mask(next(filter(None, match.groups()), "").strip())
        signature = _NUMBER.sub("N", message)
        yield LoggedCrash("panic", signature, message if message != signature else "")


def _iter_tracebacks(log: str, mask: Callable[[str], str]) -> Iterator[LoggedCrash]:
    # A JSON logger escapes the line breaks and quotes of a traceback.
    text = _GROUP_MARGIN.sub("", log.replace("\\n", "\n").replace('\\"', '"').replace("\r", ""))
    for match in _TRACEBACK.finditer(text):
        functions = _FUNCTION.findall(match[1])
        if functions and not _CHAINED.match(text, match.end()):
            name, _, message = match[2].partition(":")
            yield LoggedCrash("traceback", f"{name} in {functions[-1]}", mask(message.strip()))
