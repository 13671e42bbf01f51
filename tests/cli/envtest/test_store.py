"""The store of ``kube envtest`` outlives the API server, and other programs can use it."""

import asyncio
import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube.base.clock import SystemClock
from kube.cli.envtest.shared_store import take_over_store
from kube.cli.errors import CommandError
from tests.cli.envtest.test_programs import MAPS, POD, PODS, Plane, assets, reserved_port, started, until
from tests.cli.envtest.test_programs import call as call_http
from tests.store.servers import DEBIAN, etcd

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the programs are shell scripts")


class ControlPlane(Plane):
    def __init__(self, folder: Path, port: int, programs: Path, etcd_port: int) -> None:
        super().__init__(folder, port)
        self.programs, self.etcd_port = programs, etcd_port

    def flags(self) -> list[str]:
        """In the form of fabric8's kube-api-test."""
        return [
            *("--cert-dir", str(self.folder), "--secure-port", str(self.port)),
            *("--etcd-servers", f"http://127.0.0.1:{self.etcd_port}"),
            *("--client-ca-file", f"{self.folder}/client-cert-auth-ca.crt"),
            *("--disable-admission-plugins", "ServiceAccount", "--allow-privileged"),
        ]

    def apiserver(self, *flags: str) -> AbstractContextManager[subprocess.Popen[bytes]]:
        return started(
            self.programs / "kube-apiserver", [*self.flags(), *flags], self.connect(""), "/healthz"
        )

    def etcd(self, method: str, *args: bytes):
        from kube.etcd.client.config import parse_url
        from kube.etcd.client.store import Etcd3Store

        async def call():
            config = parse_url(f"etcd://127.0.0.1:{self.etcd_port}")
            store = Etcd3Store(replace(config, request_timeout=120), SystemClock())
            try:
                await store.ready()
                return await getattr(store, method)(*args)
            finally:
                await store.aclose()

        # The first client waits for imports, which on a busy machine takes longer than gRPC does.
        with closing(HTTPConnection("127.0.0.1", self.etcd_port, timeout=120)) as connection:
            assert "etcdserver" in call_http(connection, "GET", "/version")
        return asyncio.run(call())


@contextmanager
def control_plane(folder: Path, *options: str) -> Iterator[ControlPlane]:
    programs = assets(folder, *options)
    with reserved_port() as etcd_port, reserved_port() as port:
        flags = ["-data-dir", str(folder / "etcd"), "--listen-client-urls", f"http://127.0.0.1:{etcd_port}"]
        with started(programs / "etcd", flags, HTTPConnection("127.0.0.1", etcd_port), "/health"):
            yield ControlPlane(folder, port, programs, etcd_port)


@pytest.mark.long
def test_objects_and_running_pods_survive_a_killed_api_server(tmp_path: Path) -> None:
    with control_plane(tmp_path, "--nodes", "1") as plane:
        with plane.apiserver() as process:
            plane.call("POST", PODS, POD)
            until(lambda: plane.call("GET", f"{PODS}/web")["status"]["phase"] == "Running")
            address = plane.call("GET", f"{PODS}/web")["status"]["podIP"]
            for name in ("gone", "kept"):
                kept = plane.call("POST", MAPS, {"metadata": {"name": name}})
            plane.call("DELETE", f"{MAPS}/gone")
            process.kill()
            process.wait()
        with plane.apiserver():
            assert plane.call("GET", f"{MAPS}/kept")["metadata"] == kept["metadata"]
            assert plane.call("GET", f"{MAPS}/gone")["http"] == 404
            second = plane.call("POST", PODS, POD | {"metadata": {"name": "second"}})
            assert int(second["metadata"]["resourceVersion"]) > int(kept["metadata"]["resourceVersion"])
            until(lambda: plane.call("GET", f"{PODS}/second")["status"]["phase"] == "Running")
            assert plane.call("GET", f"{PODS}/web")["status"]["podIP"] == address
            assert plane.call("GET", f"{PODS}/second")["status"]["podIP"] != address
        with plane.apiserver("--etcd-prefix=/other"):
            assert plane.call("GET", f"{MAPS}/kept")["http"] == 404


@pytest.mark.long
def test_clients_of_etcd_share_one_store_with_the_api_server_whether_it_runs_or_not(tmp_path: Path) -> None:
    keys = [b"/registry/example.com/widgets/%d" % number for number in range(3)]
    with control_plane(tmp_path) as plane:
        plane.etcd("put", keys[0], b"before")
        with plane.apiserver():
            plane.etcd("put", keys[1], b"during")
            plane.call("POST", MAPS, {"metadata": {"name": "kept"}})
            (stored,) = plane.etcd("range", b"/registry/configmaps/default/kept").kvs
            assert json.loads(stored.value)["metadata"]["name"] == "kept"
        plane.etcd("put", keys[2], b"between")
        with plane.apiserver():
            assert plane.call("GET", f"{MAPS}/kept")["http"] == 200
            found = plane.etcd("range", keys[0], keys[2] + b"\0").kvs
            assert [kv.value for kv in found] == [b"before", b"during", b"between"]


def test_a_second_api_server_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    from kube.cli.envtest.shared_store import JournaledEtcdStore

    monkeypatch.setattr("kube.store.journal.LOCK_SECONDS", 0)
    with (
        closing(JournaledEtcdStore(tmp_path)),
        pytest.raises(CommandError, match="another kube-apiserver uses this etcd"),
    ):
        JournaledEtcdStore(tmp_path)


@pytest.mark.long
def test_a_real_etcd_is_refused_with_the_remedy(tmp_path: Path) -> None:
    server = etcd(DEBIAN, tmp_path)
    server.start()
    try:
        with pytest.raises(CommandError, match="set TEST_ASSET_ETCD"):
            take_over_store(f"http://{server.endpoint}", "/registry")
    finally:
        server.kill()
