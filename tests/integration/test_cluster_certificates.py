"""A cluster's certificates are valid whatever happens to the clock, and an expired client gets an answer."""

import asyncio
import logging
import ssl
import subprocess
import sys
import time
from pathlib import Path

import aiohttp
import pytest

from kube import Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.http import tls
from kube.apiserver.pki import CertificateAuthority, KeyPair
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.wire import certificate, pem
from kube.cli.up import process as up_process
from kube.client.kubeconfig import kubeconfig
from kube.cluster import visibility
from tests.platforms.home import set_home

DAY = 86_400
BARE = {"nodes": 0, "controllers": (), "scheduler": False, "listen": ("127.0.0.1", 0)}


class ShiftedClock(SystemClock):
    def __init__(self, days: int = 0) -> None:
        self.days = days

    def now(self) -> float:
        return time.time() + self.days * DAY


async def status(cluster: Cluster, pair: KeyPair, token: str = "") -> int:
    context = ssl.create_default_context(cadata=cluster.kubeconfig().connection().ca.decode())
    pem.load_cert_chain_from_pem(context, pair.certificate, pair.key)
    async with (
        aiohttp.ClientSession(headers={"Authorization": f"Bearer {token}"} if token else {}) as session,
        session.get(f"{cluster.url}/api/v1/secrets", ssl=context) as answer,
    ):
        return answer.status


async def test_a_certificate_outside_of_its_period_gets_401_or_is_served_for_its_token() -> None:
    root = UserInfo(username="root", groups=("system:masters",))
    async with Cluster(**BARE, tokens={"secret": root}) as cluster:
        authority = cluster._api.authority
        assert await status(cluster, authority.issue_admin_cert(time.time())) == 200
        for days in (-366, 2):
            pair = authority.issue_admin_cert(time.time() + days * DAY)
            assert (await status(cluster, pair), await status(cluster, pair, "secret")) == (401, 200)


async def test_the_log_gives_the_remedy_for_another_ca(caplog: pytest.LogCaptureFixture) -> None:
    stranger = CertificateAuthority.create(SeededRandom(1)).issue_admin_cert(time.time())
    async with Cluster(**BARE) as cluster:
        with caplog.at_level(logging.WARNING), pytest.raises(aiohttp.ClientError):
            await status(cluster, stranger)
    assert "current kubeconfig" in caplog.text


async def served_period(cluster: Cluster) -> tuple[float, float]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    _, writer = await asyncio.open_connection("127.0.0.1", cluster.loopback.port, ssl=context)
    found = certificate.read(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
    writer.close()
    await writer.wait_closed()
    return found.not_before, found.not_after


def period(text: bytes) -> tuple[float, float]:
    found = certificate.read(pem.certificates_to_der(text)[0])
    return found.not_before, found.not_after


@pytest.mark.parametrize("days", [300, 4000, -4000], ids=["near the end", "expired", "not yet valid"])
async def test_a_running_cluster_renews_all_certificates(
    days: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_home(monkeypatch, tmp_path)
    monkeypatch.setattr(tls, "CHECK_SECONDS", 0.01)
    monkeypatch.setattr(visibility, "CHECK_SECONDS", 0.01)
    clock, path = ShiftedClock(), tmp_path / "config"
    async with Cluster(**BARE, clock=clock) as cluster:
        instance = cluster.loopback.instance
        kubeconfig.write(path, cluster.kubeconfig())
        writer = asyncio.create_task(up_process._renew_kubeconfig(cluster, cluster.kubeconfig(), [path]))

        async def are_fresh() -> set[bool]:
            connection = kubeconfig.load(path).connection()
            own = (instance.outgoing.kubelets._trust(), instance._aggregator._identity())
            texts = (connection.ca, connection.client_certificate, *(each.certificate for each in own))
            periods = (await served_period(cluster), *map(period, texts))
            return {begin < clock.now() < end - 300 * DAY for begin, end in periods}

        assert await are_fresh() == {True}
        clock.days = days
        async with asyncio.timeout(30):
            while await are_fresh() != {True}:  # noqa: ASYNC110  # a client learns it only by connecting
                await asyncio.sleep(0.01)
        writer.cancel()
        await asyncio.gather(writer, return_exceptions=True)


FROZEN = """
import datetime, sys
real = datetime.datetime
fake = datetime.datetime = type("FakeDatetime", (real,), {})
from kube.testing.certificates import serving_certificate
serving_certificate()
for module in list(sys.modules.values()):
    if vars(module).get("datetime") is fake:
        module.datetime = real
serving_certificate()
"""


def test_certificates_can_be_made_after_the_first_was_made_under_a_frozen_date() -> None:
    """The program replaces the class as freezegun does. It needs a process in which nothing was signed before."""
    subprocess.run([sys.executable, "-c", FROZEN], check=True)
