"""The fixtures of the pytest plugin, their marker, and what they add to pytest's reports."""

import os
import re
import subprocess
import sys
import warnings
from importlib.machinery import SourceFileLoader
from pathlib import Path
from textwrap import dedent

import lightkube
import pytest
import pytest_asyncio.plugin
from lightkube.resources.core_v1 import Namespace as NamespaceResource

from kube import Cluster, Snapshot
from kube.api.types.core_v1 import ConfigMap, Namespace, Node
from kube.testing import KubeServer, plugin, watchdog
from tests.platforms import needs

SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}


def test_pytest_does_not_rewrite_the_modules_of_the_cluster() -> None:
    from kube.cluster import cluster

    assert type(cluster.__loader__) is SourceFileLoader


@pytest.mark.kube_cluster(nodes=2, manifests=SETTINGS)
async def test_the_marker_sets_the_clusters_arguments(kube_cluster: Cluster) -> None:
    assert len((await kube_cluster.client.list(Node)).items) == 2
    await kube_cluster.client.get(ConfigMap, "settings")


async def test_without_a_marker_the_cluster_has_its_defaults(kube_cluster: Cluster) -> None:
    assert len((await kube_cluster.client.list(Node)).items) == 1
    assert (await kube_cluster.client.get(Namespace, "default")).status.phase == "Active"


@pytest.mark.kube_cluster(nodes=2, manifests=[SETTINGS])
@needs.lightkube
async def test_an_asynchronous_test_may_block_in_calls_to_kube_server(kube_server: KubeServer) -> None:
    client = lightkube.Client(config=lightkube.KubeConfig.from_env())
    try:
        assert client.get(NamespaceResource, "default").metadata.name == "default"
    finally:
        client._client._client.close()
    assert os.environ["KUBECONFIG"] == kube_server.kubeconfig
    assert len(kube_server.client.list(Node).items) == 2
    kube_server.client.get(ConfigMap, "settings")


class Session:
    """Runs pytest in this process, which has imported the cluster already."""

    def __init__(self, folder: Path, source: str, *plugins: object) -> None:
        self.failures: dict[str, pytest.TestReport] = {}
        (folder / "pytest.ini").write_text("[pytest]\nasyncio_default_fixture_loop_scope = function\n")
        (folder / f"test_{folder.name}.py").write_text(f"import pytest\n{dedent(source)}")
        options = ["-q", "-s", "--tb=short", "--import-mode=importlib", "-W", "always::pytest.PytestWarning"]
        options += [f"-pno:{name}" for name in ("cacheprovider", "faulthandler", "unraisableexception")]
        with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings():
            patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
            warnings.simplefilter("ignore")
            self.status = pytest.main([*options, str(folder)], [self, plugin, *plugins])

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self.failures[report.head_line] = report


@needs.lightkube
def test_a_synchronous_client_reaches_the_cluster_of_the_session(tmp_path: Path) -> None:
    source = """
        import contextlib, lightkube
        from lightkube.resources.core_v1 import Namespace
        def test_get(kube_kubeconfig):
            client = lightkube.Client(config=lightkube.KubeConfig.from_file(kube_kubeconfig))
            with contextlib.closing(client._client._client):
                assert client.get(Namespace, "kube-system").metadata.name == "kube-system"
    """
    assert Session(tmp_path, source).status == 0


def test_tests_on_different_loops_share_the_cluster_of_the_session(tmp_path: Path) -> None:
    source = """
        from kube import Client
        pytestmark = pytest.mark.asyncio
        async def test_create(kube_kubeconfig):
            async with Client.from_kubeconfig(kube_kubeconfig) as client:
                await client.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
        async def test_get(kube_kubeconfig):
            async with Client.from_kubeconfig(kube_kubeconfig) as client:
                await client.get("namespace", "shop")
    """
    assert Session(tmp_path, source, pytest_asyncio.plugin).status == 0


def test_without_pytest_asyncio_kube_server_works_and_kube_cluster_says_what_to_install(
    tmp_path: Path,
) -> None:
    source = """
        def test_server(kube_server): kube_server.client.get("node", "node-0")
        async def test_cluster(kube_cluster): pass
    """
    failures = Session(tmp_path, source).failures
    assert list(failures) == ["test_cluster"]
    assert re.search("pip install .*pytest-asyncio", failures["test_cluster"].longreprtext)


@pytest.mark.parametrize("default", ["function", "session"])
def test_kube_cluster_runs_on_the_loop_of_its_test(tmp_path: Path, monkeypatch, default: str) -> None:
    source = """
        pytestmark = pytest.mark.kube_cluster(nodes=0, controllers=(), scheduler=False)
        @pytest.mark.asyncio
        async def test_default(kube_cluster): await kube_cluster.client.list("nodes")
        @pytest.mark.asyncio(loop_scope="session")
        async def test_session(kube_cluster): await kube_cluster.client.list("nodes")
    """
    monkeypatch.setenv("PYTEST_ADDOPTS", f"-o asyncio_default_fixture_loop_scope={default}")
    assert Session(tmp_path, source, pytest_asyncio.plugin).status == 0


