"""The handle that a plugin receives when it is created, and plugin factories."""

import random
from collections.abc import Awaitable, Callable
from importlib import import_module
from typing import Any

from msgspec import Struct, field

from kube.api.types.core_v1 import Pod
from kube.base.metrics import Metrics
from kube.client.cache.lister import Lister
from kube.client.typed import TypedClient
from kube.scheduler.cache.columns import NodeColumns
lazy from kube.scheduler.framework.waiting_pods import WaitingPod

ListerOf = Callable[[type[Any]], Lister[Any]]


async def no_op_sleep(_seconds: float) -> None:
    """Returns immediately. This is the default ``FrameworkHandle.sleep``, for a scheduler without a clock."""


class FrameworkHandle(Struct, frozen=True):
    """The objects that a scheduler plugin may use."""

    columns: NodeColumns
    client: TypedClient | None
    lister: ListerOf
    """Returns the informer cache for a kind. Call it in the plugin's constructor, because scheduling pauses
    until the cache has synced.
    """
    chance: random.Random
    now: Callable[[], float] = lambda: 0.0
    """Returns the seconds since the epoch, for timestamps that plugins write."""
    later: Callable[[Callable[[], Awaitable[object]]], None] = lambda _: None
    """Runs an API write in the background, for a plugin that can't await it. The write may fail with ApiError."""
    record: Callable[[Pod, str, str, str], None] = lambda *_: None
    """Records an event for a pod, given the type, reason and message."""
    metrics: Metrics = field(default_factory=Metrics)
    waiting_pods: "dict[str, WaitingPod]" = field(default_factory=dict)  # noqa: UP037  # keeps the import lazy
    """The pods that are waiting for plugins, by UID."""
    preempting: set[str] = field(default_factory=set)
    """The UIDs of the pods whose preemption victims are being deleted."""
    gangs: dict[str, dict[str, Pod]] = field(default_factory=dict)
    """Maps each PodGroup's ``namespace/name`` to its pods, by UID."""
    device_resources: dict[str, str] = field(default_factory=dict)
    """Maps each DRA-backed extended resource to its DeviceClass."""
    sleep: Callable[[float], Awaitable[None]] = no_op_sleep
    """Sleeps on the scheduler's clock. It is meant for plugins in the binding cycle."""


PluginFactory = Callable[[Any, FrameworkHandle], Any]
"""Creates a plugin from its arguments (None if it has no arguments) and the handle."""


class LazyPluginFactory(Struct, frozen=True):
    """A factory for a plugin that few clusters need. The plugin is not imported or created until a pod needs
    it. ``home`` is the plugin's import path, as in ``package.module:Class``.
    """

    home: str
    needed: Callable[[Pod], bool]
    idle: str = ""
    """The PostFilter message to show for an unschedulable pod while the plugin is not loaded."""

    def __call__(self, args: Any, handle: FrameworkHandle) -> Any:  # noqa: ARG002  # none of these plugins has arguments
        module, _, name = self.home.partition(":")
        return getattr(import_module(module), name)(handle)
