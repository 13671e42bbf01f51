"""Common clients and servers behave with the hook as they do on real nodes."""

import asyncio
import shutil
import sys
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path

import aiohttp
import pytest

from kube import Cluster, ImageRule
from kube.cri.programs.ports import PortPool
from kube.cri.programs.rule_syntax import parse_rules
from tests.cri.programs.workloads import build_deployment, build_pod, build_service
from tests.e2e.harness import missing

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
EXAMPLE = HERE.parents[2] / "examples" / "orders"
SECONDS = 300
SERVERS = ("flask", "gunicorn", "gevent", "uvicorn", "aiohttp")
CLIENTS = {
    "requests": "flask",
    "gevent": "flask",
    "httpx": "flask",
    "aiohttp": "flask",
    "uvloop": "stored",
    "redis": "cached",
    "asyncpg": "stored",
    "psycopg": "stored",
    "psycopg2": "stored",
    "grpcio": "ready",
}
POSTGRES = """
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  1.sql: CREATE TABLE words (word text)
  2.sh: psql -U "$POSTGRES_USER" -c "INSERT INTO words VALUES ('stored')"
  password: secret
---
apiVersion: v1
kind: Pod
metadata: {name: db, labels: {app: db}}
spec:
  volumes: [{name: data, emptyDir: {}}, {name: init, configMap: {name: db}}]
  containers:
  - name: main
    image: postgres
    args: [postgres, -c, fsync=off]
    env:
    - {name: POSTGRES_USER, value: shop}
    - {name: POSTGRES_PASSWORD_FILE, value: /docker-entrypoint-initdb.d/password}
    - {name: POSTGRES_INITDB_ARGS, value: --no-sync}
    volumeMounts:
    - {name: data, mountPath: /var/lib/postgresql/data}
    - {name: init, mountPath: /docker-entrypoint-initdb.d}
    readinessProbe: {exec: {command: [pg_isready]}, periodSeconds: 2, timeoutSeconds: 30}
"""


@pytest.fixture(autouse=True)
def _programs(monkeypatch):
    if find_spec("gunicorn") is None:
        missing("dev-libraries", "pip install -c constraints.txt -e '.[dev-libraries]'")
    for program in ("pg_isready", "redis-server"):
        if not shutil.which(program):
            missing(program, "apt install postgresql redis-server")
    monkeypatch.chdir(EXAMPLE)


def build_server(name, replicas, port):
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 1}
    env = [{"name": "NUMBER", "value": str(port)}]
    yield build_service(name, selector={"app": name}, ports=[{"port": 80, "targetPort": port}])
    yield build_deployment(replicas, name=name, args=[f"serve_{name}"], env=env, readinessProbe=probe)


def build_manifests(port, grpc_port):
    for name in SERVERS:
        yield from build_server(name, 2, port)
    yield from build_server("grpc", 1, grpc_port)
    yield build_service("db", selector={"app": "db"}, ports=[{"port": 5432}])
    yield build_service("cache", selector={"app": "cache"}, ports=[{"port": 6379}])
    yield POSTGRES
    yield build_pod(
        "cache",
        image="redis",
        readinessProbe={"tcpSocket": {"port": 6379}, "periodSeconds": 1},
        volumeMounts=[{"name": "data", "mountPath": "/data"}],
        spec={"volumes": [{"name": "data", "emptyDir": {}}]},
    )
    yield build_pod("client", command=["sleep", "3600"], env=[{"name": "TARGET", "value": "grpc:80"}])


async def check_table(**settings):
    """Returns the warnings about what is not adapted."""
    command = [sys.executable, "libraries.py"]
    rule = ImageRule(
        image="web",
        command=command,
        host_image=True,
        directory=HERE,
        environment={"INTERFACE": "$(POD_HOST)"},
    )
    databases = [each for each in parse_rules((EXAMPLE / "programs.yaml").read_bytes()) if each.host_image]
    with closing(PortPool()) as pool:
        manifests = list(build_manifests(pool.allocate(), pool.allocate()))
        async with Cluster(nodes=2, programs=[rule, *databases], manifests=manifests, **settings) as cluster:
            client = cluster.client
            for name in ("pod/db", "pod/cache", "pod/client", "deployment/grpc"):
                await client.wait_for(name, timeout=SECONDS)
            for name in SERVERS:
                await check_both_replicas_respond(cluster, name)
            found = {}
            for name in CLIENTS:
                result = await client.exec("client", [*command, f"call_{name}"])
                found[name] = result.stdout.partition("-")[0] or result.stderr
            assert found == CLIENTS
            assert (await client.exec("db", ["ls", "/var/lib/postgresql/data"])).stdout == "pgdata\n"
            events = await client.list("events", field_selector="reason=NotAdapted,type=Warning")
    return sorted(
        (each.involved_object.name.partition("-")[0], each.message.partition(",")[0]) for each in events
    )


async def check_both_replicas_respond(cluster, name):
    await cluster.client.wait_for("deployment", name, timeout=SECONDS)
    url = "http://{}:{}".format(*await cluster.address(name, 80))
    seen = set()
    async with asyncio.timeout(SECONDS):
        while len(seen) < 2:
            async with aiohttp.request("GET", url) as response:
                seen.add(await response.text())
    assert seen == {
        each.metadata.name for each in await cluster.client.list("pods", label_selector=f"app={name}")
    }


async def test_each_library_works_with_the_hook_or_is_named():
    assert await check_table() == [("client", "It uses grpcio"), ("grpc", "It uses grpcio")]


async def test_each_library_works_on_real_nodes(real_node):
    assert await check_table(runtime="process", dns_upstreams=()) == []
