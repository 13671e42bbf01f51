"""Bootstrap tokens: Secrets of a special type in `kube-system`, which new nodes use to join a cluster."""

from typing import Final

from kube.apimachinery.time import Time, TimeError, to_seconds

TYPE: Final = "bootstrap.kubernetes.io/token"
NAMESPACE: Final = "kube-system"
NAME_PREFIX: Final = "bootstrap-token-"
"""A bootstrap token Secret is named with this prefix followed by the token ID."""


def expires_at(expiration: str) -> float:
    """Returns the expiration as Unix time: infinity for an empty string, and 0 for an invalid timestamp."""
    if not expiration:
        return float("inf")
    try:
        return to_seconds(Time(expiration))
    except TimeError:
        return 0.0
