"""Translates a pod's bandwidth annotations into traffic control commands. Does no I/O.

The annotations and their bounds follow containerd and the CNI ``bandwidth`` plugin.
"""

from collections.abc import Mapping
from typing import Final

from kube.apimachinery.quantity import Quantity, QuantityError, parse_quantity
from kube.cri.interface import RuntimeServiceError

INGRESS: Final = "kubernetes.io/ingress-bandwidth"
EGRESS: Final = "kubernetes.io/egress-bandwidth"

_NANO: Final = 10**9
_MIN_BITS_PER_SECOND: Final = 10**3
_MAX_BITS_PER_SECOND: Final = 10**15
_BURST_SECONDS: Final = 0.01
_SMALLEST_BURST: Final = 16 * 1024
"""The minimum burst in bytes, large enough for the biggest packets on common networks."""


def build_tc_command(annotations: Mapping[str, str], annotation: str, interface: str) -> str:
    """Returns the ``tc`` arguments that limit the interface's outgoing traffic, or "" if the annotation is
    not set. Raises RuntimeServiceError.

    To limit a pod's ingress, pass the node's end of the veth pair. For egress, pass the pod's end.
    """
    if annotation not in annotations:
        return ""
    rate = _parse_rate(annotations[annotation])
    burst = max(int(rate / 8 * _BURST_SECONDS), _SMALLEST_BURST)
    return f"qdisc add dev {interface} root tbf rate {rate}bit burst {burst} latency 25ms"


def _parse_rate(text: str) -> int:
    """Parses a quantity as bits per second."""
    try:
        rate = -(-parse_quantity(Quantity(text)) // _NANO)
    except QuantityError as error:
        raise RuntimeServiceError(str(error)) from None
    if rate < _MIN_BITS_PER_SECOND:
        raise RuntimeServiceError("resource is unreasonably small (< 1kbit)")
    if rate > _MAX_BITS_PER_SECOND:
        raise RuntimeServiceError("resource is unreasonably large (> 1Pbit)")
    return rate
