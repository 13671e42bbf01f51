"""Only users with the permission for a signer approve, sign and attest its certificates."""

from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestSpec,
    CertificateSigningRequestStatus,
    ClusterTrustBundle,
    ClusterTrustBundleSpec,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.certificates import (
    CertificateApproval,
    CertificateSigning,
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
)
from kube.apiserver.authorization.interface import ALLOWED, NO_OPINION, Attributes, AuthorizationVerdict
from kube.base.chance import SeededRandom
from tests.variants import vary

CLIENT = "kubernetes.io/kube-apiserver-client"


class Rules:
    """Allows verbs on signers."""

    def __init__(self, *allowed: tuple[str, str]) -> None:
        self.allowed = allowed

    def authorize(self, asked: Attributes) -> AuthorizationVerdict:
        assert (asked.api_group, asked.resource) == ("certificates.k8s.io", "signers")
        return ALLOWED if (asked.verb, asked.name) in self.allowed else NO_OPINION


def request(group: str = "dev", **status: Any) -> CertificateSigningRequest:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, group)])
    pem = x509.CertificateSigningRequestBuilder().subject_name(name).sign(key, hashes.SHA256())
    return CertificateSigningRequest(
        metadata=ObjectMeta(name="a"),
        spec=CertificateSigningRequestSpec(request=pem.public_bytes(Encoding.PEM), signer_name=CLIENT),
        status=CertificateSigningRequestStatus(**status),
    )


def context(table: Any, plural: str, subresource: str, new: Any, old: Any) -> AdmissionContext:
    row = table.get("certificates.k8s.io", "v1", plural)
    return AdmissionContext(
        user=UserInfo(username="u"),
        resource=row,
        name="a",
        subresource=subresource,
        object=new,
        old_object=old,
        now=0.0,
        chance=SeededRandom(1),
    )


@pytest.mark.parametrize("name", [CLIENT, "kubernetes.io/*"])
async def test_a_rule_names_the_signer_or_its_domain(table: Any, name: str) -> None:
    old = request()
    ctx = context(table, "certificatesigningrequests", "approval", old, old)
    await CertificateApproval(Rules(("approve", name))).validate(ctx)


async def test_approving_needs_a_permission(table: Any) -> None:
    old = request()
    plugin = CertificateApproval(Rules(("sign", CLIENT)))
    with pytest.raises(ApiError, match=f'user not permitted to approve requests with signerName "{CLIENT}"'):
        await plugin.validate(context(table, "certificatesigningrequests", "approval", old, old))
    status = context(table, "certificatesigningrequests", "status", old, old)
    await AdmissionChain((), [plugin]).validate(replace(status, operation="UPDATE"))


async def test_signing_needs_a_permission(table: Any) -> None:
    old = request()
    new = replace(old, status=CertificateSigningRequestStatus(certificate=b"x"))
    plugin = CertificateSigning(Rules())
    await plugin.validate(context(table, "certificatesigningrequests", "status", old, old))
    with pytest.raises(ApiError, match="user not permitted to sign requests"):
        await plugin.validate(context(table, "certificatesigningrequests", "status", new, old))


async def test_attesting_needs_a_permission(table: Any) -> None:
    def bundle(text: str, signer: str = "a.io/b") -> ClusterTrustBundle:
        return ClusterTrustBundle(spec=ClusterTrustBundleSpec(signer_name=signer, trust_bundle=text))

    plugin = ClusterTrustBundleAttest(Rules())
    await plugin.validate(context(table, "clustertrustbundles", "", bundle("x"), bundle("x")))
    await plugin.validate(context(table, "clustertrustbundles", "", bundle("x", ""), None))
    with pytest.raises(ApiError, match=r'user not permitted to attest for signerName "a\.io/b"'):
        await plugin.validate(context(table, "clustertrustbundles", "", bundle("x"), bundle("y")))


async def test_a_client_certificate_for_system_masters_is_denied(table: Any) -> None:
    plugin = CertificateSubjectRestriction()
    await plugin.validate(context(table, "certificatesigningrequests", "", request(), None))
    with pytest.raises(ApiError, match=f"use of {CLIENT} signer with system:masters group is not allowed"):
        await plugin.validate(
            context(table, "certificatesigningrequests", "", request("system:masters"), None)
        )


async def test_other_signers_may_sign_for_system_masters(table: Any) -> None:
    asked = vary(request("system:masters"), spec={"signer_name": "a.io/b"})
    await CertificateSubjectRestriction().validate(
        context(table, "certificatesigningrequests", "", asked, None)
    )


async def test_a_new_bundle_needs_the_permission_to_attest(table: Any) -> None:
    bundle = ClusterTrustBundle(spec=ClusterTrustBundleSpec(signer_name="a.io/b"))
    with pytest.raises(ApiError, match="not permitted to attest"):
        await ClusterTrustBundleAttest(Rules()).validate(
            context(table, "clustertrustbundles", "", bundle, None)
        )
