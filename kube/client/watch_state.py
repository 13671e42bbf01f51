"""The states and transitions of a watch that outlives its streams. ``kube.sdk.watch`` does the I/O.

The ADDED events for existing objects are not in the order of their versions, so a stream can't resume among
them. The first three states are ways to get past them::

    LIST ──403──▶ STREAMING_LIST ──422──▶ PLAIN_WATCH
      │ listed          │ final bookmark      │ any event but ADDED
      └─────────────▶ FOLLOWING ◀─────────────┘

A stream that ends is retried in the same state, unless ``on_stream_ended`` raises.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.errors import ApiError, is_resource_version_too_old
from kube.apimachinery.watch import WatchEvent
from kube.client.errors import (
    ClientClosedError,
    ConnectionFailedError,
    ConnectionLimitError,
    UnreadableWatchError,
)
from kube.client.interface import ObjectList, RequestOptions
from kube.client.watch_retrier import WatchRetrier, is_transient, is_version_in_the_future

MAX_START_RETRIES: Final = 4
"""The retries of a watch that no server has accepted yet. A wrong address must be reported, not waited for."""
MAX_DOUBTFUL_RETRIES: Final = 10
"""The retries after errors that are permanent unless the server is still starting, such as 403."""
_INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"
_GONE_REMEDY: Final = (
    "The cluster no longer has the changes after resource version {}. Start a new watch without a version, which "
    "sends all objects again, or use an Informer, which does that by itself"
)
_REMEDIES: Final = frozendict(
    {
        401: "Connect again with valid credentials",
        403: "Grant this user the verb watch on the resource",
        404: "Check that the resource exists, and that its CRD was not deleted",
    }
)
_OTHER_REMEDY: Final = (
    "Check the arguments of the watch, and that the kubeconfig is that of the running cluster"
)


class State(Enum):
    LIST = auto()
    STREAMING_LIST = auto()
    """The user may not list, or has asked for ``send_initial_events``. Events are held until all have arrived."""
    PLAIN_WATCH = auto()
    """The user may not list, and the server has no streaming lists."""
    FOLLOWING = auto()


class WatchStateMachine:
    """The ``on_`` methods that receive data return the events to pass to the reader."""

    def __init__(self, options: RequestOptions) -> None:
        self._options = options
        self.state = State.STREAMING_LIST if options.send_initial_events else State.LIST
        self.position = ""
        """The version from which the next stream starts. It is set only in the state FOLLOWING."""
        self.was_accepted = False
        self._held: list[WatchEvent[Any]] = []
        self._saw_event = False
        """Whether the current stream has delivered an event."""
        self._retries = WatchRetrier()
        self._limited_retries = 0
        if self.state is State.LIST and options.resource_version and options.resource_version != "0":
            self._follow_from(options.resource_version)

    @property
    def _wants_existing_objects(self) -> bool:
        return self._options.send_initial_events is not False

    def build_list_options(self) -> RequestOptions:
        return RequestOptions(
            label_selector=self._options.label_selector,
            field_selector=self._options.field_selector,
            resource_version=self._options.resource_version or None,
            limit=0 if self._wants_existing_objects else 1,
        )

    def build_watch_options(self) -> RequestOptions:
        is_streaming_list = self.state is State.STREAMING_LIST
        return replace(
            self._options,
            allow_watch_bookmarks=True,  # they keep the position recent while no event matches the selectors
            resource_version=self.position or self._options.resource_version,
            send_initial_events=is_streaming_list or None,
            resource_version_match="NotOlderThan" if is_streaming_list else "",
        )

    def on_listed(self, found: ObjectList[Any]) -> Sequence[WatchEvent[Any]]:
        self._follow_from(found.resource_version or "0")
        return [WatchEvent("ADDED", each) for each in found] if self._wants_existing_objects else ()

    def on_stream_accepted(self) -> None:
        self.was_accepted = True
        self._retries.failure = None

    def on_event(self, event: WatchEvent[Any]) -> Sequence[WatchEvent[Any]]:
        self._saw_event = True
        self._limited_retries = 0
        metadata = event.object.metadata
        is_bookmark = event.type == "BOOKMARK"
        if self.state is State.PLAIN_WATCH and event.type == "ADDED":
            return (event,)
        if self.state is State.STREAMING_LIST:
            if not is_bookmark and self._wants_existing_objects:
                self._held.append(event)
            if not (is_bookmark and _INITIAL_EVENTS_END in metadata.annotations):
                return ()
        self._follow_from(metadata.resource_version)
        events, self._held = self._held, []
        if not is_bookmark or self._options.allow_watch_bookmarks:
            events.append(event)
        return events

    def on_stream_ended(self, error: ApiError | None) -> float:
        """Handles the end or failure of any request. Returns the seconds until the next one, or raises the
        error that ends the watch.
        """
        saw_event, self._saw_event = self._saw_event, False
        self._held = []
        if self.state is State.PLAIN_WATCH and saw_event:
            raise ConnectionFailedError(
                "the watch ended before it had a version to resume from. Start a new watch, or grant this "
                "user the verb list"
            ) from error
        if error is not None and self._try_fallback(error):
            return 0
        if error is not None and not self._may_retry(error):
            self._add_remedy(error)
            raise error
        return self._retries.next_delay(saw_event=saw_event)

    def _follow_from(self, version: str) -> None:
        self.state = State.FOLLOWING
        self.position = version

    def _try_fallback(self, error: ApiError) -> bool:
        match self.state, error.code:
            case State.LIST, 403 | 405:
                self.state = State.STREAMING_LIST
            case State.STREAMING_LIST, 422 if self._options.send_initial_events is None:
                self.state = State.PLAIN_WATCH
            case _:
                return False
        return True

    def _may_retry(self, error: ApiError) -> bool:
        if is_resource_version_too_old(error) or isinstance(error, UnreadableWatchError):
            return False
        if not self.was_accepted or not is_transient(error) or is_version_in_the_future(error):
            self._limited_retries += 1
            if self._limited_retries > (MAX_DOUBTFUL_RETRIES if self.was_accepted else MAX_START_RETRIES):
                return False
        try:
            self._retries.raise_unless_retryable(error)
        except ApiError:
            return False
        return True

    def _add_remedy(self, error: ApiError) -> None:
        if is_resource_version_too_old(error) or is_version_in_the_future(error):
            remedy = _GONE_REMEDY.format(self.position or self._options.resource_version)
        elif isinstance(error, ClientClosedError | ConnectionLimitError):
            return
        elif isinstance(error, UnreadableWatchError):
            remedy = "Correct or delete that object, and start a new watch"
        else:
            remedy = _REMEDIES.get(error.code, _OTHER_REMEDY)
        # The server's own text stays in ``message``.
        error.args = (f"{error.message}. {remedy}",)
