"""The interface of skipped Lease renewals, which ``kube.cluster.lease_renewals`` implements and explains.

A cluster passes one such object to its kubelets, its node lifecycle controller, its API server, its store and its
health checks when it constructs them. A component that runs in a process of its own gets None.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec import Struct

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.coordination_v1 import Lease
from kube.client.interface import ApiRequest


class RenewalPause(Struct):
    """A period in which a node's heartbeats would only renew its Lease, except that the last may report its status."""

    lease: Lease
    """The stored Lease. It is replaced when a skipped renewal is written afterwards."""
    renew: Callable[[Lease, float], Lease]
    """Returns the Lease as the kubelet would have renewed it at a wall time."""
    times: Sequence[float]
    """The monotonic times of the heartbeats in this period, in ascending order."""
    resume_at: Callable[[float], None]
    """Makes the kubelet send its heartbeats again, beginning with this one of ``times``."""


class SkippedRenewals(Protocol):
    # For kubelets

    def may_skip(self) -> bool:
        """Returns whether time is being skipped, and nothing could observe a renewal or make it fail."""

    def begin_pause(self, pause: RenewalPause) -> None: ...

    def end_pause(self, node: str) -> bool:
        """Ends the node's pause, and starts to write its last skipped renewal. Returns whether there was one."""

    async def wait_for_writes(self) -> None:
        """Waits for the writes that ``end_pause`` has started."""

    # For the node lifecycle controller, which counts skipped renewals as heartbeats

    def get_last_skipped_time(self, node: str) -> float:
        """Returns the monotonic time of the node's last skipped renewal, or minus infinity."""

    def is_written_late(self, lease: Lease) -> bool:
        """Returns whether this version of a Lease holds a skipped renewal."""

    def forget_node(self, node: str) -> None: ...

    # For whatever could observe a renewal, or make it fail

    def end_pauses(self) -> None:
        """Call this before a change that could make a renewal fail."""

    async def catch_up(self) -> None:
        """Brings all Leases up to date for a reader."""

    async def before_request(self, request: ApiRequest, user: UserInfo, *, is_in_process: bool) -> None:
        """Call this with each request for Leases."""
