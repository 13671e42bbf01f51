"""What a simulated node needs on a control plane of another process, which may be a real Kubernetes."""

from collections.abc import Callable, Collection
from ipaddress import IPv4Address
from typing import Any, Final, NamedTuple
from zlib import crc32

import msgspec

from kube.actors.node.kubelet import Kubelet
from kube.actors.node.machine import SimulatedNode
from kube.actors.runtime.context import Context
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Node, Taint
from kube.apimachinery.errors import ApiError
from kube.cli.errors import warn
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient

SIMULATED_KEY: Final = "kube-actors.dev/simulated"
_TAINT: Final = Taint(key=SIMULATED_KEY, value="true", effect="NoSchedule")
_FIRST_RESERVED_ADDRESS: Final = IPv4Address("240.0.0.0")
"""This range is not routed, so a Service never sends traffic for a simulated pod to a real one."""
_RANGE_BITS: Final = 10
_RANGES: Final = (1 << 28 - _RANGE_BITS) - 1


class ControlPlane(NamedTuple):
    version: str
    is_real: bool
    """Whether it is Kubernetes itself."""

    @classmethod
    async def identify(cls, transport: HTTPTransport) -> "ControlPlane":
        """Raises ApiError."""
        page = msgspec.json.decode(await transport.get_raw("/version"))
        return cls(page["gitVersion"], page.get("compiler") == "gc")

    async def choose_taints(
        self, client: TypedClient, names: Collection[str], *, wanted: bool | None
    ) -> tuple[Taint, ...]:
        """Returns the taints of the nodes ``names``. ``wanted`` is the user's choice, if any."""
        if wanted is not None or not self.is_real:
            return (_TAINT,) if wanted else ()
        try:
            if all(each.metadata.name in names for each in await client.list(Node)):
                return ()
        except ApiError:
            why = "may have other nodes"  # a kubelet's own credentials can't list them
        else:
            why = "has other nodes"
        warn(
            [
                f"this cluster {why}, so a pod must tolerate the taint {SIMULATED_KEY} to be simulated. --no-taint lifts that"
            ]
        )
        return (_TAINT,)


class StandaloneSimulatedNode(SimulatedNode):
    """Takes its pods' addresses from a range of its own, unless the control plane allocates one."""

    __slots__ = ("_range",)

    def reserve_range(self, taken: set[int]) -> "StandaloneSimulatedNode":
        """The range depends on the name, so it rarely collides with one of another process."""
        number = crc32(self.config.node_name.encode()) % _RANGES
        while number in taken:
            number = (number + 1) % _RANGES
        taken.add(number)
        self._range = f"{_FIRST_RESERVED_ADDRESS + (number << _RANGE_BITS)}/{32 - _RANGE_BITS}"
        return self

    def _make_kubelet_factory(
        self, parent: ActorSystem | Context[Any], first_range: str = ""
    ) -> Callable[[], Kubelet]:
        create = super()._make_kubelet_factory(parent, first_range)

        def create_with_range() -> Kubelet:
            kubelet = create()
            kubelet.fallback_pod_cidr = self._range
            return kubelet

        return create_with_range