def test_a_marker_without_effect_fails_its_test(tmp_path: Path) -> None:
    source = """
        marker = pytest.mark.kube_cluster
        pytestmark = bare = marker(nodes=0, controllers=(), scheduler=False)
        def test_of_the_module(): pass
        @bare
        def test_late(request): request.getfixturevalue("kube_server")
        @bare
        def test_unused(): pass
        @bare(3)
        def test_positional(kube_server): pass
        @marker(seed=1)
        @bare
        def test_twice(kube_server): pass
    """
    failures = Session(tmp_path, source).failures
    assert list(failures) == ["test_unused", "test_positional"]
    assert "neither the fixture kube_server nor kube_cluster" in failures["test_unused"].longreprtext
    assert "takes only keywords" in failures["test_positional"].longreprtext


def test_the_report_of_a_failed_test_has_what_is_not_ready(tmp_path: Path) -> None:
    source = """
        POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: a, image: a}]}}"
        pytestmark = pytest.mark.kube_cluster(nodes=0, scheduler=False, manifests=POD)
        def test_kube_server(kube_server): assert False
        @pytest.mark.asyncio
        async def test_kube_cluster(kube_cluster): assert False
    """
    failures = Session(tmp_path, source, pytest_asyncio.plugin).failures
    for fixture in ("kube_server", "kube_cluster"):
        section = failures[f"test_{fixture}"].longreprtext.partition(f"Not ready in {fixture}")[2]
        assert section.lstrip("- \n").startswith("Pod default/web: Pending")


def test_junit_and_the_artifacts_have_the_cause_of_a_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = """
        OBJECTS = ["{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: hunter2}}", {
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": [
                {"name": "a", "image": "a", "command": ["sh", "-c", "echo first; echo hunter2; sleep 999"]}]}}]
        pytestmark = pytest.mark.kube_server(manifests=OBJECTS)
        def test_thread(kube_server):
            kube_server.client.wait_for("pod/web")
            with pytest.raises(Exception):
                kube_server.client.as_user("operator").list("deployments")
            assert False
        @pytest.mark.asyncio
        async def test_loop(kube_cluster):
            await kube_cluster.client.wait_for("pod/web")
            with pytest.raises(Exception):
                await kube_cluster.client.as_user("operator").list("deployments")
            pytest.fail("stop", pytrace=False)
        def test_passes(kube_server): pass
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_ADDOPTS", "--junitxml=junit.xml --kube-artifacts=saved")
    Session(tmp_path, source, pytest_asyncio.plugin)
    cause = "403 Forbidden: operator: list deployments.apps"
    assert (tmp_path / "junit.xml").read_text().count(cause) == 2
    folders = sorted(tmp_path.glob("saved/*/*"))
    assert [each.name for each in folders] == ["kube_cluster", "kube_server"]
    for folder in folders:
        assert cause in (folder / "report.txt").read_text()
        assert "list deployments: 403" in (folder / "requests.txt").read_text()
        assert "Normal Scheduled Pod default/web" in (folder / "events.txt").read_text()
        assert (folder / "logs/default_web_a.log").read_text() == "first\n***\n"
        assert Snapshot.load(folder / "cluster.snapshot")


@pytest.mark.long
def test_a_blocking_call_to_the_server_on_the_same_loop_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watchdog, "MAX_BLOCKED_CHECKS", 1)
    source = """
        import asyncio, contextlib, http.client, os, ssl, sys
        pytestmark = [pytest.mark.asyncio, pytest.mark.kube_cluster(nodes=0, listen=("127.0.0.1", 0))]

        @pytest.fixture
        def ask(kube_cluster):
            connection = http.client.HTTPSConnection(kube_cluster.url[8:], context=ssl._create_unverified_context())
            with contextlib.closing(connection):
                yield lambda: (connection.request("GET", "/version"), connection.getresponse().read())

        async def test_new_connection(ask): ask()
        async def test_open_connection(ask):
            await asyncio.to_thread(ask)
            ask()
        async def test_shell(kube_cluster):
            address = ("127.0.0.1", int(kube_cluster.url.rpartition(":")[2]))
            os.system(f'{sys.executable} -IS -c "import socket; socket.create_connection({address}).recv(1)"')
        async def test_ignored(ask):
            with contextlib.suppress(OSError): ask()
    """
    session = Session(tmp_path, source, pytest_asyncio.plugin)
    assert list(session.failures) == [
        "test_new_connection",
        "test_open_connection",
        "test_shell",
        "test_ignored",
    ]
    for text in (each.longreprtext for each in session.failures.values()):
        assert "Use the fixture kube_server" in text
        assert re.search(r"blocked here:.*line \d+, in test_", text, re.DOTALL)


@pytest.mark.long
def test_an_unused_fault_whose_text_is_not_utf_8_is_reported_under_xdist(tmp_path: Path) -> None:
    (tmp_path / "test_names.py").write_text(
        r'def test_retry(kube_server): kube_server.faults.drop(name="caf\udce9")', encoding="utf-8"
    )
    command = [sys.executable, "-m", "pytest", "-n", "1"]
    run = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert run.returncode == 1, run.stdout
    assert r'"drop name=caf\udce9" never matched a request' in run.stdout
