"""Gives a cluster on virtual time a clock that follows its event loop."""

from collections.abc import Mapping
from typing import Any

from kube.base.clock import VIRTUAL_START_TIME, Clock, LoopClock, is_on_virtual_time
from kube.base.unpatched import asyncio


def add_virtual_clock(settings: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the arguments of ``Cluster``, with a ``LoopClock`` if they need one."""
    if settings.get("clock") is not None or not is_on_virtual_time():
        return settings
    now = VIRTUAL_START_TIME + asyncio.get_running_loop().time()
    if (snapshot := settings.get("snapshot")) is not None:
        now = max(now, snapshot.time)
    return {**settings, "clock": LoopClock(now)}


def require_virtual_clock(clock: Clock | None) -> None:
    if clock is None and is_on_virtual_time():
        raise RuntimeError(
            "this cluster was created outside of virtual time, so it has no LoopClock: "
            "call Cluster() in the coroutine that you pass to kube.simulation.run"
        )
