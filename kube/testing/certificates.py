"""Certificates for webhooks and other servers under test."""

from typing import NamedTuple

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock


class ServingCertificate(NamedTuple):
    """A certificate, its key and its CA, as PEM strings. Use ``authority`` as a webhook's ``caBundle``."""

    certificate: str
    key: str
    authority: str


def serving_certificate(*names: str) -> ServingCertificate:
    """Returns a certificate for these DNS names (such as ``SERVICE.NAMESPACE.svc``), signed by a new CA."""
    now = SystemClock().now()
    authority = CertificateAuthority.create(now, SeededRandom.system(), "test")
    pair = authority.issue_server_cert(now, names)
    return ServingCertificate(pair.certificate.decode(), pair.key.decode(), authority.certificate.decode())
