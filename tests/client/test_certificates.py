"""A node asks for its certificate again until the cluster has signed one and the node can use it."""

import asyncio

import pytest

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.client import certificates
from kube.client.certificates import run_certificate_rotation_loop
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.exec_credential import Credential
from tests.clock import FakeClock


class Clock(FakeClock):
    async def sleep(self, seconds: float) -> None:
        self.advance(seconds)


class UsedError(Exception):
    pass


async def test_failures_are_followed_by_other_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(certificates, "CSR_TIMEOUT_SECONDS", 0.01)
    requests = 0

    async def request() -> Credential:
        nonlocal requests
        requests += 1
        if requests == 1:
            await asyncio.Event().wait()  # the cluster never decides
        return Credential()

    def use(_: Credential) -> None:
        if requests == 2:
            raise KubeconfigError("no space left on device")
        raise UsedError

    with pytest.raises(UsedError):
        await run_certificate_rotation_loop(None, request, use, clock=Clock(), chance=SeededRandom(1))
    assert requests == 3


@pytest.mark.parametrize("days", [400, -400])
async def test_a_clock_that_is_set_causes_a_renewal_within_a_minute(days: int) -> None:
    class SetClock(Clock):
        async def sleep(self, seconds: float) -> None:
            self.advance(seconds)
            self.set_now(start + days * 86_400)

    async def request() -> Credential:
        raise UsedError

    clock = SetClock()
    start = clock.now()
    pair = CertificateAuthority.create(SeededRandom(1)).issue_client_cert(
        "system:node:a", ("system:nodes",), start
    )
    current = Credential(client_certificate_data=pair.certificate.decode())
    with pytest.raises(UsedError):
        await run_certificate_rotation_loop(current, request, print, clock=clock, chance=SeededRandom(1))
    assert 0 < clock.monotonic() <= 60
