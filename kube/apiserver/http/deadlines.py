"""Lets code that a write request calls suspend that request's timeout."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from kube.base.unpatched import asyncio

WRITE_TIMEOUT: Final[ContextVar[asyncio.Timeout | None]] = ContextVar("write timeout", default=None)
"""The default timeout of the current write request, or None if the client has set its own timeout."""


@contextmanager
def suspend_write_timeout() -> Iterator[None]:
    """The time within this block does not count toward the timeout."""
    timeout, now = WRITE_TIMEOUT.get(), asyncio.get_running_loop().time
    if timeout is None or timeout.expired() or (end := timeout.when()) is None:
        yield
        return
    left = end - now()
    timeout.reschedule(None)
    try:
        yield
    finally:
        timeout.reschedule(now() + left)
