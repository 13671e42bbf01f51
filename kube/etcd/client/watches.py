"""Serves this client's watches from a real etcd, and replays history for those that start in the past.

The watches share one etcd watch, called a feed, on the whole key prefix or on as much of it as the user may read.
Watches with ``prev_kv`` share a second feed. A feed runs only while it has subscribers.
"""

from contextlib import aclosing, suppress
from typing import Any, NamedTuple

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.etcd.client.client import KV, EtcdClient
from kube.etcd.client.convert import EtcdMessageConverter, Message
from kube.etcd.client.errors import PermissionDeniedError, UnexpectedError
from kube.etcd.client.feed import SharedFeedWatch, WatchEventFeed
from kube.etcd.client.scopes import ALL_KEYS, Scope, iter_shared_scopes
from kube.etcd.client.upstream import WatchCursor, watch_with_reconnect
from kube.etcd.protobuf import messages
from kube.store.errors import CompactedError, RequestTimeoutError, StoppedError, StoreError
from kube.store.kv import Event, WatchFilter, WatchSink, WatchStream
from kube.store.subscriptions import Subscription, create_stream

SWEEP_INTERVAL = 0.5
"""The interval in seconds between checks for idle watches."""
PROGRESS_SWEEPS = 19
"""A watch with progress_notify gets a progress notification after this many consecutive checks have found it idle."""
FORCE_PROGRESS_DELAY = 0.02
"""How many seconds a progress request waits for an event before the client writes a dummy key. The write
produces an event, which advances the watch to etcd's current revision.
"""
# Without a key prefix, every etcd revision produces an event, so the client can wait longer.
UNPREFIXED_PROGRESS_DELAY = 1.0
"""Replaces ``FORCE_PROGRESS_DELAY`` for a client without a key prefix."""

log = get_logger(__name__)


class _FeedId(NamedTuple):
    scope: Scope
    prev_kv: bool


def _get_watch_and_feed_revisions(subscription: SharedFeedWatch) -> tuple[int, int]:
    return subscription.next_revision, 0 if subscription.feed is None else subscription.feed.position


