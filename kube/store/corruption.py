"""Compares the members' hashes at a revision to find members that differ (etcd's CorruptionChecker)."""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping

from kube.store.administration import HashKV
from kube.store.errors import CompactedError
from kube.store.mvcc.hashing import IncrementalKeySpaceHasher
from kube.store.mvcc.kvstore import KVStore

UNKNOWN_MEMBER = 0
"""The member ID used in a CORRUPT alarm when no hash has a majority, so the corrupt members can't be identified."""


async def find_corrupt_members(
    replicas: Mapping[int, KVStore], pause: Callable[[], Awaitable[None]]
) -> tuple[int, ...]:
    """Returns the sorted IDs of the members whose hash differs from the majority's, or ``(UNKNOWN_MEMBER,)``
    if there is no majority.

    Each keyspace is hashed at the newest revision that all members have. ``pause`` is awaited after about
    every two milliseconds of hashing. Members that were compacted at a different revision are skipped,
    because their hashes are not comparable.
    """
    revision = min((kv.revision for kv in replicas.values()), default=0)
    hashes: dict[int, HashKV] = {}
    for member, kv in replicas.items():
        try:
            making = IncrementalKeySpaceHasher(kv, revision)
            while (made := making.step()) is None:
                await pause()
        except CompactedError:
            continue
        hashes[member] = made
    return find_divergent_members(hashes)


def find_divergent_members(hashes: Mapping[int, HashKV]) -> tuple[int, ...]:
    """Returns the members whose hash differs from the majority's, or ``(UNKNOWN_MEMBER,)`` if there is no
    majority.
    """
    compactions = Counter(made.compact_revision for made in hashes.values())
    if not compactions:
        return ()
    # Hashes are comparable only at the same compact revision. Pick the most common one, and the newest in a
    # tie.
    compared = max(compactions, key=lambda revision: (compactions[revision], revision))
    comparable = {member: made.hash for member, made in hashes.items() if made.compact_revision == compared}
    (most, count), *others = Counter(comparable.values()).most_common()
    if not others:
        return ()
    if count * 2 <= len(comparable):
        return (UNKNOWN_MEMBER,)
    return tuple(sorted(member for member, value in comparable.items() if value != most))
