"""TLS with client certificates, and etcd's users."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.etcd.client.config import Etcd3Config, EtcdURLError, parse_url
from kube.etcd.client.errors import AccessDeniedError, UnreachableError
from kube.etcd.client.store import Etcd3Store
from tests.etcd.client.stores import connected
from tests.store.servers import DISTRO, Server, etcd_binary, secure_etcd


def make_pki(directory: Path, seed: int) -> Path:
    """Creates a certificate authority, and certificates for a server and a client."""
    directory.mkdir()
    now = SystemClock().now()
    authority = CertificateAuthority.create(SeededRandom(seed))
    authority.pair.write(directory, "ca")
    authority.issue_server_cert(now).write(directory, "server")
    authority.issue_client_cert("kube-apiserver-etcd-client", (), now).write(directory, "client")
    return directory


@pytest.fixture(scope="module")
def pki(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return make_pki(tmp_path_factory.mktemp("pki") / "ours", 1)


@pytest.fixture(scope="module")
def stranger(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return make_pki(tmp_path_factory.mktemp("pki") / "strangers", 2)


@pytest.fixture(scope="module")
def secure(pki: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = secure_etcd(DISTRO, tmp_path_factory.mktemp("etcd"), pki)
    server.start()
    yield server
    server.kill()


def with_files(server: Server, authority: Path, client: Path | None) -> Etcd3Config:
    files = (
        {} if client is None else {"cert_file": f"{client}/client.crt", "key_file": f"{client}/client.key"}
    )
    return parse_url(f"etcd://{server.endpoint}", ca_file=f"{authority}/ca.crt", **files)


async def test_a_client_with_certificates(secure: Server, pki: Path) -> None:
    async with connected(with_files(secure, pki, pki)) as store:
        await store.put(b"k", b"v")
        stream = await store.watch(b"k", b"", 2)
        assert [event.kv.value for event in (await stream.next()).events] == [b"v"]
        lease = await store.grant(10)
        assert (await store.keep_alive(lease.id)).ttl == 10


async def refusal(config: Etcd3Config) -> str:
    from msgspec.structs import replace

    async with connected(replace(config, request_timeout=1.0)) as store:
        with pytest.raises(UnreachableError) as refused:
            await store.ready()
    return str(refused.value)


@pytest.mark.long
async def test_an_untrusted_certificate_is_refused_with_the_reason(
    secure: Server, pki: Path, stranger: Path
) -> None:
    assert "CERTIFICATE_VERIFY_FAILED" in await refusal(with_files(secure, stranger, pki))
    for config, remedy in (
        (with_files(secure, stranger, pki), "--store-cafile"),
        (with_files(secure, pki, None), "--store-certfile"),
        (with_files(secure, pki, stranger), "--store-certfile"),
        (parse_url(f"etcd://{secure.endpoint}"), "If it uses TLS"),
    ):
        message = await refusal(config)
        assert secure.endpoint in message
        assert remedy in message


async def test_invalid_certificates_are_rejected(tmp_path: Path, pki: Path) -> None:
    text = tmp_path / "text"
    text.write_text("no certificate")
    for path, words in ((str(text), "no certificate in PEM form"), (str(tmp_path / "none"), "cannot read")):
        with pytest.raises(EtcdURLError, match=words):
            Etcd3Store(parse_url("etcd://127.0.0.1:1", ca_file=path), SystemClock())


@pytest.mark.long
async def test_users_and_their_permissions(server: Server) -> None:
    etcdctl = etcd_binary(DISTRO).with_name("etcdctl")

    def run(*arguments: str) -> None:
        command = [str(etcdctl), "--endpoints", server.endpoint, *arguments]
        subprocess.run(command, check=True, capture_output=True, env={"ETCDCTL_API": "3"})

    run("user", "add", "root:secret")
    run("user", "grant-role", "root", "root")
    run("user", "add", "kube:pass@word")
    run("role", "add", "cluster")
    run("role", "grant-permission", "--prefix=true", "cluster", "readwrite", "/mine")
    run("user", "grant-role", "kube", "cluster")
    run("auth", "enable")
    async with connected(parse_url(f"etcd://kube:pass%40word@{server.endpoint}/mine")) as store:
        await store.put(b"/k", b"v")
        stream = await store.watch(b"/k")
        await store.put(b"/k", b"w")
        assert [event.kv.value for event in (await stream.next()).events] == [b"w"]
        store._client._token = "gone.7"  # as after a restart of etcd, which loses its tokens
        assert (await store.range(b"/k")).count == 1
    async with connected(parse_url(f"etcd://kube:pass%40word@{server.endpoint}")) as store:
        with pytest.raises(AccessDeniedError, match="permission denied: check the user and the prefix"):
            await store.put(b"/others", b"")
        with pytest.raises(AccessDeniedError, match="permission denied"):
            await (await store.watch(b"/others", b"", 2)).next()
    for url in (f"etcd://kube:wrong@{server.endpoint}", f"etcd://{server.endpoint}"):
        async with connected(parse_url(url)) as store:
            with pytest.raises(AccessDeniedError):
                await store.put(b"/mine/k", b"")
