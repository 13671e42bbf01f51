"""The interface through which a simulated node skips Lease renewals. ``kube.cluster.lease_renewals`` implements it."""

from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec import Struct

from kube.api.types.coordination_v1 import Lease
from kube.kubelet.config import KubeletConfig


class RenewalPause(Struct):
    """A period in which a node's heartbeats would only renew its Lease, except that the last may report its status."""

    config: KubeletConfig
    lease: Lease
    """The stored Lease. It is replaced when a skipped renewal is written afterwards."""
    times: Sequence[float]
    """The monotonic times of the heartbeats in this period, in ascending order."""
    resume_at: Callable[[float], None]
    """Makes the kubelet send its heartbeats again, beginning with this one of ``times``."""


class RenewalSkipper(Protocol):
    def may_skip(self) -> bool:
        """Returns whether time is being skipped, and nothing could observe a renewal or make it fail."""

    def begin_pause(self, pause: RenewalPause) -> None: ...

    def end_pause(self, node: str) -> bool:
        """Ends the node's pause, and starts to write its last skipped renewal. Returns whether there was one."""

    async def wait_for_writes(self) -> None:
        """Waits for the writes that ``end_pause`` has started."""
