"""Certificates for webhooks and other servers under test."""

from typing import NamedTuple

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock


class ServingCertificate(NamedTuple):
    """A server certificate with its key and its CA."""

    certificate: str
    """The server certificate, in PEM format."""
    key: str
    """The certificate's private key, in PEM format."""
    authority: str
    """The CA certificate in PEM format, for a webhook's ``caBundle``."""


def serving_certificate(*names: str) -> ServingCertificate:
    """Returns a certificate for these DNS names (such as ``SERVICE.NAMESPACE.svc``), signed by a new CA."""
    now = SystemClock().now()
    ca = CertificateAuthority.create(SeededRandom.system(), "test")
    pair = ca.issue_server_cert(now, names)
    return ServingCertificate(pair.certificate.decode(), pair.key.decode(), ca.certificate.decode())
