"""Restarts a storage watch after it has ended."""

from collections.abc import Awaitable, Callable
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger

_BACKOFF: Final = Backoff(initial=0.05, cap=5.0)


def restart_watch(what: str, start: Callable[[], Awaitable[None]], tasks: TaskOwner, clock: Clock) -> None:
    """Calls ``start`` in a background task until it succeeds, logging each ApiError."""

    async def run() -> None:
        attempt = 0
        while True:
            await clock.sleep(_BACKOFF.delay(attempt))
            attempt += 1
            try:
                return await start()
            except ApiError as error:
                get_logger(__name__).warning("cannot watch", resource=what, error=error.message)

    if not tasks.closed:
        tasks.start(run(), name=f"watch {what}")
