"""Signs approved CSRs with the cluster CA (pkg/controller/certificates/signer)."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.certificates_v1 import CertificateSigningRequest, CertificateSigningRequestCondition
from kube.base.wire import certificate_request
from kube.base.wire.certificate_request import CertificateRequest
from kube.controllers.certificates.rules import FAILED, SIGNERS, is_approved
from kube.controllers.framework.interface import Environment, Result, Watch, own_key

MAX_SECONDS: Final = 365 * 86400
"""The default of ``--cluster-signing-duration``."""
MIN_SECONDS: Final = 600

Sign = Callable[[CertificateRequest, Sequence[str], int, float], bytes]
"""A function ``(request, usages, lifetime in seconds, current time)`` that signs a CSR and returns the PEM
certificate. It raises ValueError for an unknown usage.
"""


class CSRSigningController:
    """Signs approved CSRs, and does nothing if ``sign`` is None. Work queue keys are CSR names."""

    name = "csrsigning"
    workers = 1

    def __init__(self, environment: Environment, sign: Sign | None = None) -> None:
        self._client = environment.client
        self._now = environment.now
        self._sign = sign
        self._requests = environment.listers.lister(CertificateSigningRequest)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(CertificateSigningRequest, own_key),)

    async def reconcile(self, key: str) -> Result:
        """Raises ValueError for a malformed CSR."""
        found = self._requests.get("", key)
        if found is None or self._sign is None or found.status.certificate or not is_approved(found.status):
            return Result()
        find_fault = SIGNERS.get(found.spec.signer_name)
        if find_fault is None or any(condition.type == FAILED for condition in found.status.conditions):
            return Result()
        asked = certificate_request.parse_certificate_request(found.spec.request)
        fault = find_fault(asked, found.spec.usages)
        if fault:
            failed = CertificateSigningRequestCondition(
                type=FAILED, status="True", reason="SignerValidationFailure", message=fault
            )
            status = replace(found.status, conditions=(*found.status.conditions, failed))
        else:
            seconds = min(max(found.spec.expiration_seconds or MAX_SECONDS, MIN_SECONDS), MAX_SECONDS)
            made = self._sign(asked, found.spec.usages, seconds, self._now())
            status = replace(found.status, certificate=made)
        await self._client.update_status(replace(found, status=status))
        return Result()
