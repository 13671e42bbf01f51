"""Admission plugins for certificates. They check a user's permission to approve, sign or attest for a signer,
and reject CSRs for the group `system:masters`.

Source of the semantics: plugin/pkg/admission/certificates, pkg/certauthorization; KEP-1513.
"""

from typing import Final

from cryptography import x509

from kube.api.types.certificates_v1 import CertificateSigningRequest, ClusterTrustBundle
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.accessor import only_changes_gc_fields
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import CREATE, MAIN_RESOURCE_ONLY, WRITE, Name, forbidden_error
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.authorization.interface import (
    Authorizer,
)
from kube.apiserver.authorization.signers import is_authorized_for_signer

CLIENT_SIGNER: Final = "kubernetes.io/kube-apiserver-client"
_UPDATE: Final[frozenset[Operation]] = frozenset(("UPDATE",))
_CSR_RESOURCES: Final[frozenset[Name]] = frozenset((("certificates.k8s.io", "certificatesigningrequests"),))
_TRUST_BUNDLE_RESOURCES: Final[frozenset[Name]] = frozenset((("certificates.k8s.io", "clustertrustbundles"),))


class _SignerPermissionPlugin:
    """The base class of plugins that check the user's permission for a signer."""

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    async def _require_signer_permission(
        self, ctx: AdmissionContext, verb: str, signer: str, what: str
    ) -> None:
        if not await is_authorized_for_signer(self._authorizer, ctx.user, verb, signer):
            raise forbidden_error(ctx, f"user not permitted to {verb} {what} signerName {quote(signer)}")


class CertificateApproval(_SignerPermissionPlugin):
    name = "CertificateApproval"
    operations = _UPDATE
    resources = _CSR_RESOURCES
    subresources = frozenset(("approval",))

    async def validate(self, ctx: AdmissionContext) -> None:
        await self._require_signer_permission(
            ctx, "approve", ctx.old_object.spec.signer_name, "requests with"
        )


class CertificateSigning(_SignerPermissionPlugin):
    name = "CertificateSigning"
    operations = _UPDATE
    resources = _CSR_RESOURCES
    subresources = frozenset(("status",))

    async def validate(self, ctx: AdmissionContext) -> None:
        new: CertificateSigningRequest = ctx.object
        old: CertificateSigningRequest = ctx.old_object
        if new.status != old.status:
            await self._require_signer_permission(ctx, "sign", old.spec.signer_name, "requests with")


class ClusterTrustBundleAttest(_SignerPermissionPlugin):
    name = "ClusterTrustBundleAttest"
    operations = WRITE
    resources = _TRUST_BUNDLE_RESOURCES

    async def validate(self, ctx: AdmissionContext) -> None:
        """Requires the `attest` permission for the bundle's signer. Storage migration and garbage collection
        are exempt. A change of labels is not, because pods select bundles by them.
        """
        new: ClusterTrustBundle = ctx.object
        old: ClusterTrustBundle | None = ctx.old_object
        if new.spec.signer_name and (old is None or not only_changes_gc_fields(new, old)):
            await self._require_signer_permission(ctx, "attest", new.spec.signer_name, "for")


class CertificateSubjectRestriction:
    """Rejects client certificate requests for the group `system:masters`, whose members bypass authorization."""

    name = "CertificateSubjectRestriction"
    operations = CREATE
    resources = _CSR_RESOURCES
    subresources = MAIN_RESOURCE_ONLY

    async def validate(self, ctx: AdmissionContext) -> None:
        request: CertificateSigningRequest = ctx.object
        if request.spec.signer_name != CLIENT_SIGNER:
            return

        try:
            subject = x509.load_pem_x509_csr(request.spec.request).subject
        except ValueError as error:
            raise forbidden_error(ctx, f"failed to parse CSR: {error}") from None
        groups = subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)
        if any(group.value == MASTERS for group in groups):
            raise forbidden_error(ctx, f"use of {CLIENT_SIGNER} signer with {MASTERS} group is not allowed")
