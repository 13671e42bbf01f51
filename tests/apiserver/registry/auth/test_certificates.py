"""A signer cannot change the decision about a certificate signing request."""

import pytest

from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestStatus,
)
from kube.apiserver.registry.auth.certificates import CertificateStatusStrategy, CertificateStrategy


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
