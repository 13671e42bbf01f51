"""Defines the non-Raft messages between members, and the wire encoding of all peer messages.

A follower forwards its clients' writes to the leader in a ``Forward`` message. The leader responds with the
log index of the first write, before it sends the log entries. The follower can therefore match each entry to
its client.

Requests that only the leader can serve, such as reading a lease's TTL or promoting a learner, are sent in a
``Question`` message.
"""

import operator
from collections.abc import Callable, Mapping, Sequence
from dataclasses import astuple, fields
from functools import reduce
from typing import Any, TypeAlias, get_args

import msgspec

from kube.store import errors
from kube.store.codec import (
    CodecError,
    decode_entries,
    decode_entry_payload,
    encode_entries,
    encode_entry_payload,
)
from kube.store.errors import StoreError
from kube.store.raft.messages import AppendEntries, Entry, InstallSnapshot, Message

MAX_BATCH_BYTES = 4 << 20
"""The approximate maximum size of a frame of messages. A single message may be larger."""
_OVERHEAD = 64
"""The approximate size of a message without the data of its entries."""


ErrorData: TypeAlias = tuple[str, tuple[int, ...]]
"""The name of a StoreError's class and the arguments of its constructor."""


class _Addressed(msgspec.Struct, frozen=True, tag=True):
    to: int
    from_: int


# ---- messages ---------------------------------------------------------------------------------------------


class Forward(_Addressed, frozen=True, tag=True):
    """A batch of (proposal, size in bytes) pairs. The receiver accepts it only if it is the leader in
    ``term``.
    """

    number: int
    term: int
    items: tuple[tuple[object, int], ...]


class Forwarded(_Addressed, frozen=True, tag=True):
    """The leader's response to proposals that a follower has forwarded. ``first`` is the log index of the
    first proposal, or 0 if the leader rejected them.

    ``error`` is set if a retry would not help.
    """

    number: int
    first: int
    error: ErrorData | None = None


class LeaseRenew(msgspec.Struct, frozen=True, tag=True):
    """Renews a lease. The result is the granted TTL in seconds."""

    lease: int


class LeaseRemaining(msgspec.Struct, frozen=True, tag=True):
    """Requests a lease's remaining time in seconds."""

    lease: int


class PromoteMember(msgspec.Struct, frozen=True, tag=True):
    member: int


class HashAt(msgspec.Struct, frozen=True, tag=True):
    """Requests the hash of a member's key space at ``revision``. The receiver's compacted revision must equal
    ``compact_revision``.
    """

    revision: int
    compact_revision: int


Ask: TypeAlias = LeaseRenew | LeaseRemaining | PromoteMember | HashAt


class Question(_Addressed, frozen=True, tag=True):
    number: int
    ask: Ask


class Answer(_Addressed, frozen=True, tag=True):
    number: int
    value: float | int | None = None
    error: ErrorData | None = None


PeerMessage: TypeAlias = Message | Forward | Forwarded | Question | Answer


_SERIALIZABLE_ERRORS: Mapping[str, type[StoreError]] = {
    each.__name__: each
    for each in (
        errors.LeaseNotFoundError,
        errors.NotLeaderError,
        errors.MemberNotFoundError,
        errors.MemberNotLearnerError,
        errors.LearnerNotReadyError,
        errors.NotEnoughStartedMembersError,
        errors.UnhealthyClusterError,
        errors.NoLeaderError,
        errors.NoSpaceError,
        errors.TooManyRequestsError,
        errors.StoppedError,
        errors.LeaderChangedError,
        errors.RequestTimeoutError,
    )
}
"""The error types that can be sent in a response."""


def serialize_error(error: StoreError) -> ErrorData:
    """Serializes an error for ``Answer.error``.

    An unsupported error type is sent as RequestTimeoutError, because callers treat a timeout as "the request
    may have taken effect".
    """
    name = type(error).__name__
    return (name, astuple(error)) if name in _SERIALIZABLE_ERRORS else ("RequestTimeoutError", ())


def deserialize_error(data: ErrorData) -> StoreError:
    """Deserializes the result of ``serialize_error``. Raises CodecError."""
    name, arguments = data
    if name not in _SERIALIZABLE_ERRORS or len(fields(_SERIALIZABLE_ERRORS[name])) != len(arguments):
        raise CodecError(f"a response has the unknown error {name}{arguments}")
    return _SERIALIZABLE_ERRORS[name](*arguments)


# ---- encoding ---------------------------------------------------------------------------------------------


