"""An index of pods by the ResourceClaims that they use."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kube.api.types.core_v1 import Pod

BY_DEVICE_CLAIM: Final = "device-claim"


def resource_claim_keys(pod: Pod) -> Iterable[str]:
    """Returns the keys of the pod's ResourceClaims."""
    names = [status.resource_claim_name for status in pod.status.resource_claim_statuses]
    names += [claim.resource_claim_name for claim in pod.spec.resource_claims]
    extended = pod.status.extended_resource_claim_status
    if extended is not None:
        names.append(extended.resource_claim_name)
    return {f"{pod.metadata.namespace}/{name}" for name in names if name}


INDEX: Final[Mapping[str, Callable[[Pod], Iterable[str]]]] = frozendict(
    {BY_DEVICE_CLAIM: resource_claim_keys}
)
