"""Measures the nesting depth of JSON without parsing it.

A parser's RecursionError is no limit: it comes after more than 100,000 levels. So input is measured where it
enters. Stored objects are not, because they must always open.
"""

from itertools import accumulate
from typing import Final

MAX_DEPTH: Final = 400
"""The maximum nesting depth of an object. Real manifests have up to 40 levels. Kubernetes allows 10,000,
which would overflow Python's stack.
"""

MAX_DOCUMENT_DEPTH: Final = MAX_DEPTH + 20
"""The limit for all other input. It leaves room for an object's managed fields, and for a list around it."""

_DEPTH_CHANGES: Final = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_OTHER_BYTES: Final = bytes(set(range(256)) - set(b'[{]}"'))


def is_too_deep(data: bytes) -> bool:
    return len(data) > MAX_DOCUMENT_DEPTH and count_brackets_deeper_than(data, MAX_DOCUMENT_DEPTH) > 0


def count_brackets_deeper_than(data: bytes, depth: int) -> int:
    if data.count(b"{") + data.count(b"[") <= depth:
        return 0
    # Most strings contain no bracket. Dropping those first keeps the split small.
    marks = strip_escapes(data).translate(_DEPTH_CHANGES, _OTHER_BYTES).replace(b'""', b"")
    changes = b"".join(marks.split(b'"')[::2])
    return sum(1 for level in accumulate(memoryview(changes).cast("b")) if level > depth)


def strip_escapes(data: bytes) -> bytes:
    return data.replace(rb"\\", b"").replace(rb"\"", b"")
