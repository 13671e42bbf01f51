"""Rejects pods that need devices, because real nodes support neither DRA drivers nor device plugins.

Semantics: ``PrepareResources`` of pkg/kubelet/cm/dra, and ``Allocate`` of pkg/kubelet/cm/devicemanager.
"""

from kube.api.helpers.device_claims import ResourceClaimUnavailableError, resolve_resource_claim_name
from kube.api.helpers.resource_names import may_be_dra_resource
from kube.api.helpers.resources import pod_requests
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.resource_v1 import ResourceClaim
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
from kube.kubelet.container import ResourceClaimError


async def reject_pod_if_it_needs_devices(client: TypedClient, pod: Pod) -> None:
    """Raises ResourceClaimError if the pod needs a DRA driver, ValueError if it needs a device plugin, or
    ApiError if a request fails.

    Extended resources that a user added to the Node's status are allowed, because they need no device plugin.
    """
    try:
        names = [resolve_resource_claim_name(pod, each) for each in pod.spec.resource_claims]
    except ResourceClaimUnavailableError as error:
        raise ResourceClaimError(str(error)) from None
    if pod.status.extended_resource_claim_status is not None:
        names.append(pod.status.extended_resource_claim_status.resource_claim_name)
    for name in filter(None, names):
        await _reject_if_claim_needs_driver(client, name, pod.metadata.namespace)
    wanted = {name for name, amount in pod_requests(pod).items() if amount and may_be_dra_resource(name)}
    if wanted:
        node = await client.get(Node, pod.spec.node_name)
        if missing := sorted(wanted - node.status.allocatable.keys()):
            raise ValueError(
                f"cannot allocate unregistered device {missing[0]}. This node can't run device plugins: "
                "remove the request, or run the pod on a simulated node"
            )


async def _reject_if_claim_needs_driver(client: TypedClient, name: str, namespace: str) -> None:
    try:
        allocation = (await client.get(ResourceClaim, name, namespace=namespace)).status.allocation
    except ApiError as error:
        raise ResourceClaimError(f"fetch ResourceClaim {name}: {error}") from None
    if allocation is None:
        raise ResourceClaimError(f"ResourceClaim {name}: not allocated")
    if allocation.devices.results:
        raise ResourceClaimError(
            f"DRA driver {allocation.devices.results[0].driver} is not registered. This node can't run DRA drivers: "
            "remove the claim, or run the pod on a simulated node"
        )
