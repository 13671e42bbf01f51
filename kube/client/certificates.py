"""Requests a node's certificates from the cluster, and renews them before they expire.

Modelled on client-go's util/certificate and pkg/kubelet/certificate.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Final, NamedTuple, NoReturn

from kube.api.types.certificates_v1 import CertificateSigningRequest, CertificateSigningRequestSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.base.wire import certificate as x509
from kube.base.wire import pem
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.signing_request import generate_key_and_csr
from kube.client.typed import TypedClient
from kube.client.wait import watch_until_predicate_holds

RETRY: Final = Backoff(2.0, 120.0, factor=2.0, jitter=0.1)
CSR_TIMEOUT_SECONDS: Final = 900.0
"""How long to wait for a CSR to be signed or denied before creating a new one. The wait is limited because
the cluster deletes old CSRs.
"""
_MAX_SLEEP_SECONDS: Final = 60.0
"""The longest single sleep. Waking up regularly detects clock changes and host suspension."""
_RENEWAL_WINDOW: Final = (0.7, 0.9)
"""A certificate is renewed at a random point between these fractions of its lifetime."""


class CertificateSignerAndUsage(NamedTuple):
    signer: str
    usage: str


CLIENT: Final = CertificateSignerAndUsage("kubernetes.io/kube-apiserver-client-kubelet", "client auth")
SERVING: Final = CertificateSignerAndUsage("kubernetes.io/kubelet-serving", "server auth")


class CSRRejectedError(Exception):
    """The certificate signing request was denied or failed."""


async def request_certificate(
    client: TypedClient, purpose: CertificateSignerAndUsage, node: str, addresses: Iterable[str] = ()
) -> Credential:
    """Generates a key and waits until its certificate is signed. ``addresses`` are the DNS names and IP
    addresses for a serving certificate. Raises ApiError or CSRRejectedError.
    """
    try:
        request, key = generate_key_and_csr(node, tuple(addresses))
    except ValueError as error:
        raise CSRRejectedError(f"cannot create a CSR for node {node}: {error}") from None
    spec = CertificateSigningRequestSpec(
        request=request, signer_name=purpose.signer, usages=("digital signature", purpose.usage)
    )
    asked = await client.create(
        CertificateSigningRequest(metadata=ObjectMeta(generate_name="csr-"), spec=spec)
    )
    name = asked.metadata.name
    await watch_until_predicate_holds(client, CertificateSigningRequest, [("", name)], _is_signed_or_rejected)
    status = (await client.get(CertificateSigningRequest, name)).status
    if status.certificate:
        return Credential(client_certificate_data=status.certificate.decode(), client_key_data=key)
    why = find_condition(status.conditions, "Denied") or find_condition(status.conditions, "Failed")
    raise CSRRejectedError(
        f"certificate signing request {name} was refused: {'' if why is None else why.message or why.reason}"
    )


def _is_signed_or_rejected(request: CertificateSigningRequest) -> bool:
    types = {condition.type for condition in request.status.conditions}
    return bool(request.status.certificate) or bool(types & {"Denied", "Failed"})


def validity_period(certificate: str) -> tuple[float, float]:
    """Returns notBefore and notAfter of the first certificate in a PEM, in seconds since the epoch. Raises
    ValueError.
    """
    leaf = x509.read(pem.certificates_to_der(certificate.encode())[0])
    return leaf.not_before, leaf.not_after


def compute_renewal_time(certificate: str, rng: SeededRandom) -> float:
    """Returns the time at which to renew the certificate, in seconds since the epoch."""
    begin, end = validity_period(certificate)
    return begin + (end - begin) * rng.uniform(*_RENEWAL_WINDOW)


async def _wait_until_renewal(certificate: str, clock: Clock, rng: SeededRandom) -> None:
    """Waits until the renewal time, or until the clock is set back to before the certificate became valid."""
    due = compute_renewal_time(certificate, rng)
    # Our clock may lag behind the signer's, so that notBefore is still in the future. Renewing would not help
    # then, so keep `begin` in the past.
    begin = min(validity_period(certificate)[0], clock.now() - _MAX_SLEEP_SECONDS)
    while begin <= (now := clock.now()) < due:
        await clock.sleep(min(due - now, _MAX_SLEEP_SECONDS))


async def run_certificate_rotation_loop(
    current: Credential | None,
    request: Callable[[], Awaitable[Credential]],
    use: Callable[[Credential], None],
    *,
    clock: Clock,
    chance: SeededRandom,
) -> NoReturn:
    """Renews the certificate before each expiry, and passes every new certificate to ``use``.

    If ``current`` is None, the first certificate is requested immediately.
    """
    log, attempts = get_logger(__name__), 0
    while True:
        if current is not None and not attempts:
            await _wait_until_renewal(current.client_certificate_data, clock, chance)
        try:
            async with asyncio.timeout(CSR_TIMEOUT_SECONDS):
                current = await request()
            use(current)
            attempts = 0
        except (ApiError, CSRRejectedError, KubeconfigError, OSError) as error:
            log.warning("certificate not renewed", error=str(error) or "the request was not signed in time")
            await clock.sleep(RETRY.delay(attempts, chance))
            attempts += 1
