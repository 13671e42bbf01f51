"""Encodes log entries and state machine snapshots, for storage on disk and for sending to peers.

The format is MessagePack. A struct is encoded as an array of its name and its fields, so a new field with a
default can be appended without making older data unreadable. Any other change must increment ``FORMAT``,
which is written to files and sent in handshakes.

A snapshot is split into chunks of similar size, so that neither side has to process it all in one step. A key
version that is both current and in the history is included only once.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, islice
from typing import Any, TypeAlias

import msgspec

from kube.store.administration import MemberInfo
from kube.store.apply import StateSnapshot
from kube.store.kv import KeyValue
from kube.store.raft.messages import ConfChange, ConfChangeSingle, ConfState, Entry, RaftSnapshot
from kube.store.repair import decode_or_repair
from kube.store.requests import Request

FORMAT = 1
"""The version of all formats in this module. Data with a newer version is rejected."""
PIECE_BYTES = 1 << 20
"""The approximate size of a snapshot chunk. A chunk with a single large value may exceed it."""
_KEY_VALUE_BYTES = 32
"""The approximate per-entry overhead of a KeyValue, excluding its key and value."""


class CodecError(ValueError):
    """The bytes are not in this module's format. The message gives the reason."""


UNENCODABLE = (TypeError, ValueError, OverflowError, RecursionError)
"""The exceptions that the encoder raises for unknown types, integers wider than 64 bits, and excessive nesting."""


class _ConfChange(msgspec.Struct, frozen=True, tag="ConfChange", array_like=True):
    """A copy of ``ConfChange`` that is used for decoding. It declares the concrete type of the ``context`` field."""

    changes: tuple[ConfChangeSingle, ...] = ()
    transition: str = "auto"
    context: tuple[MemberInfo, ...] | None = None


_EntryPayload: TypeAlias = Request | _ConfChange | None


class StoredEntry(msgspec.Struct, frozen=True, array_like=True):
    """The decoded form of a log entry. ``to_raft_entries`` converts it to an ``Entry``."""

    term: int
    index: int
    data: _EntryPayload = None
    size: int = 0


_encode = msgspec.msgpack.Encoder().encode
_decode_data = msgspec.msgpack.Decoder(_EntryPayload).decode
_decode_entries = msgspec.msgpack.Decoder(list[StoredEntry]).decode


# ---- entries ----------------------------------------------------------------------------------------------


def encode_entry_payload(data: object) -> bytes:
    """Encodes a log entry's payload: None, a request or a ConfChange. Raises CodecError on failure.

    A request's puts must have no ``note``. A ConfChange's context must be None or a tuple of MemberInfo.
    """
    try:
        return _encode(data)
    except UNENCODABLE as error:
        raise CodecError(f"{type(data).__name__} is not the data of a log entry: {error}") from None


def decode_entry_payload(data: bytes | memoryview) -> object:
    """Raises CodecError if the data is malformed."""
    return _to_raft_payload(_decode_or_raise(_decode_data, data))


def encode_entries(entries: Sequence[Entry]) -> bytes:
    """Raises CodecError if an entry's payload can't be encoded."""
    try:
        return _encode(entries)
    except UNENCODABLE as error:
        raise CodecError(f"a log entry has data that cannot be encoded: {error}") from None


def decode_entries(data: bytes | memoryview) -> list[Entry]:
    """Raises CodecError if the data is malformed."""
    return to_raft_entries(_decode_or_raise(_decode_entries, data))


def to_raft_entries(stored: list[StoredEntry]) -> list[Entry]:
    return [Entry(each.term, each.index, _to_raft_payload(each.data), each.size) for each in stored]


def _to_raft_payload(data: Any) -> object:
    if type(data) is _ConfChange:
        return ConfChange(data.changes, data.transition, data.context)
    return data


def _decode_or_raise(decode: Any, data: bytes | memoryview) -> Any:
    try:
        return decode(data)
    except (msgspec.DecodeError, RecursionError) as error:
        raise CodecError(f"malformed data: {error}") from None


# ---- snapshots --------------------------------------------------------------------------------------------


