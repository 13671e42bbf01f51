"""One watch at etcd that survives its connections: every change of a range in order, in whole revisions.

When a stream ends, the watch continues at another member, from the revision after the last complete one. It
does not rely on etcd's progress notifications, since the requested ones may overtake events before 3.4.31 and
3.5.13 (etcd issues 15220, 17507).

A compaction ends watches that still have history below it to read. A live watch must not be ended that way,
so it is requested without a start revision: etcd then begins behind its newest revision, and the header of
its answer names it (``recvLoop`` of its ``v3rpc/watch.go``). An explicit start could be history already when
etcd reads the request.
"""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any, Final

import grpc
import grpc.aio
from msgspec import Struct

from kube.base.backoff import Backoff, BackoffState
from kube.base.logging import get_logger
from kube.etcd.client.client import WATCH, EtcdClient
from kube.etcd.client.endpoints import Endpoint
from kube.etcd.client.errors import AccessDeniedError, Asked, UnexpectedError, from_words
from kube.etcd.protobuf import messages
from kube.store.errors import CompactedError, NoLeaderError, RequestTimeoutError, StoreError

_RETRY: Final = Backoff(initial=0.05, cap=1.0)

log = get_logger(__name__)


class Following(Struct):
    """The position of a watch. ``error``: the reason why the last stream ended, if one did.

    ``is_live``: the watch begins with new changes, not before ``next_revision``. False once it has begun.
    """

    next_revision: int
    is_live: bool = False
    error: StoreError | None = None


async def follow(
    client: EtcdClient, key: bytes, range_end: bytes, following: Following, *, prev_kv: bool
) -> AsyncGenerator[list[Any], None]:
    """The events from ``following.next_revision`` on, as etcd's messages. The revision of a list's last event
    is complete.

    A live watch yields an empty list first, when it has begun: all later changes will come, whatever is
    compacted while the stream lasts. Never returns. Raises CompactedError with the revision that would have
    come next, and AccessDeniedError.
    """
    retry = BackoffState(_RETRY)
    denied = False
    while True:
        endpoint = client.endpoints.next()
        try:
            async for events in _stream(client, endpoint, key, range_end, following, prev_kv=prev_kv):
                retry.reset()
                denied = False
                yield events
        except CompactedError:
            raise
        except StoreError as error:
            if isinstance(error, AccessDeniedError):
                # Some versions of etcd answer "permission denied" to a watch whose token has expired (etcd
                # issue 12385).
                if denied or not client.logs_in_again():
                    raise
                denied = True
            following.error = error
            log.info("watch of etcd continues at another member", endpoint=endpoint.address, error=str(error))
        await client.clock.sleep(retry.next())


async def _stream(
    client: EtcdClient,
    endpoint: Endpoint,
    key: bytes,
    range_end: bytes,
    following: Following,
    *,
    prev_kv: bool,
) -> AsyncGenerator[list[Any], None]:
    """The events from one member, until its stream ends. Raises StoreError."""
    create = messages.WatchCreateRequest(
        key=key,
        range_end=range_end,
        start_revision=0 if following.is_live else following.next_revision,
        prev_kv=prev_kv,
        fragment=True,
    )
    call = endpoint.method(WATCH)(metadata=await client.metadata(endpoint))
    try:
        async with asyncio.timeout(client.share()):
            await call.write(messages.WatchRequest(create_request=create))
            response = await call.read()
        pieces: list[Any] = []
        while response is not grpc.aio.EOF:
            if response.canceled:
                raise _canceled(response, following.next_revision)
            if response.created:
                client.endpoints.worked(endpoint)
                if following.is_live:
                    following.is_live = False
                    following.next_revision = max(following.next_revision, response.header.revision + 1)
                    yield []
            pieces.extend(response.events)
            if pieces and not response.fragment:
                events, pieces = _from(following.next_revision, pieces), []
                if events:
                    following.next_revision = events[-1].kv.mod_revision + 1
                    client.saw(following.next_revision - 1)
                    yield events
            response = await call.read()
        raise await client.ended(call, endpoint)
    except (grpc.aio.AioRpcError, asyncio.InvalidStateError):  # a write to an ended stream raises the latter
        raise await client.ended(call, endpoint) from None
    except TimeoutError:
        client.endpoints.failed(endpoint)
        raise RequestTimeoutError from None
    except NoLeaderError:
        client.endpoints.failed(endpoint)
        raise
    finally:
        call.cancel()


def _from(revision: int, events: list[Any]) -> list[Any]:
    """A member that is behind, or that reports its revision a little late, also sends earlier events."""
    if events[0].kv.mod_revision >= revision:
        return events
    return [event for event in events if event.kv.mod_revision >= revision]


def _canceled(response: Any, next_revision: int) -> StoreError:
    if response.compact_revision:
        return CompactedError(next_revision, response.compact_revision)
    reason = response.cancel_reason
    return from_words(reason, Asked(revision=next_revision)) or UnexpectedError("CANCELLED", reason)
