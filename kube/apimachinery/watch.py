"""Decoded watch events, as components receive them.

Source: k8s.io/apimachinery/pkg/watch. On the wire an event is `meta.v1.WatchEvent`.
"""

from typing import TYPE_CHECKING, Any, Final, Literal, NoReturn

import msgspec

from kube.base.cause import Cause

EventType = Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR"]

ADDED: Final = "ADDED"
MODIFIED: Final = "MODIFIED"
DELETED: Final = "DELETED"
BOOKMARK: Final = "BOOKMARK"
ERROR: Final = "ERROR"


class WatchEvent[T](msgspec.Struct, frozen=True):
    """A change to a watched object.

    The content of `object` depends on the event type:
    - ADDED, MODIFIED: the new state.
    - DELETED: the last state, with the deletion's resourceVersion.
    - BOOKMARK: only a resourceVersion.
    - ERROR: a `meta.v1.Status`. The stream then ends.

    `cause` is for tracing, and is never serialized.
    """

    type: EventType
    """`ADDED`, `MODIFIED`, `DELETED`, `BOOKMARK` or `ERROR`."""
    object: T
    """The object after the change, or its last state if it was deleted."""
    cause: Cause | None = None
    """The trigger of this change, for tracing, or None if it is unknown."""

    if not TYPE_CHECKING:  # hide this method, or type checkers would allow iteration

        def __iter__(self) -> NoReturn:
            raise TypeError("a watch yields events, not pairs: use event.type and event.object")


AnyWatchEvent = WatchEvent[Any]
