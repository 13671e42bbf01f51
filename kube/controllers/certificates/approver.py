"""Approves kubelet client certificates if the requester is authorized (pkg/controller/certificates/approver)."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Any, ClassVar, Final

from msgspec.structs import replace

from kube.api.types.authorization_v1 import ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec
from kube.api.types.certificates_v1 import CertificateSigningRequest, CertificateSigningRequestCondition
from kube.base.wire import certificate_request
from kube.base.wire.certificate_request import CertificateRequest
from kube.client.workqueue import NotYetError
from kube.controllers.certificates.rules import APPROVED, DENIED, KUBELET_CLIENT, validate_kubelet_client_csr
from kube.controllers.framework.interface import Environment, Result, Watch, own_key

_SELF_NODE_CLIENT_MESSAGE: Final = "Auto approving self kubelet client certificate after SubjectAccessReview."
_NODE_CLIENT_MESSAGE: Final = "Auto approving kubelet client certificate after SubjectAccessReview."


class CSRApproverBase(ABC):
    """The base class of controllers that approve the CSRs for one signer. Work queue keys are CSR names."""

    name: ClassVar[str]
    workers = 1
    signer: ClassVar[str]

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._requests = environment.listers.lister(CertificateSigningRequest)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(CertificateSigningRequest, own_key),)

    async def reconcile(self, key: str) -> Result:
        """Approves the CSR if it qualifies. Raises ValueError if it is malformed. Raises NotYetError if the
        requester lacks permission, so that the CSR is checked again later.
        """
        found = self._requests.get("", key)
        if found is None or found.status.certificate or found.spec.signer_name != self.signer:
            return Result()
        if any(condition.type in (APPROVED, DENIED) for condition in found.status.conditions):
            return Result()
        message = await self._get_approval_message(
            found, certificate_request.parse_certificate_request(found.spec.request)
        )
        if message:
            approved = CertificateSigningRequestCondition(
                type=APPROVED, status="True", reason="AutoApproved", message=message
            )
            status = replace(found.status, conditions=(*found.status.conditions, approved))
            await self._client.update(replace(found, status=status), subresource="approval")
        return Result()

    @abstractmethod
    async def _get_approval_message(self, found: CertificateSigningRequest, asked: CertificateRequest) -> str:
        """Returns the approval message, or "" to leave the decision to an administrator."""

    async def _is_requester_authorized(
        self, request: CertificateSigningRequest, what: ResourceAttributes
    ) -> bool:
        """Returns whether the CSR's requester is authorized for the given attributes."""
        spec = request.spec
        review = SubjectAccessReview(
            spec=SubjectAccessReviewSpec(
                user=spec.username,
                uid=spec.uid,
                groups=spec.groups,
                extra=spec.extra,
                resource_attributes=what,
            )
        )
        return (await self._client.create(review)).status.allowed


class CSRApprovingController(CSRApproverBase):
    name = "csrapproving"
    signer = KUBELET_CLIENT

    async def _get_approval_message(self, found: CertificateSigningRequest, asked: CertificateRequest) -> str:
        if validate_kubelet_client_csr(asked, found.spec.usages):
            return ""
        own = (
            {"selfnodeclient": _SELF_NODE_CLIENT_MESSAGE} if found.spec.username == asked.common_name else {}
        )
        rights = {**own, "nodeclient": _NODE_CLIENT_MESSAGE}
        for right, message in rights.items():
            attributes = ResourceAttributes(
                group="certificates.k8s.io",
                version="*",
                resource="certificatesigningrequests",
                subresource=right,
                verb="create",
            )
            if await self._is_requester_authorized(found, attributes):
                return message
        raise NotYetError(
            f'recognized csr "{found.metadata.name}" as [{" ".join(rights)}] but subject access review was not approved'
        )
