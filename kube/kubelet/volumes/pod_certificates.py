"""Requests certificates from the cluster's signers for ``podCertificate`` projected volumes.

Semantics: pkg/kubelet/podcertificate. The private key is generated here and is given only to its pod.
"""

from collections.abc import Callable, Mapping
from typing import Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
lazy from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes

from kube.api.types.certificates_v1 import PodCertificateRequest, PodCertificateRequestSpec
from kube.api.types.core_v1 import Node, Pod, PodCertificateProjection, ServiceAccount
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.time import to_seconds
from kube.base.wire import pem
from kube.client.typed import TypedClient

POLL_SECONDS: Final = 30.0
"""The interval between polls of a pending PodCertificateRequest."""
_REJECTION_CONDITION_TYPES: Final = frozendict({"Denied": "denied", "Failed": "failed"})


class PodCredential(msgspec.Struct, frozen=True):
    """A private key and certificate chain in PEM. ``refresh_at`` is the time at which they should be renewed."""

    key: bytes
    chain: bytes
    refresh_at: float


class _CertificateState(msgspec.Struct):
    """The state of one pod certificate: the current credential, and the pending request with its private key."""

    current: PodCredential | None = None
    request: str = ""
    key: bytes = b""
    refusal: str = ""


class PodCertificateManager:
    def __init__(self, client: TypedClient, now: Callable[[], float]) -> None:
        self._client = client
        self._now = now
        self._records: dict[tuple[str, str, int], _CertificateState] = {}

    async def get_credential(
        self, pod: Pod, volume: str, index: int, source: PodCertificateProjection
    ) -> tuple[PodCredential, float]:
        """Returns the latest credential for a volume source, and the time at which to call again. Raises
        ApiError, or ValueError until a certificate is issued.
        """
        record = self._records.setdefault((pod.metadata.uid, volume, index), _CertificateState())
        if record.request:
            await self._poll_request(pod, record)
        current = record.current
        if record.refusal:
            raise ValueError(record.refusal)
        if not record.request and (current is None or self._now() >= current.refresh_at - POLL_SECONDS):
            await self._create_certificate_request(pod, source, record)
        if current is None:
            raise ValueError("credential bundle is not issued yet")
        return current, self._now() + POLL_SECONDS if record.request else current.refresh_at

    def forget_pod(self, uid: str) -> None:
        for key in [key for key in self._records if key[0] == uid]:
            del self._records[key]

    async def _create_certificate_request(
        self, pod: Pod, source: PodCertificateProjection, record: _CertificateState
    ) -> None:
        meta, spec = pod.metadata, pod.spec
        account = await self._client.get(ServiceAccount, spec.service_account_name, namespace=meta.namespace)
        node = await self._client.get(Node, spec.node_name)
        key, proof = _generate_key_and_csr(source.key_type)
        owner = OwnerReference(api_version="v1", kind="Pod", name=meta.name, uid=meta.uid)
        request = PodCertificateRequest(
            metadata=ObjectMeta(namespace=meta.namespace, generate_name="req-", owner_references=(owner,)),
            spec=PodCertificateRequestSpec(
                signer_name=source.signer_name,
                pod_name=meta.name,
                pod_uid=meta.uid,
                service_account_name=spec.service_account_name,
                service_account_uid=account.metadata.uid,
                node_name=spec.node_name,
                node_uid=node.metadata.uid,
                max_expiration_seconds=source.max_expiration_seconds,
                stub_pkcs10_request=proof,
                unverified_user_annotations=source.user_annotations,
            ),
        )
        record.request, record.key = (await self._client.create(request)).metadata.name, key

    async def _poll_request(self, pod: Pod, record: _CertificateState) -> None:
        """Reads the signer's decision on a PodCertificateRequest. If the request has been deleted, forgets it
        so that a new one is created.
        """
        try:
            found = await self._client.get(
                PodCertificateRequest, record.request, namespace=pod.metadata.namespace
            )
        except ApiError as error:
            if not is_not_found(error):
                raise
            record.request = ""
            return
        status = found.status
        for each in status.conditions:
            if (verb := _REJECTION_CONDITION_TYPES.get(each.type)) is not None:
                why = f"reason={quote(each.reason)} message={quote(each.message)}"
                record.refusal = f"PodCertificateRequest was permanently {verb}: {why}"
            elif each.type == "Issued" and status.begin_refresh_at is not None:
                chain = pem.normalize_certificates(status.certificate_chain.encode())
                record.current = PodCredential(record.key, chain, to_seconds(status.begin_refresh_at))
                record.request = ""


def _generate_key_and_csr(kind: str) -> tuple[bytes, bytes]:
    """Generates a private key in PEM, and an empty CSR that proves possession of the key. Raises ValueError."""
    makers: Mapping[str, Callable[[], CertificateIssuerPrivateKeyTypes]] = {
        "RSA3072": lambda: rsa.generate_private_key(65537, 3072),
        "RSA4096": lambda: rsa.generate_private_key(65537, 4096),
        "ECDSAP256": lambda: ec.generate_private_key(ec.SECP256R1()),
        "ECDSAP384": lambda: ec.generate_private_key(ec.SECP384R1()),
        "ECDSAP521": lambda: ec.generate_private_key(ec.SECP521R1()),
        "ED25519": ed25519.Ed25519PrivateKey.generate,
    }
    if kind not in makers:
        raise ValueError(f"unknown key type {quote(kind)}")
    key = makers[kind]()
    proof = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([]))
        .sign(key, None if kind == "ED25519" else hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private, proof.public_bytes(serialization.Encoding.DER)
