"""Decoded watch events, as components receive them.

Source: k8s.io/apimachinery/pkg/watch. On the wire an event is `meta.v1.WatchEvent`.
"""

from __future__ import annotations

from typing import Any, Final, Generic, TypeVar

import msgspec

from kube.base.cause import Cause

ADDED: Final = "ADDED"
MODIFIED: Final = "MODIFIED"
DELETED: Final = "DELETED"
BOOKMARK: Final = "BOOKMARK"
ERROR: Final = "ERROR"

T = TypeVar("T")


class WatchEvent(msgspec.Struct, Generic[T], frozen=True):
    """A change to a watched object.

    `object` depends on the type. ADDED and MODIFIED carry the new state. DELETED carries the last state, with
    the resourceVersion of the deletion. BOOKMARK carries only a resourceVersion. ERROR carries a
    `meta.v1.Status` and ends the stream. `cause` is what triggered the change, if this process knows; it is
    never serialized.
    """

    type: str
    """`ADDED`, `MODIFIED`, `DELETED`, `BOOKMARK` or `ERROR`."""
    object: T
    """The object after the change, or its last state if it was deleted."""
    cause: Cause | None = None
    """The trigger of this change, for tracing, or None if it is unknown."""


AnyWatchEvent = WatchEvent[Any]
