"""Old certificate signing requests are deleted, each kind at its time."""

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import CertificateSigningRequestBuilder, Name, load_pem_x509_certificate
from running import gone, held
from stepping import Stepper

from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestSpec,
    CertificateSigningRequestStatus,
    PodCertificateRequest,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.controllers.certificates.cleaner import DAY, HOUR, compute_csr_deletion_time


@pytest.mark.parametrize(
    ("types", "certificate", "lifetime"),
    [
        ((), b"", DAY),
        (("Approved",), b"", 100 + DAY),
        (("Approved",), b"x", 100 + HOUR),
        (("Denied",), b"", 100 + HOUR),
        (("Approved", "Failed"), b"", 100 + HOUR),
    ],
    ids=["waiting", "approved", "signed", "denied", "failed"],
)
def test_a_csr_expires_by_its_state(types, certificate, lifetime):
    conditions = tuple(
        CertificateSigningRequestCondition(
            type=type_, status="True", last_update_time=time_from_unix_seconds(1100)
        )
        for type_ in types
    )
    status = CertificateSigningRequestStatus(conditions=conditions, certificate=certificate)
    meta = ObjectMeta(name="a", creation_timestamp=time_from_unix_seconds(1000))
    assert (
        compute_csr_deletion_time(CertificateSigningRequest(metadata=meta, status=status)) == 1000 + lifetime
    )


def test_a_csr_is_deleted_when_its_certificate_expires():
    certificate = CertificateAuthority.create(SeededRandom(1)).certificate
    end = load_pem_x509_certificate(certificate).not_valid_after_utc.timestamp()
    condition = CertificateSigningRequestCondition(
        type="Approved", status="True", last_update_time=time_from_unix_seconds(end)
    )
    status = CertificateSigningRequestStatus(conditions=(condition,), certificate=certificate)
    assert (
        compute_csr_deletion_time(CertificateSigningRequest(metadata=ObjectMeta(name="a"), status=status))
        == end
    )


async def test_a_pending_csr_is_deleted_after_a_day(cluster):
    cluster.run("csrcleaner")
    key = Ed25519PrivateKey.generate()
    request = (
        CertificateSigningRequestBuilder().subject_name(Name([])).sign(key, None).public_bytes(Encoding.PEM)
    )
    spec = CertificateSigningRequestSpec(
        request=request, signer_name="example.com/signer", usages=("client auth",)
    )
    await cluster.client.create(CertificateSigningRequest(metadata=ObjectMeta(name="a"), spec=spec))
    cluster.clock.ahead += DAY - 60
    await cluster.client.patch(CertificateSigningRequest, "a", {"metadata": {"labels": {"age": "23h"}}})
    assert await held(cluster, CertificateSigningRequest, "a")()
    cluster.clock.ahead += 61
    await cluster.client.patch(CertificateSigningRequest, "a", {"metadata": {"labels": {"age": "24h"}}})
    await cluster.until(gone(cluster, CertificateSigningRequest, "a"))


@pytest.mark.parametrize(
    ("kind", "updated", "actions"),
    [
        ("Approved", None, ""),
        ("Other", "2001-01-01T00:00:00Z", ""),
        ("Failed", "2023-11-14T22:13:20Z", "requeue 3600"),
    ],
)
async def test_an_expired_certificate_counts_only_with_a_dated_approval(kind, updated, actions):
    condition = CertificateSigningRequestCondition(type=kind, status="True", last_update_time=updated)
    expired = CertificateAuthority.create(SeededRandom(1)).issue_client_cert("a", (), 1e9).certificate
    status = CertificateSigningRequestStatus(conditions=(condition,), certificate=expired)
    request = CertificateSigningRequest(metadata=ObjectMeta(name="a"), status=status)
    assert await Stepper("csrcleaner", request).reconcile("a") == actions


@pytest.mark.parametrize(("age", "action"), [(0, "requeue 900"), (899, "requeue 1"), (900, "delete")])
async def test_a_pod_certificate_request_is_deleted_after_15_minutes(age, action):
    created = time_from_unix_seconds(1_700_000_000 - age)
    request = PodCertificateRequest(
        metadata=ObjectMeta(name="a", namespace="default", uid="1", creation_timestamp=created)
    )
    stepper = Stepper("podcertificaterequest-cleaner", request)
    assert (await stepper.reconcile("default/a")).startswith(action)
    assert stepper.deleted_uids == (["1"] if action == "delete" else [])
