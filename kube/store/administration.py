"""Data types for store administration: alarms, hashes and members. Kubernetes itself does not use these
requests.

The semantics follow etcd's API reference (the ``Cluster`` and ``Maintenance`` services).
"""

from enum import IntEnum

import msgspec


class AlarmType(IntEnum):
    NONE = 0
    NOSPACE = 1
    """The keyspace exceeds its quota. Requests that would grow it are rejected until the alarm is disarmed."""
    CORRUPT = 2
    """The members' data has diverged. Writes are rejected until the alarm is disarmed; reads are still served."""


class Alarm(msgspec.Struct, frozen=True, gc=False, order=True):
    """An alarm raised for ``member``. Alarms are replicated through the Raft log, so an alarm stays active on
    every member until a user disarms it.
    """

    member: int
    type: AlarmType


class HashKV(msgspec.Struct, frozen=True, gc=False):
    """A 32-bit hash of the key versions and deletions that are visible between ``compact_revision`` and
    ``revision``.

    All members compute the same hash for the same revision range. The hash is not comparable with real
    etcd's. ``compact_revision`` is -1 before the first compaction.
    """

    hash: int
    revision: int
    compact_revision: int


class MemberInfo(msgspec.Struct, frozen=True):
    """A member as etcd's Cluster service describes it. ``name`` is empty until the member has started."""

    id: int
    name: str = ""
    peer_urls: tuple[str, ...] = ()
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False
