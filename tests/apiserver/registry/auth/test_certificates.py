"""What a signer, and only a signer, may change in a request for a certificate."""

import pytest

from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestStatus,
    PodCertificateRequest,
    PodCertificateRequestStatus,
)
from kube.apimachinery.errors import ApiError
from kube.apiserver.authorization.interface import DENY_ALL
from kube.apiserver.registry.auth.certificates import (
    CertificateStatusStrategy,
    CertificateStrategy,
    PodCertificateStatusStrategy,
)
from kube.apiserver.registry.strategy import RegistryStrategy


def with_conditions(text):
    conditions = tuple(
        CertificateSigningRequestCondition(type=kind, reason=reason)
        for kind, reason in (each.split(":") for each in text.split())
    )
    return CertificateSigningRequest(status=CertificateSigningRequestStatus(conditions=conditions))


@pytest.mark.parametrize(
    ("sent", "validated"),
    [("Other:new Approved:new", "Other:new Approved:old"), ("Denied:new", "Denied:new")],
)
def test_a_changed_decision_is_restored_and_an_added_one_is_left_to_validation(context, sent, validated):
    ctx = context("certificatesigningrequests", "certificates.k8s.io")
    strategy = CertificateStatusStrategy(CertificateStrategy(ctx.resource))
    prepared = strategy.prepare_for_update(
        ctx, with_conditions(sent), with_conditions("Other:old Approved:old")
    )
    assert [f"{each.type}:{each.reason}" for each in prepared.status.conditions] == validated.split()


async def test_only_a_change_of_a_pod_certificates_status_needs_the_permission_to_sign(context):
    ctx = context("podcertificaterequests", "certificates.k8s.io")
    strategy = PodCertificateStatusStrategy(RegistryStrategy(ctx.resource), DENY_ALL)
    old = PodCertificateRequest()
    await strategy.check_permissions(ctx, PodCertificateRequest(), old)
    issued = PodCertificateRequest(status=PodCertificateRequestStatus(certificate_chain="chain"))
    with pytest.raises(ApiError, match="is not permitted to"):
        await strategy.check_permissions(ctx, issued, old)