class SnapshotHeaderChunk(msgspec.Struct, frozen=True):
    """The first chunk of a snapshot. It holds the state other than the key-value pairs, and the number of
    pairs in the following chunks.
    """

    index: int
    term: int
    conf: ConfState
    state: StateSnapshot | None
    counts: tuple[int, int] = (0, 0)
    format: int = FORMAT


_decode_head = partial(decode_or_repair, msgspec.msgpack.Decoder(SnapshotHeaderChunk))
_decode_piece = partial(decode_or_repair, msgspec.msgpack.Decoder(list[KeyValue]))


def encode_snapshot(snapshot: RaftSnapshot, piece_bytes: int = PIECE_BYTES) -> Iterator[bytes]:
    """Yields the chunks of a snapshot, encoding each one lazily.

    Raises CodecError for a snapshot whose data is neither a StateSnapshot nor None.
    """
    state = snapshot.data
    if state is not None and not isinstance(state, StateSnapshot):
        raise CodecError(f"{type(state).__name__} is not the state of a store")
    if state is None:
        yield _encode(SnapshotHeaderChunk(snapshot.index, snapshot.term, snapshot.conf, None))
        return
    kv = state.kv
    empty = msgspec.structs.replace(state, kv=msgspec.structs.replace(kv, bases=(), changes=()))
    counts = (len(kv.changes), len(kv.bases))
    yield _encode(SnapshotHeaderChunk(snapshot.index, snapshot.term, snapshot.conf, empty, counts))
    yield from _encode_chunks(kv.changes, piece_bytes)
    yield from _encode_chunks(kv.bases, piece_bytes)


def _encode_chunks(key_values: Iterable[KeyValue], piece_bytes: int) -> Iterator[bytes]:
    batch: list[KeyValue] = []
    size = 0
    for kv in key_values:
        plain = type(kv.content) is bytes
        batch.append(kv if plain else msgspec.structs.replace(kv, content=kv.value))
        size += len(kv.key) + len(kv.content) + _KEY_VALUE_BYTES
        if size >= piece_bytes:
            yield _encode(batch)
            batch, size = [], 0
    if batch:
        yield _encode(batch)


class SnapshotDecoder:
    """Reassembles a snapshot. Pass its chunks to ``feed`` in order, then call ``finish``.

    Replicas that pass the same ``known`` dict share their KeyValue objects instead of keeping copies.
    """

    def __init__(self, known: dict[tuple[bytes, int], KeyValue] | None = None) -> None:
        self.head: SnapshotHeaderChunk | None = None
        """The snapshot's header chunk, or None until it arrives."""
        self._key_values: list[list[KeyValue | bytes]] = []
        self._known = known
        self._expected = 0

    def feed(self, piece: bytes | memoryview) -> None:
        """Decodes the next chunk. Raises CodecError if it is malformed or has a newer format."""
        if self.head is None:
            self.head = head = _decode_or_raise(_decode_head, piece)
            if head.format > FORMAT:
                raise CodecError(
                    f"it has format {head.format}, but this version reads only formats up to {FORMAT}"
                )
            self._expected = sum(head.counts)
            return
        key_values = _decode_or_raise(_decode_piece, piece)
        known = self._known
        if known is not None:
            key_values = [
                _intern_key_value(known, each) if type(each) is KeyValue else each for each in key_values
            ]
        self._key_values.append(key_values)

    def finish(self) -> RaftSnapshot:
        """Returns the snapshot. Raises CodecError if the number of key-value pairs does not match the header."""
        head = self.head
        if head is None:
            raise CodecError("it is empty")
        found = sum(map(len, self._key_values))
        if found != self._expected:
            raise CodecError(f"it contains {found} key-value pairs instead of {self._expected}")
        if head.state is None:
            return RaftSnapshot(head.index, head.term, head.conf)
        every = chain.from_iterable(self._key_values)
        changes = tuple(islice(every, head.counts[0]))
        bases = tuple(every)
        state = head.state
        kv = msgspec.structs.replace(state.kv, bases=bases, changes=changes)
        data = msgspec.structs.replace(state, kv=kv)
        return RaftSnapshot(head.index, head.term, head.conf, data)


def _intern_key_value(known: dict[tuple[bytes, int], KeyValue], kv: KeyValue) -> KeyValue:
    same = known.setdefault((kv.key, kv.mod_revision), kv)
    return same if same is kv or same == kv else kv
