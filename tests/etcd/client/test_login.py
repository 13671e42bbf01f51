"""An etcd whose users are added, changed and removed while the store runs."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from kube.apiserver.storage.compaction import StoreCompactor
from kube.base.clock import SystemClock
from kube.etcd.client.config import parse_url
from kube.etcd.server.kv_service import KVService
from kube.etcd.server.maintenance_service import MaintenanceService
from kube.etcd.server.status import RpcError
from kube.store.errors import StoreErrorCode
from tests.etcd.client.stores import connected, member
from tests.store.servers import DEBIAN, DISTRO, Server, etcd, etcd_binary

Etcdctl = Callable[..., None]


def jwt_flags(folder: Path) -> tuple[str, str]:
    """A JWT contains the revision of etcd's users, and is refused when that has changed."""
    key = rsa.generate_private_key(65537, 2048)
    private, public = folder / "jwt.key", folder / "jwt.pub"
    private.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.TraditionalOpenSSL,
            serialization.NoEncryption(),
        )
    )
    public.write_bytes(
        key.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )
    )
    return "--auth-token", f"jwt,pub-key={public},priv-key={private},sign-method=RS256,ttl=10m"


@pytest.fixture(params=[DEBIAN, DISTRO])
def guarded(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Server]:
    """An etcd with users, whose authentication is not enabled yet."""
    server = etcd(request.param, tmp_path, *jwt_flags(tmp_path))
    server.start()
    run = etcdctl(server)
    run("user", "add", "root:secret")
    run("user", "grant-role", "root", "root")
    run("user", "add", "kube:pass")
    run("role", "add", "cluster")
    run("role", "grant-permission", "--prefix=true", "cluster", "readwrite", "/mine")
    run("user", "grant-role", "kube", "cluster")
    yield server
    server.kill()


def etcdctl(server: Server) -> Etcdctl:
    binary = etcd_binary(DISTRO).with_name("etcdctl")

    def run(*arguments: str) -> None:
        subprocess.run(
            [str(binary), "--endpoints", server.endpoint, *arguments],
            check=True,
            capture_output=True,
            env={"ETCDCTL_API": "3"},
        )

    return run


@pytest.mark.long
async def test_requests_leases_and_watches_go_on_whatever_happens_to_the_users(guarded: Server) -> None:
    run, root = etcdctl(guarded), ("--user", "root:secret")
    async with connected(parse_url(f"etcd://kube:pass@{guarded.endpoint}/mine")) as store:
        stream = await store.watch(b"/k")
        lease = await store.grant(60)

        async def use(value: bytes) -> None:
            await store.put(b"/k", value)
            assert [event.kv.value for event in (await stream.next()).events] == [value]
            assert (await store.keep_alive(lease.id)).ttl == 60
            assert (await store.status()).leader

        await use(b"no login is needed")
        run("auth", "enable")
        await use(b"one is needed")
        run(*root, "user", "add", "another:pass")
        await use(b"the token is old")
        run(*root, "user", "add", "third:pass")
        guarded.kill()
        guarded.start()
        (await store.watch(b"/other")).cancel()
        await use(b"the token is old, and watches begin anew")
        run(*root, "auth", "disable")
        await use(b"no login is needed any more")
        run("auth", "enable")
        await use(b"and again")


async def test_a_proxy_from_the_environment_is_not_used_for_etcd(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("http_proxy", "https_proxy", "grpc_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:1")
    async with connected(parse_url(f"etcd://{server.endpoint}")) as store:
        await store.put(b"k", b"v")


async def test_without_permission_the_status_is_taken_from_other_responses(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def refuse(service: MaintenanceService, request: object) -> None:
        raise RpcError(StoreErrorCode.FAILED_PRECONDITION, "etcdserver: permission denied")

    monkeypatch.setattr(MaintenanceService, "status", refuse)
    async with member() as (source, address), connected(parse_url(f"etcd://{address}")) as store:
        await store.put(b"k", b"v")
        found, expected = await store.status(), await source.status()
    assert (found.member, found.leader) == (expected.member, expected.leader)
    assert (found.revision, found.keys, found.raft_term) == (2, 1, expected.raft_term)


async def test_a_user_who_may_not_compact_gets_one_warning_with_the_remedy(monkeypatch, caplog) -> None:
    async def refuse(service: KVService, request: object) -> None:
        raise RpcError(StoreErrorCode.FAILED_PRECONDITION, "etcdserver: permission denied")

    monkeypatch.setattr(KVService, "compact", refuse)
    async with member() as (_, address), connected(parse_url(f"etcd://{address}")) as store:
        compactor = StoreCompactor(store, SystemClock(), interval=0)
        for _ in range(3):
            await compactor.compact_if_needed()
    assert caplog.text.count("--auto-compaction-retention") == 1
    assert "grant-permission" not in caplog.text
