"""Every entry point that installs manifests takes the same forms of them."""

import asyncio
import json
import os
import shutil
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from kube import Cluster
from kube.apimachinery.errors import ApiError
from kube.bench.harness import parse
from kube.cli.bench import run as bench_command
from kube.cli.simulate.command import simulate
from kube.cli.up.sources import read_manifests as read_for_kube_up
from kube.sdk.convert import to_dict
from kube.shake.manifests import apply_setup_manifests
from tests.bench.manifests import obj, page_crd
from tests.e2e.harness import find_helm, first_kubectl
from tests.platforms.home import home_variables

pytestmark = pytest.mark.long

DUMP = Path(__file__).parents[2] / "examples/cluster-dump.yaml"
DEPLOYMENT = """apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec: {containers: [{name: a, image: a, resources: {requests: {cpu: 1}}}]}
"""
CAFE = DEPLOYMENT.replace("NAME", "cafe")
BAR = DEPLOYMENT.replace("NAME", "bar")
WORKLOADS = ("deployment/cafe", "deployment/bar")


def write(folder, files):
    for name, content in files.items():
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
    return folder


@pytest.fixture(autouse=True)
def _in_own_home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, value in home_variables(tmp_path).items():
        monkeypatch.setenv(name, value)
    (tmp_path / "config").touch()
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))


@pytest.fixture
def directory():
    return write("k8s", {"a.yaml": CAFE, "b.yml": BAR, "README.md": "notes"})


@pytest.fixture
def chart(monkeypatch):
    helm = find_helm()
    monkeypatch.setenv("PATH", str(Path(helm).parent), prepend=os.pathsep)
    hook = DEPLOYMENT.replace("{name: NAME}", "{name: hook, annotations: {helm.sh/hook: pre-delete}}")
    files = {
        "Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
        "values.yaml": "name: cafe",
        "templates/a.yaml": DEPLOYMENT.replace("NAME", "{{ .Values.name }} "),
        "templates/b.yaml": BAR,
        "templates/hook.yaml": hook,
    }
    return write("shop", files)


@pytest.fixture
def packaged_chart(chart):
    return str(Path(shutil.make_archive("shop", "gztar", base_dir=chart)).rename("shop.tgz"))


@pytest.fixture
def kustomization(monkeypatch):
    monkeypatch.setenv("PATH", str(Path(first_kubectl()).parent), prepend=os.pathsep)
    files = {"kustomization.yaml": "resources: [a.yaml, more/b.yaml]", "a.yaml": CAFE, "more/b.yaml": BAR}
    return write("overlay", files | {"unused.yaml": DEPLOYMENT.replace("NAME", "unused")})


@pytest.fixture
def url():
    write(".", {"all.yaml": f"{CAFE}---\n{BAR}"})
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=Path.cwd())) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/all.yaml"
        server.shutdown()
        thread.join()


@pytest.fixture
def export():
    """What `kubectl get all,cm -o json` prints, with ReplicaSets, pods and a Job."""
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "setup"}}

    async def save():
        async with Cluster(manifests=[CAFE, BAR, job | {"spec": {"template": {"spec": pod}}}]) as cluster:
            await cluster.settled()
            kinds = ("deployments", "replicasets", "jobs", "pods")
            found = [await cluster.client.get("configmap/kube-root-ca.crt")]
            found += [each for kind in kinds for each in (await cluster.client.list(kind)).items]
            return list(map(to_dict, found))

    items = asyncio.run(save())
    assert sum("ownerReferences" in each["metadata"] for each in items) == 5
    Path("export.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return "export.json"


@pytest.fixture
def repeated_key():
    Path("key.yaml").write_text(f"{CAFE.replace('{name: cafe}', '{name: old, name: cafe}')}---\n{BAR}")
    return "key.yaml"


@pytest.fixture
def repeated_variable():
    variables = "image: a, env: [{name: A, value: b}, {name: A, value: c}]"
    Path("env.yaml").write_text(f"{CAFE}---\n{BAR}".replace("image: a", variables))
    return "env.yaml"


def start_cluster(manifests=None, setup=None, **settings):
    async def list_workloads():
        async with Cluster(manifests=manifests, **settings) as cluster:
            if setup:
                shaking = SimpleNamespace(setup=[setup], image="", quiet=0.05, timeout=60)
                await apply_setup_manifests(cluster, shaking, [])
            found = [
                *(await cluster.client.list("deployments")).items,
                *(await cluster.client.list("jobs")).items,
            ]
            return {f"{each.kind.lower()}/{each.metadata.name}" for each in found}

    return asyncio.run(list_workloads())


def restart_cluster(source):
    start_cluster(source, data_dir="data")
    return start_cluster(source, data_dir="data")


def plan_benchmark(source):
    plan = bench_command.read_plan(parse("run", bench_command, [source]))
    return {each.reference for each in plan.all_sources if each.has_pods}


def ask_what_fits(source):
    done = CliRunner().invoke(simulate, ["--from", str(DUMP), "--fit", source])
    assert "fit together" in done.output, done.output
    table = done.output.partition("RUNS OUT FIRST\n")[2].partition("\n\n")[0]
    return {line.split()[0] for line in table.splitlines()}


ENTRY_POINTS = {
    "Cluster": start_cluster,
    "Cluster with a data directory": restart_cluster,
    "kube up": lambda source: start_cluster(read_for_kube_up([source], recursive=False)),
    "kube shake": lambda source: start_cluster(setup=source),
    "kube bench run": plan_benchmark,
    "kube simulate --fit": ask_what_fits,
}
FORMS = (
    "directory",
    "chart",
    "packaged_chart",
    "kustomization",
    "url",
    "export",
    "repeated_key",
    "repeated_variable",
)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("install", ENTRY_POINTS.values(), ids=ENTRY_POINTS)
def test_each_entry_point_finds_the_same_workloads(install, form, request):
    expected = {*WORKLOADS, "job/setup"} if form == "export" else set(WORKLOADS)
    assert install(request.getfixturevalue(form)) == expected


@pytest.mark.parametrize("form", ["kustomization", "export", "repeated_key", "repeated_variable"])
def test_the_client_stays_strict(form, request):
    source = request.getfixturevalue(form)

    async def apply():
        async with Cluster() as cluster:
            with pytest.raises(ApiError):
                await cluster.client.apply(source)

    asyncio.run(apply())


def test_a_crd_of_the_manifests_can_be_used_at_once():
    async def start():
        async with Cluster(manifests=page_crd()) as cluster:
            assert await cluster.client.create(obj("Page"))

    asyncio.run(start())


@pytest.mark.parametrize(("status", "attempts"), [(502, 3), (404, 1)])
async def test_a_download_is_repeated_after_a_server_error(status, attempts):
    async def respond(reader, writer):
        requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(f"HTTP/1.0 {status} No\r\n\r\n".encode())
        writer.close()

    requests = []
    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        with pytest.raises(OSError, match=str(status)):
            await Cluster(manifests=f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/a.yaml").start()
    assert len(requests) == attempts


def test_a_download_does_not_block_the_hosts_loop():
    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(f"HTTP/1.0 200 OK\r\n\r\n{CAFE}".encode())
        writer.close()

    async def start():
        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            async with Cluster(manifests=f"http://127.0.0.1:{port}/a.yaml") as cluster:
                assert await cluster.client.get("deployment/cafe")

    asyncio.run(start())
