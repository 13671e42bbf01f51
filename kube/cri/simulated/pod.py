"""The per-pod and per-container state of the simulated runtime."""

from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig, ContainerStatus, PodSandboxConfig, PodSandboxStatus, PodStatus
from kube.cri.simulated.behaviour import ALWAYS, ContainerRunBehaviour
lazy from kube.cri.programs.running import ContainerProcessOrTask


class PhaseTimer(Protocol):
    def cancel(self) -> None: ...


After = Callable[[float, Callable[[], object]], PhaseTimer]
"""Schedules a callback after a delay in seconds (``kube.base.concurrency.timers.TimerScheduler.call_later``)."""


class SimulatedContainer(Struct, eq=False):
    pod: SimulatedPod
    status: ContainerStatus
    behaviour: ContainerRunBehaviour
    default: ContainerRunBehaviour = ALWAYS
    """The behaviour that the container would have without annotations."""
    memory_limit: int = 0
    """The container's memory limit in bytes, or 0 if unlimited."""
    timer: PhaseTimer | None = None
    config: ContainerConfig | None = None
    """The container's config, which is stored only if a host program runs for the container."""
    simulated_config: ContainerConfig | None = None
    """The config of a container without a program."""
    program: "ContainerProcessOrTask | None" = None  # noqa: UP037  # keeps the import lazy
    waiters: set[asyncio.Future[None]] | None = None
    """Futures that are resolved when the container exits."""
    steady_start: float | None = None
    """The start time by the probes' ``SteadyWallClock``, from the first probe on."""


class SimulatedPod:
    """The state of a pod. Only its newest sandbox is kept, because older sandboxes have stopped."""

    __slots__ = ("annotations", "config", "container_names", "containers", "name", "sandbox", "view")

    def __init__(self, sandbox: PodSandboxStatus, config: PodSandboxConfig) -> None:
        self.sandbox = sandbox
        self.name = config.name
        self.annotations = config.annotations
        self.container_names = config.container_names
        self.config: PodSandboxConfig | None = None
        """The sandbox config. It is kept only if the cluster is configured to run some images as programs on
        the host.
        """
        self.containers: list[SimulatedContainer] = []
        self.view: PodStatus | None = None
        """The cached result of `pod_status`; any change clears it."""
