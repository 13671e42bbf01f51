"""Decides which failed list and watch requests are retried, as client-go's ``RetryWatcher`` does."""

import ssl
from typing import Final

from kube.apimachinery.errors import CAUSE_RESOURCE_VERSION_TOO_LARGE, ApiError, is_resource_version_too_old
from kube.base.backoff import Backoff, BackoffState
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.errors import ClientClosedError, WatchCutError, WatchFellBehindError

REWATCH_BACKOFF: Final = Backoff(0.1, 2.0)
"""The backoff after a failed request, or after a watch that ended without any event."""


def is_transient(error: ApiError) -> bool:
    """Returns whether the same request may succeed later."""
    if isinstance(error, ClientClosedError) or isinstance(error.__cause__, ssl.SSLCertVerificationError):
        return False
    return error.code in (408, 429) or error.code >= 500


def is_version_in_the_future(error: ApiError) -> bool:
    return error.has_cause(CAUSE_RESOURCE_VERSION_TOO_LARGE)


class WatchRetrier:
    """Tracks the failures of consecutive requests, and backs off between them."""

    def __init__(self) -> None:
        self.failure: ApiError | None = None
        """The last error, which is cleared when the server accepts a watch again."""
        self._pauses = BackoffState(REWATCH_BACKOFF)

    def raise_unless_retryable(self, error: ApiError | WatchFellBehindError) -> None:
        """Raises the error unless a retry may succeed. A caller whose version is too old must list again."""
        if isinstance(error, WatchFellBehindError) or is_resource_version_too_old(error):
            return
        # After an outage, also retry 401, 403 and 404. A restarted server returns them until it has loaded
        # its roles and CRDs.
        is_starting = self.failure is not None and error.code in (401, 403, 404)
        if not (is_transient(error) or is_starting):
            raise error
        if isinstance(error, WatchCutError):
            self._pauses.reset()
        elif self.failure is None or isinstance(self.failure, WatchCutError):
            get_logger(__name__).warning("request failed while waiting, retrying", error=str(error))
        self.failure = error

    def next_delay(self, *, saw_event: bool) -> float:
        """Returns the seconds to wait before the next request."""
        if saw_event and self.failure is None:
            self._pauses.reset()
            return 0
        return max(self._pauses.next(), 0 if self.failure is None else self.failure.retry_after_seconds)

    async def back_off(self, *, saw_event: bool) -> None:
        if seconds := self.next_delay(saw_event=saw_event):
            await asyncio.sleep(seconds)
