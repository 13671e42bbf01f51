"""The certificates that a volume gets from a signer of the cluster."""

from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.certificates_v1 import PodCertificateRequest, PodCertificateRequestStatus
from kube.api.types.core_v1 import Container, Node, Pod, PodCertificateProjection, PodSpec, ServiceAccount
from kube.apimachinery.meta.v1 import Condition, ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.kubelet.volumes.pod_certificates import POLL_SECONDS, PodCertificateManager

DAY = timedelta(days=1)
SOURCE = PodCertificateProjection(signer_name="example.com/signer", key_type="ED25519")


def sign(request: PodCertificateRequest) -> PodCertificateRequestStatus:
    """What the signer answers."""
    now = datetime.fromtimestamp(to_seconds(request.metadata.creation_timestamp), UTC)
    proof = x509.load_der_x509_csr(request.spec.stub_pkcs10_request)
    assert proof.is_signature_valid
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, request.spec.pod_name)])
    certificate = (
        x509.CertificateBuilder(name, name, proof.public_key(), 1, now, now + DAY)
        .sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )
    return PodCertificateRequestStatus(
        conditions=(condition("Issued"),),
        certificate_chain=certificate.decode(),
        not_before=time_from_unix_seconds(now.timestamp()),
        begin_refresh_at=time_from_unix_seconds((now + DAY / 2).timestamp()),
        not_after=time_from_unix_seconds((now + DAY).timestamp()),
    )


def condition(kind: str) -> Condition:
    time = time_from_unix_seconds(0)
    return Condition(type=kind, status="True", reason="Signer", message="as asked", last_transition_time=time)


@pytest.mark.kube_cluster(nodes=1)
async def test_a_certificate_is_issued_and_renewed(kube_cluster: Cluster):
    client, now = kube_cluster.client, datetime.now(UTC).timestamp()
    spec = PodSpec(containers=(Container(name="main", image="i"),), node_name="node-0")
    pod = await client.create(Pod(metadata=ObjectMeta(name="web", namespace="default"), spec=spec))
    certificates = PodCertificateManager(client, lambda: now)

    async def answer(status=None) -> None:
        """The signer decides on the newest request."""
        open_ = [
            each for each in (await client.list(PodCertificateRequest)).items if not each.status.conditions
        ]
        assert len(open_) == 1
        assert open_[0].spec.service_account_uid == (await client.get(ServiceAccount, "default")).metadata.uid
        assert open_[0].spec.node_uid == (await client.get(Node, "node-0")).metadata.uid
        await client.update_status(replace(open_[0], status=status or sign(open_[0])))

    async def credential():
        return await certificates.get_credential(pod, "tls", 0, SOURCE)

    for _ in range(2):
        with pytest.raises(ValueError, match="credential bundle is not issued yet"):
            await credential()
    await answer()
    first, until = await credential()
    (request,) = await client.list(PodCertificateRequest)
    assert until == first.refresh_at == to_seconds(request.status.begin_refresh_at)
    now = until
    assert await credential() == (first, now + POLL_SECONDS), "the old one is valid until there is a new one"
    await answer(PodCertificateRequestStatus(conditions=(condition("Denied"),)))
    with pytest.raises(ValueError, match='permanently denied: reason="Signer" message="as asked"'):
        await credential()
