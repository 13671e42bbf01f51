"""Deletes old CSRs and PodCertificateRequests (pkg/controller/certificates/cleaner)."""

from collections.abc import Sequence
from typing import Any, Final

from cryptography.x509 import load_pem_x509_certificate

from kube.api.types.certificates_v1 import CertificateSigningRequest, PodCertificateRequest
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import to_seconds
from kube.controllers.certificates.rules import APPROVED, DENIED, FAILED
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key

HOUR: Final = 3600.0
DAY: Final = 24 * HOUR


def compute_csr_deletion_time(request: CertificateSigningRequest) -> float:
    """Returns when to delete a CSR. A CSR that is pending, or approved but not yet signed, is kept for a day.
    A signed, denied or failed CSR is kept for an hour, but not after its certificate expires.
    """
    created = request.metadata.creation_timestamp
    times = [to_seconds(created) + DAY] if created is not None and not request.status.conditions else []
    for condition in request.status.conditions:
        if condition.last_update_time is not None and condition.type in (APPROVED, DENIED, FAILED):
            waits = condition.type == APPROVED and not request.status.certificate
            times.append(to_seconds(condition.last_update_time) + (DAY if waits else HOUR))
            if condition.type == APPROVED:
                times.append(_expires_at(request.status.certificate))
    return min(times, default=float("inf"))


def _expires_at(certificate: bytes) -> float:
    """Returns the certificate's expiry time, or infinity if it is empty or malformed."""
    try:
        return load_pem_x509_certificate(certificate).not_valid_after_utc.timestamp()
    except ValueError:
        return float("inf")


class CSRCleanerController:
    """Deletes old CSRs. Work queue keys are CSR names."""

    name = "csrcleaner"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._requests = environment.listers.lister(CertificateSigningRequest)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(CertificateSigningRequest, own_key),)

    async def reconcile(self, key: str) -> Result:
        found = self._requests.get("", key)
        if found is None:
            return Result()
        left = compute_csr_deletion_time(found) - self._now()
        if left > 0:
            return Result(requeue_after=left) if left < float("inf") else Result()
        await delete(self._client, found)
        return Result()


class PodCertificateRequestCleaner:
    """Deletes each PodCertificateRequest after 15 minutes, whether or not it was answered."""

    name = "podcertificaterequest-cleaner"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._requests = environment.listers.lister(PodCertificateRequest)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(PodCertificateRequest, own_key),)

    async def reconcile(self, key: str) -> Result:
        request = self._requests.get_by_key(key)
        if request is None or request.metadata.creation_timestamp is None:
            return Result()
        remaining = to_seconds(request.metadata.creation_timestamp) + HOUR / 4 - self._now()
        if remaining > 0:
            return Result(requeue_after=remaining)
        await delete(self._client, request, preconditions=Preconditions(uid=request.metadata.uid))
        return Result()
