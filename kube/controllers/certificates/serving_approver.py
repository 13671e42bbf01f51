"""Approves the serving certificates that authenticate kubelets to the API server. Upstream leaves this to an
administrator or an add-on controller.
"""

from typing import Final

from kube.api.types.authorization_v1 import ResourceAttributes
from kube.api.types.certificates_v1 import CertificateSigningRequest
from kube.api.types.core_v1 import Node
from kube.apimachinery.errors import ignoring_errors, is_not_found
from kube.base.wire.certificate_request import CertificateRequest
from kube.controllers.certificates.approver import CSRApproverBase
from kube.controllers.certificates.rules import KUBELET_SERVING, validate_kubelet_serving_csr

_NODE_USER_PREFIX: Final = "system:node:"
_APPROVE_PERMISSION: Final = ResourceAttributes(
    group="certificates.k8s.io", version="*", resource="signers", name=KUBELET_SERVING, verb="approve"
)
_MESSAGE: Final = "Auto approving kubelet serving certificate for the addresses of its Node."


class KubeletServingApprover(CSRApproverBase):
    """Approves a kubelet serving CSR under two conditions. The requester must be the node itself or an
    authorized approver, and every SAN must be an address in the Node's status.
    """

    name = "kubelet-serving-approver"
    signer = KUBELET_SERVING

    async def _get_approval_message(self, found: CertificateSigningRequest, asked: CertificateRequest) -> str:
        if validate_kubelet_serving_csr(asked, found.spec.usages) or not await self._node_has_addresses(
            asked
        ):
            return ""
        is_allowed = found.spec.username == asked.common_name or await self._is_requester_authorized(
            found, _APPROVE_PERMISSION
        )
        return _MESSAGE if is_allowed else ""

    async def _node_has_addresses(self, asked: CertificateRequest) -> bool:
        """Returns whether the Node has all requested addresses. The Node is read from the server, because a
        newly registered Node may not be in the cache yet.
        """
        with ignoring_errors(is_not_found):
            node = await self._client.get(Node, asked.common_name.removeprefix(_NODE_USER_PREFIX))
            return {*asked.dns_names, *asked.addresses} <= {each.address for each in node.status.addresses}
        return False