class WatchManager:
    def __init__(self, client: EtcdClient, convert: EtcdMessageConverter, clock: Clock) -> None:
        self._client = client
        self._convert = convert
        self._clock = clock
        self._tasks = TaskOwner("etcd3", on_error=self._on_task_error)
        self._feeds: dict[_FeedId, WatchEventFeed] = {}
        self._opening: dict[_FeedId, asyncio.Future[StoreError | None]] = {}
        """A future for each feed that is still opening. It resolves to an error or None, and never raises."""
        self._readers: dict[_FeedId, asyncio.Task[None]] = {}
        self._closed = False
        self._nudging = False
        self._sweeping = False

    # ---- adding and removing watches

    async def watch(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        *,
        filters: tuple[WatchFilter, ...],
        prev_kv: bool = False,
        progress_notify: bool = False,
        sink: WatchSink | None = None,
        is_narrow: bool = False,
    ) -> WatchStream:
        """Starts a watch, and returns once the shared watch stream to etcd is open. The watch receives every
        later write, even if etcd compacts the write's revision immediately.

        If ``start_revision`` is in the past, the older events are read after this call returns, and a
        compaction may interrupt reading them. Raises StoreError if etcd is unavailable.

        With ``is_narrow``, a new feed covers only the watched keys, so it can't report later revisions as progress.
        """
        subscription = SharedFeedWatch(
            key,
            range_end,
            start_revision,
            filters=filters,
            progress_notify=progress_notify,
            sink=sink,
            ask_progress=self._request_progress,
        )
        stream = create_stream(subscription, sink, self._remove_subscription)
        own = Scope(self._convert.add_prefix_to_key(key), self._convert.add_prefix_to_range_end(range_end))
        choices = [_FeedId(scope, prev_kv) for scope in (*iter_shared_scopes(self._convert.prefix, own), own)]
        running = [each for each in choices if each in self._feeds]
        *preferred, last = running or (choices[-1:] if is_narrow else choices)
        for feed_id in preferred:
            with suppress(PermissionDeniedError):
                await self._start_subscription(subscription, feed_id)
                return stream
        await self._start_subscription(subscription, last)
        return stream

    async def _start_subscription(self, subscription: SharedFeedWatch, feed_id: _FeedId) -> None:
        now = 0
        if feed_id not in self._feeds:
            # This also reveals most missing permissions. A refused watch would cost another login.
            now = (await self._client.count_keys(feed_id.scope.key)).header.revision
        elif not subscription.next_revision:
            now = await self._client.current_revision()
        feed = await self._get_or_open_feed(now, feed_id)
        subscription.next_revision = subscription.next_revision or max(now, feed.began) + 1
        if not feed.add(subscription):
            reading = self._catch_up(feed, subscription, feed_id)
            subscription.catching_up = self._tasks.start(reading, name="history")

    async def _get_or_open_feed(self, now: int, feed_id: _FeedId) -> WatchEventFeed:
        """Returns the shared etcd watch stream, and opens it if needed. A new stream starts at revision
        ``now`` or later.
        """
        while True:
            if self._closed:
                raise StoppedError
            if (feed := self._feeds.get(feed_id)) is not None:
                return feed
            if self._client.replaced is not None:
                raise self._client.replaced
            # If this call is cancelled, the cleanup loop closes the unused stream.
            if not self._sweeping:
                self._sweeping = True
                self._tasks.start(self._run_bookmark_and_cleanup_loop(), name="sweep")
            if (opening := self._opening.get(feed_id)) is None:
                opening = self._opening[feed_id] = asyncio.get_running_loop().create_future()
                self._readers[feed_id] = self._tasks.start(
                    self._run_shared_watch_feed(now, feed_id), name="feed"
                )
            if (error := await asyncio.shield(opening)) is not None:
                raise error

    def _wake_callers_awaiting_feed_open(self, error: StoreError | None, feed_id: _FeedId) -> None:
        """Wakes the callers that are waiting for the feed to open, passing them ``error`` if it failed."""
        if error is not None:
            self._readers.pop(feed_id, None)
        self._opening.pop(feed_id).set_result(error)

    def _remove_subscription(self, subscription: Subscription) -> None:
        """Removes a watch that its caller has cancelled."""
        subscription.close(None)
        if isinstance(subscription, SharedFeedWatch):
            if subscription.feed is not None:
                subscription.feed.remove(subscription)
            if subscription.catching_up is not None:
                subscription.catching_up.cancel()

    # ---- reading

    async def _run_shared_watch_feed(self, now: int, feed_id: _FeedId) -> None:
        """Opens the shared etcd watch stream within the request timeout, and reads it until an unrecoverable error."""
        scope, prev_kv = feed_id
        following = WatchCursor(now + 1, is_live=True)
        async with aclosing(
            watch_with_reconnect(self._client, scope.key, scope.range_end, following, prev_kv=prev_kv)
        ) as batches:
            try:
                async with asyncio.timeout(self._client.config.request_timeout):
                    await anext(batches)
            except TimeoutError:
                error = self._client.build_retries_exhausted_error(following.error or RequestTimeoutError())
                self._wake_callers_awaiting_feed_open(error, feed_id)
                return
            except StoreError as error:
                self._wake_callers_awaiting_feed_open(error, feed_id)
                return
            feed = self._feeds[feed_id] = WatchEventFeed(following.next_revision - 1)
            self._wake_callers_awaiting_feed_open(None, feed_id)
            try:
                async for batch in batches:
                    feed.receive(self._convert_events(batch, scope), batch[-1].kv.mod_revision)
            except StoreError as error:
                log.warning("the watch stream of etcd ended", error=str(error))
                self._close_feed(feed, error)

    async def _catch_up(self, feed: WatchEventFeed, subscription: SharedFeedWatch, feed_id: _FeedId) -> None:
        """Replays history to a watch until it has caught up with the feed."""
        scope, prev_kv = feed_id
        following = WatchCursor(subscription.next_revision)
        upstream = watch_with_reconnect(self._client, scope.key, scope.range_end, following, prev_kv=prev_kv)
        try:
            async with aclosing(upstream) as batches:
                async for batch in batches:
                    if feed.deliver_history(
                        subscription, self._convert_events(batch, scope), batch[-1].kv.mod_revision
                    ):
                        return
        except CompactedError as error:
            feed.remove(subscription)
            subscription.end_with_error(CompactedError(subscription.next_revision, error.compact_revision))
        except StoreError as error:
            feed.remove(subscription)
            subscription.end_with_error(error)

    def _convert_events(self, batch: list[Message], scope: Scope) -> list[Event]:
        return [
            self._convert.to_event(each) for each in batch if scope is ALL_KEYS or each.kv.key != scope.pulse
        ]

    def _close_feed(self, feed: WatchEventFeed, error: StoreError) -> None:
        """Closes a shared etcd watch stream (``feed``), and ends all of its watches with ``error``. The next
        watch opens a new stream.
        """
        for feed_id, each in tuple(self._feeds.items()):
            if each is feed:
                del self._feeds[feed_id], self._readers[feed_id]
        feed.close(error)

    def _close_all_feeds(self, error: StoreError) -> None:
        for feed in tuple(self._feeds.values()):
            self._close_feed(feed, error)
        for feed_id in tuple(self._opening):
            self._wake_callers_awaiting_feed_open(error, feed_id)

    def on_store_replaced(self, error: StoreError) -> None:
        """Ends all watches because etcd was replaced, so the revisions that they wait for will never arrive."""
        for reader in self._readers.values():
            reader.cancel()
        for feed in self._feeds.values():
            for subscription in feed.subscriptions():
                if subscription.catching_up is not None:
                    subscription.catching_up.cancel()
        self._close_all_feeds(error)

    def _on_task_error(self, task: asyncio.Task[Any], exception: BaseException) -> None:
        """Ends all watches after an unexpected exception, so that they don't hang."""
        log.error("watches of etcd failed", task=task.get_name(), exc_info=exception)
        for reader in self._readers.values():
            reader.cancel()
        self._close_all_feeds(UnexpectedError("INTERNAL", str(exception)))

    # ---- watch progress notifications

    def _request_progress(self, subscription: SharedFeedWatch) -> None:
        if subscription.feed is None or self._closed:
            return
        subscription.feed.request_progress(subscription, self._client.revision)
        if subscription.wanted and not self._nudging:
            self._nudging = True
            self._tasks.start(self._force_progress_notification(), name="progress")

    async def _force_progress_notification(self) -> None:
        """Writes a dummy key whenever a watch is stuck waiting for a progress notification."""
        try:
            while before := [
                (feed_id.scope, feed, sub, _get_watch_and_feed_revisions(sub))
                for feed_id, feed in self._feeds.items()
                for sub in feed.watches_awaiting_progress()
            ]:
                everywhere = all(scope is ALL_KEYS for scope, *_ in before)
                await self._clock.sleep(UNPREFIXED_PROGRESS_DELAY if everywhere else FORCE_PROGRESS_DELAY)
                # These feeds need an event to advance. etcd's newest revision may have none for them: it may
                # be compacted, or lie outside their scope.
                stuck = {
                    scope: feed
                    for scope, feed, sub, at in before
                    if sub.wanted
                    and at == _get_watch_and_feed_revisions(sub)
                    and not (everywhere and sub.joined)
                }
                for scope, feed in stuck.items():
                    if not (scope.pulse and await self._write_pulse(scope.pulse)):
                        feed.report_known_progress()
        finally:
            self._nudging = False

    async def _write_pulse(self, key: bytes) -> bool:
        """Returns False if the user may not write the key."""
        try:
            await self._client.call(KV + "Put", messages.PutRequest(key=key), is_write=True)
            if key != self._convert.prefix:  # the client's own reads would see any other key
                await self._client.call(
                    KV + "DeleteRange", messages.DeleteRangeRequest(key=key), is_write=True
                )
        except PermissionDeniedError:
            return False
        except StoreError as error:
            log.info("the progress of quiet watches could not be updated", error=str(error))
        return True

    async def _run_bookmark_and_cleanup_loop(self) -> None:
        """Periodically sends bookmarks to idle watches that want them, and closes feeds that have no watches."""
        while True:
            await self._clock.sleep(SWEEP_INTERVAL)
            for feed_id, feed in tuple(self._feeds.items()):
                feed.remove_ended_watches()
                if not feed:
                    del self._feeds[feed_id]
                    self._readers.pop(feed_id).cancel()
                for subscription in feed.subscriptions():
                    subscription.quiet_sweeps += 1
                    if subscription.progress_notify and subscription.quiet_sweeps >= PROGRESS_SWEEPS:
                        feed.request_progress(subscription, feed.position)

    async def aclose(self) -> None:
        self._closed = True
        await self._tasks.aclose()
        self._close_all_feeds(StoppedError())
