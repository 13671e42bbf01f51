"""Errors of calls, recognized by etcd's message and by the status code."""

from typing import Any

import pytest

from kube.etcd.client.errors import (
    AccessDeniedError,
    ConnectionLostError,
    RequestErrorContext,
    StaleTokenError,
    UnexpectedError,
    UnreachableError,
    error_from_message,
    error_from_rpc,
)
from kube.store import errors

LOCAL = {errors.StoreError, errors.WatchCanceledError, errors.SlowWatcherError, errors.DiskFullError}
"""Errors that no member sends. The message about a full disk begins like the one about a full key space."""


def everything() -> list[type[errors.StoreError]]:
    return [
        each
        for each in vars(errors).values()
        if isinstance(each, type)
        and issubclass(each, errors.StoreError)
        and each not in LOCAL
        and each.message != errors.StoreError.message
    ]


@pytest.mark.parametrize("kind", everything(), ids=lambda kind: kind.__name__)
def test_every_error_is_recognized_by_its_message(kind: type[errors.StoreError]) -> None:
    assert type(error_from_message(kind.message)) is kind


def test_errors_contain_the_arguments_of_the_request() -> None:
    asked = RequestErrorContext(
        b"k", revision=7, lease=3, ttl=9, member=5, current_revision=6, compact_revision=8
    )
    compacted = error_from_message(errors.CompactedError.message, asked)
    assert isinstance(compacted, errors.CompactedError)
    assert (compacted.revision, compacted.compact_revision) == (7, 8)
    future = error_from_message(errors.FutureRevisionError.message, asked)
    assert isinstance(future, errors.FutureRevisionError)
    assert (future.revision, future.current_revision) == (7, 6)
    lease = error_from_message(errors.LeaseNotFoundError.message, asked)
    assert isinstance(lease, errors.LeaseNotFoundError)
    assert lease.lease == 3
    member = error_from_message(errors.MemberNotFoundError.message, asked)
    assert isinstance(member, errors.MemberNotFoundError)
    assert member.member == 5


def test_a_write_to_a_full_key_space_may_have_been_applied() -> None:
    """etcd applies a write that reaches the quota, and still answers that there is no space."""
    error = error_from_rpc(
        "RESOURCE_EXHAUSTED", errors.NoSpaceError.message, RequestErrorContext(b"k"), "127.0.0.1:1"
    )
    assert isinstance(error, errors.NoSpaceError)
    assert error.maybe_applied


def test_messages_with_further_details() -> None:
    disk = error_from_message(str(errors.DiskFullError("/data")))
    assert type(disk) is errors.NoSpaceError
    corrupt = error_from_message(str(errors.CorruptError("hashes differ")))
    assert isinstance(corrupt, errors.CorruptError)
    assert corrupt.detail == "hashes differ"


CODES: list[Any] = [
    pytest.param("NOT_PROCESSED", "refused", UnreachableError, False, id="refused"),
    pytest.param("UNAVAILABLE", "Socket closed", ConnectionLostError, True, id="cut while it waited"),
    pytest.param("UNAVAILABLE", "etcdserver: no leader", errors.NoLeaderError, False, id="no leader"),
    pytest.param(
        "UNAVAILABLE",
        "etcdserver: rpc not supported for learner",
        errors.LearnerError,
        False,
        id="asked a learner",
    ),
    pytest.param("UNAVAILABLE", "etcdserver: leader changed", errors.LeaderChangedError, True, id="changed"),
    pytest.param(
        "UNAVAILABLE",
        "etcdserver: request timed out, possibly due to previous leader failure",
        errors.RequestTimeoutError,
        True,
        id="timed out, with a reason",
    ),
    pytest.param("DEADLINE_EXCEEDED", "Deadline Exceeded", errors.RequestTimeoutError, True, id="deadline"),
    pytest.param(
        "RESOURCE_EXHAUSTED",
        "grpc: received message larger than max (3 vs. 2)",
        errors.RequestTooLargeError,
        False,
        id="too large for the transport",
    ),
    *(
        pytest.param(code, words, StaleTokenError, False, id=words)
        for code, words in (
            ("UNAUTHENTICATED", "etcdserver: invalid auth token"),
            ("INVALID_ARGUMENT", "etcdserver: revision of auth store is old"),
            ("UNKNOWN", "auth: revision in header is old"),
            ("INVALID_ARGUMENT", "etcdserver: user name is empty"),
        )
    ),
    pytest.param("PERMISSION_DENIED", "whatever", AccessDeniedError, False, id="not allowed"),
    pytest.param("INTERNAL", "whatever", UnexpectedError, True, id="anything else"),
]


@pytest.mark.parametrize(("code", "detail", "kind", "maybe"), CODES)
def test_status_codes_map_to_errors(
    code: str, detail: str, kind: type[errors.StoreError], maybe: bool
) -> None:
    error = error_from_rpc(code, detail, RequestErrorContext(), "host:1")
    assert type(error) is kind
    assert error.maybe_applied is maybe
    assert str(error)
