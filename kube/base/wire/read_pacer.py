"""Stops reading from a client that is ahead of the server, so that TCP slows it down."""

from collections.abc import Callable
from typing import Final

from kube.base.unpatched import asyncio

_PAUSE_SECONDS: Final = 0.02


class ReadPacer:
    """Reads from a transport unless a pause lasts or reading is blocked."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._timer: asyncio.TimerHandle | None = None
        self._is_blocked = False

    def pause(self, retry: Callable[[], None]) -> None:
        """Stops reading for a moment. ``retry`` then handles the input that is waiting, and may pause again."""
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_PAUSE_SECONDS, self._end_pause, retry)
            self._update_transport()

    def set_blocked(self, *, is_blocked: bool) -> None:
        self._is_blocked = is_blocked
        self._update_transport()

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _end_pause(self, retry: Callable[[], None]) -> None:
        self._timer = None
        retry()
        self._update_transport()

    def _update_transport(self) -> None:
        if self._transport.is_closing():
            return
        if self._is_blocked or self._timer is not None:
            self._transport.pause_reading()
        else:
            self._transport.resume_reading()
