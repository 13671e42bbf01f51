"""The client certificates of kubelets are approved for users who may have them."""

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import (
    CertificateSigningRequestBuilder,
    DNSName,
    Name,
    NameAttribute,
    SubjectAlternativeName,
)
from cryptography.x509.oid import NameOID
from msgspec.structs import replace
from running import start
from stepping import Stepper

from kube.api.types.authorization_v1 import SubjectAccessReview, SubjectAccessReviewStatus
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestSpec,
    CertificateSigningRequestStatus,
)
from kube.api.types.core_v1 import Node, NodeAddress, NodeStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.certificates.approver import CSRApprovingController
from kube.controllers.certificates.rules import CLIENT, KUBELET_CLIENT, KUBELET_SERVING

SUBJECT = Name(
    [
        NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
        NameAttribute(NameOID.COMMON_NAME, "system:node:n"),
    ]
)


class Reviewed:
    """The controller's client. The user gets the right after two reviews."""

    def __init__(self, client):
        self.client = client
        self.reviews = 0

    def __getattr__(self, name):
        return getattr(self.client, name)

    async def create(self, obj):
        assert isinstance(obj, SubjectAccessReview)
        self.reviews += 1
        return replace(obj, status=SubjectAccessReviewStatus(allowed=self.reviews > 2))


async def test_a_request_is_approved_also_if_its_user_gets_the_right_later(cluster):
    await start(
        cluster,
        csrapproving=lambda environment: CSRApprovingController(
            replace(environment, client=Reviewed(environment.client))
        ),
    )
    asked = CertificateSigningRequestBuilder().subject_name(SUBJECT).sign(Ed25519PrivateKey.generate(), None)
    spec = CertificateSigningRequestSpec(
        request=asked.public_bytes(Encoding.PEM),
        signer_name=KUBELET_CLIENT,
        usages=("client auth", "digital signature"),
    )
    await cluster.client.create(CertificateSigningRequest(metadata=ObjectMeta(name="n"), spec=spec))

    async def approved():
        return (await cluster.client.get(CertificateSigningRequest, "n")).status.conditions

    (condition,) = await cluster.until(approved)
    assert (condition.type, condition.reason) == ("Approved", "AutoApproved")


def csr(*conditions, signer=KUBELET_CLIENT, usage="client auth", host="", certificate=b""):
    builder = CertificateSigningRequestBuilder().subject_name(SUBJECT)
    if host:
        builder = builder.add_extension(SubjectAlternativeName([DNSName(host)]), critical=False)
    pem = builder.sign(Ed25519PrivateKey.generate(), None).public_bytes(Encoding.PEM)
    spec = CertificateSigningRequestSpec(request=pem, signer_name=signer, usages=(usage, "digital signature"))
    status = CertificateSigningRequestStatus(
        conditions=tuple(CertificateSigningRequestCondition(type=each) for each in conditions),
        certificate=certificate,
    )
    return CertificateSigningRequest(metadata=ObjectMeta(name="n"), spec=spec, status=status)


@pytest.mark.parametrize(
    ("approver", "asked", "is_allowed", "is_approved"),
    [
        ("csrapproving", csr(), True, True),
        ("csrapproving", csr(), False, False),
        ("csrapproving", csr("Denied"), True, False),
        ("csrapproving", csr(certificate=b"x"), True, False),
        ("csrapproving", csr(signer=CLIENT), True, False),
        ("csrapproving", csr(host="n"), True, False),
        ("kubelet-serving-approver", csr(signer=KUBELET_SERVING, usage="server auth", host="n"), True, True),
        (
            "kubelet-serving-approver",
            csr(signer=KUBELET_SERVING, usage="server auth", host="n"),
            False,
            False,
        ),
        ("kubelet-serving-approver", csr(signer=KUBELET_SERVING, usage="server auth", host="m"), True, False),
        ("kubelet-serving-approver", csr(signer=KUBELET_SERVING, host="n"), True, False),
    ],
)
async def test_only_an_open_valid_and_authorized_request_is_approved(
    approver, asked, is_allowed, is_approved
):
    node = Node(metadata=ObjectMeta(name="n"), status=NodeStatus(addresses=(NodeAddress(address="n"),)))
    review = SubjectAccessReview(status=SubjectAccessReviewStatus(allowed=is_allowed))
    stepper = Stepper(approver, asked, node, responses={"create subjectaccessreviews": review})
    assert ("update certificatesigningrequests/n/approval" in await stepper.reconcile("n")) is is_approved