class _Append(msgspec.Struct, frozen=True, tag="Append"):
    """An AppendEntries message with pre-encoded entries, so that all receivers can share one encoding."""

    to: int
    from_: int
    term: int
    prev_index: int
    prev_term: int
    commit: int
    entries: bytes


class _Forward(msgspec.Struct, frozen=True, tag="ForwardBatch"):
    to: int
    from_: int
    number: int
    term: int
    items: tuple[tuple[bytes, int], ...]


_CUSTOM_ENCODED = (AppendEntries, InstallSnapshot)
"""The Raft messages that have a special wire format. Snapshots also use a separate connection."""
_ANSWERS = (Forwarded, Answer)
_DIRECTLY_ENCODED = tuple(kind for kind in get_args(Message) if kind not in _CUSTOM_ENCODED)
_WIRE_MESSAGE_UNION: Any = reduce(
    operator.or_, (*_DIRECTLY_ENCODED, _Append, _Forward, Forwarded, Question, Answer)
)

_encode = msgspec.msgpack.Encoder().encode
_decode_wire: Callable[[bytes], list[Any]] = msgspec.msgpack.Decoder(list[_WIRE_MESSAGE_UNION]).decode


class Encoder:
    """Encodes one batch of outgoing messages. Entries that go to several members are encoded only once."""

    def __init__(self) -> None:
        self._entries: dict[int, tuple[tuple[Entry, ...], bytes]] = {}

    def encode(self, messages: Sequence[PeerMessage]) -> list[bytes]:
        """Returns the payloads of the MESSAGES frames, in order. Raises CodecError if a message can't be encoded."""
        payloads: list[bytes] = []
        batch: list[object] = []
        size = 0
        for message in messages:
            wire, bytes_ = self._to_wire(message)
            if batch and size + bytes_ > MAX_BATCH_BYTES:
                payloads.append(_encode(batch))
                batch, size = [], 0
            batch.append(wire)
            size += bytes_
        if batch:
            payloads.append(_encode(batch))
        return payloads

    def _to_wire(self, message: PeerMessage) -> tuple[object, int]:
        if type(message) is AppendEntries:
            entries = self._encode_entries_cached(message.entries)
            wire = _Append(
                message.to,
                message.from_,
                message.term,
                message.prev_index,
                message.prev_term,
                message.commit,
                entries,
            )
            return wire, len(entries) + _OVERHEAD
        if type(message) is Forward:
            items = tuple((encode_entry_payload(data), size) for data, size in message.items)
            forward = _Forward(message.to, message.from_, message.number, message.term, items)
            return forward, sum([len(data) for data, _ in items]) + _OVERHEAD
        return message, _OVERHEAD

    def _encode_entries_cached(self, entries: tuple[Entry, ...]) -> bytes:
        known = self._entries.get(id(entries))
        if known is None:
            known = self._entries[id(entries)] = (entries, encode_entries(entries))
        return known[1]


def decode_messages(payload: bytes) -> list[PeerMessage]:
    """Decodes the messages in one MESSAGES frame. Raises CodecError."""
    try:
        return [_decode_peer_message(wire) for wire in _decode_wire(payload)]
    except (msgspec.DecodeError, RecursionError) as error:
        raise CodecError(f"malformed messages: {error}") from None


def _decode_peer_message(wire: Any) -> PeerMessage:
    kind = type(wire)
    if kind is _Append:
        entries = tuple(decode_entries(wire.entries))
        _check_entry_indexes_and_terms(wire, entries)
        return AppendEntries(
            wire.to, wire.from_, wire.term, wire.prev_index, wire.prev_term, entries, wire.commit
        )
    if kind is _Forward:
        items = tuple((decode_entry_payload(data), size) for data, size in wire.items)
        return Forward(wire.to, wire.from_, wire.number, wire.term, items)
    if kind in _ANSWERS and wire.error is not None:
        deserialize_error(wire.error)  # raises CodecError for an invalid error
    message: PeerMessage = wire
    return message


def _check_entry_indexes_and_terms(wire: _Append, entries: tuple[Entry, ...]) -> None:
    """Raises CodecError unless the entries have consecutive indexes and valid terms, which Raft relies on."""
    term = wire.prev_term
    for index, entry in enumerate(entries, wire.prev_index + 1):
        if entry.index != index or not term <= entry.term <= wire.term:
            raise CodecError(f"entry {entry.index} of term {entry.term} can't be at index {index}")
        term = entry.term
