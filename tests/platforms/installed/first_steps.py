"""What a new user does first: the README's examples and the templates.

``.ci/wine`` and ``.ci/versions`` run this file in environments that have only the package, pytest
and what the templates ask for. So it imports nothing from the other tests.
"""

import asyncio
import json
import os
import re
import ssl
import subprocess
import sys
import sysconfig
import urllib.request
from pathlib import Path

import pytest

from kube import Client, Cluster, ImageRule

REPOSITORY = Path(__file__).parents[3]
README = (REPOSITORY / "README.md").read_text(encoding="utf-8")
KUBE = Path(sysconfig.get_path("scripts"), "kube")
LOOPS = [asyncio.SelectorEventLoop, *([asyncio.ProactorEventLoop] if sys.platform == "win32" else [])]
PYTEST = (sys.executable, "-m", "pytest", "--kube-seeds=2")
TIMEOUT = 600


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    home = tmp_path / "Zoë Doe"
    home.mkdir()
    monkeypatch.chdir(home)
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(home))
    for name in ("KUBECONFIG", "SHELL"):
        monkeypatch.delenv(name, raising=False)
    return home


@pytest.fixture(params=LOOPS)
def runner(request):
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield runner


def run(*command):
    done = subprocess.run(
        command, capture_output=True, encoding="utf-8", errors="replace", check=False, timeout=TIMEOUT
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def list_python_blocks(page):
    return re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def test_the_readme_embeds_a_cluster_and_tests_a_pod():
    program, test = list_python_blocks(README)
    assert run(sys.executable, "-c", program).strip() == "hello, world"
    Path("test_pod.py").write_text(test, encoding="utf-8")
    assert " passed" in run(*PYTEST)


def test_the_guide_tests_a_rollout():
    guide = (REPOSITORY / "docs/guides/testing-services.md").read_text(encoding="utf-8")
    Path("test_web.py").write_text(list_python_blocks(guide)[-1], encoding="utf-8")
    assert " passed" in run(*PYTEST)


def test_the_readme_runs_a_benchmark(home):
    [arguments] = re.findall(r"^\$ kube (bench .*)", README, re.MULTILINE)
    assert "pod ready" in run(KUBE, *arguments.split())
    assert list(home.rglob("*.html"))


def test_the_readme_watches_a_cluster_and_deploys_the_guestbook(home):
    async def deploy(kubeconfig):
        async with Client.from_kubeconfig(kubeconfig) as client:
            await client.apply(REPOSITORY / "examples/guestbook")
            await client.wait_for("deployment/frontend", timeout=TIMEOUT)

    run(KUBE, "up", "--detach", "--port", "0", "--data-dir", home / "data")
    try:
        assert run(KUBE, "env").startswith("$env:KUBE_URL = " if os.name == "nt" else "export KUBE_URL=")
        variables = json.loads(run(KUBE, "env", "--output", "json"))
        request = urllib.request.Request(
            f"{variables['KUBE_URL']}/api/v1/nodes?watch=1",
            headers={"Authorization": f"Bearer {variables['KUBE_TOKEN']}"},
        )
        with urllib.request.urlopen(
            request, context=ssl.create_default_context(cafile=variables["KUBE_CA"])
        ) as events:
            assert json.loads(events.readline())["type"] == "ADDED"
        asyncio.run(deploy(variables["KUBECONFIG"]))
        assert "3 of 3 pods are ready" in run(KUBE, "why", "frontend")
    finally:
        assert "Stopped" in run(KUBE, "down")


@pytest.mark.parametrize("template", ["operator", "services", "jobs"])
def test_a_template_passes_its_tests(template):
    run(KUBE, "init", template, ".")
    assert " passed" in run(*PYTEST)


def test_the_what_if_template_meets_its_expectations():
    run(KUBE, "init", "what-if", ".")
    assert "The expectations hold" in run(KUBE, "simulate", "autoscaled.yaml")


def test_the_benchmark_template_runs_all_its_steps():
    run(KUBE, "init", "benchmark", ".")
    workload = Path("workload.yaml")
    # The expectations are about speed, so a busy machine would fail them.
    workload.write_bytes(workload.read_bytes().partition(b"expect:")[0])
    assert "churn" in run(KUBE, "bench", "run", workload, "--runs", "1")


def test_the_web_template_streams_its_pods():
    run(KUBE, "init", "web", ".")
    command = [sys.executable, "-m", "uvicorn", "app:app", "--port", "0"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            url = next(
                found[0]
                for line in server.stderr
                if (found := re.search(r"(?<=running on )http://\S+", line))
            )
            with urllib.request.urlopen(f"{url}/pods", timeout=TIMEOUT) as events:
                assert any(b"Running" in line for line in events)
        finally:
            server.kill()


def test_simulate_answers_a_question_about_a_dump():
    """Under Wine, the dump is on another drive than the current directory."""
    dump = REPOSITORY / "examples/what-if/cluster.json"
    assert "api" in run(KUBE, "simulate", "--from", dump, "--fit", "deployment/api")


COUNTER = """
{apiVersion: v1, kind: Service, metadata: {name: counter}, spec: {selector: {app: counter}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: counter, labels: {app: counter}}, spec: {
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
  containers: [{name: main, image: counter, args: ["--port=80", /data/visits], ports: [{containerPort: 80}],
    volumeMounts: [{name: data, mountPath: /data}], readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}}]}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: zoned}, spec: {schedule: "@yearly", timeZone: Europe/Berlin,
 jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: nothing}]}}}}}}
"""
COUNT_VISITS = """
import contextlib, socket, sys
print("counting", flush=True)
server = socket.create_server(("127.0.0.1", int(sys.argv[1].removeprefix("--port="))))
while True:
    with contextlib.suppress(ConnectionError), server.accept()[0] as peer, open(sys.argv[2], "ab", 0) as visits:
        visits.write(peer.recv(1))
        peer.sendall(b"%d" % visits.tell())
"""


def test_a_command_behind_a_service_keeps_its_claim_across_a_restart(runner, home):
    script = home / "count.py"
    script.write_text(COUNT_VISITS)
    rule = ImageRule(image="counter", command=f'"{sys.executable}" .{os.sep}{script.name}')

    async def visit():
        async with Cluster(data_dir=home / "data", manifests=COUNTER, programs=[rule]) as cluster:
            await cluster.client.wait_for("pod/counter", timeout=TIMEOUT)
            reader, writer = await asyncio.open_connection(*await cluster.address("counter", 80))
            writer.write(b"x")
            count = await reader.read()
            writer.close()
            assert "counting" in await cluster.client.logs("counter")
            return count

    assert [runner.run(visit()), runner.run(visit())] == [b"1", b"2"]


ORDERS_API = """
import contextlib, os, pathlib, fastapi
data = pathlib.Path(os.environ["DATA"])
@contextlib.asynccontextmanager
async def lifespan(_):
    yield
    (data / "stopped-gracefully").touch()
app = fastapi.FastAPI(lifespan=lifespan)
@app.get("/{name}")
def place(name: str):
    (data / name).touch()
    return sorted(os.listdir(data))
"""
ORDERS_WORKER = """
import os, sys, urllib.request
print(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(os.environ["API"] + sys.argv[1]).read().decode())
"""
ORDERS = """
{apiVersion: v1, kind: Service, metadata: {name: api}, spec: {selector: {app: api}, ports: [{port: 80, targetPort: 8000}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: api}, spec: {selector: {matchLabels: {app: api}},
 template: {metadata: {labels: {app: api, version: VERSION}}, spec: {volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
  containers: [{name: main, image: api, env: [{name: DATA, value: /data}], volumeMounts: [{name: data, mountPath: /data}],
   readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 1}, startupProbe: {exec: {command: [python, -V]}, periodSeconds: 1, timeoutSeconds: 99}}]}}}}
"""
ORDER = """{apiVersion: v1, kind: Pod, metadata: {name: VERSION}, spec: {restartPolicy: OnFailure, containers: [
  {name: main, image: api, command: [python, worker.py, VERSION], env: [{name: API, value: "http://api/"}]}]}}"""


def test_an_existing_application_keeps_its_orders_in_a_rollout(runner):
    Path("api.py").write_text(ORDERS_API)
    Path("worker.py").write_text(ORDERS_WORKER)

    async def roll_out():
        async with Cluster(runtime="simulated", programs={"api": "host-image api:app"}) as cluster:
            client = cluster.client
            for version in ("first", "second"):
                old = await client.list("pods", label_selector="app=api")
                await client.apply(ORDERS.replace("VERSION", version))
                await client.wait_for("deployment/api", timeout=TIMEOUT)
                for pod in old:
                    await client.wait_for_deletion(pod, timeout=TIMEOUT)
                await client.apply(ORDER.replace("VERSION", version))
                await client.wait_for("pod", version, "Succeeded", timeout=TIMEOUT)
            return await client.logs("second")

    assert runner.run(roll_out()).strip() == '["first","second","stopped-gracefully"]'


NAMES_SERVER = """
import contextlib, socket
server = socket.create_server(("127.0.0.1", 8080))
while True:
    with contextlib.suppress(OSError), server.accept()[0] as connection:
        connection.sendall(open("/var/run/secrets/kubernetes.io/serviceaccount/namespace", "rb").read())
"""
NAMES_CLIENT = """
import asyncio, socket
async def ask():
    reader, writer = await asyncio.open_connection("web", 80)
    return await reader.read()
print(socket.create_connection(("web", 80)).recv(99).decode(), asyncio.run(ask()).decode())
"""


def test_python_code_has_its_own_names_ports_and_paths(runner):
    Path("server.py").write_text(NAMES_SERVER)
    Path("client.py").write_text(NAMES_CLIENT)
    programs = {"web": [sys.executable, "server.py"], "client": [sys.executable, "client.py"]}
    manifests = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: main, image: web, readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}}]
"""
    spec = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "client"}]}

    async def call():
        async with Cluster(programs=programs, manifests=manifests) as cluster:
            await cluster.client.wait_for("deployment/web", timeout=TIMEOUT)
            await cluster.client.apply(
                {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "client"}, "spec": spec}
            )
            await cluster.client.wait_for("pod/client", "Succeeded", timeout=TIMEOUT)
            return await cluster.client.logs("client")

    assert runner.run(call()).split() == ["default", "default"]


@pytest.mark.skipif(sys.platform != "win32", reason="only Windows has a second event loop")
def test_the_services_template_updates_without_loss_on_the_selector_loop():
    run(KUBE, "init", "services", ".")
    Path("conftest.py").write_text(
        "import asyncio\nasyncio.set_event_loop_policy(asyncio.WindowsSelectorEventLoopPolicy())"
    )
    assert " passed" in run(*PYTEST, "-k", "rolling_update")
