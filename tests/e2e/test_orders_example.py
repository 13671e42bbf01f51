"""An application that does not import kube loses no order, with real Postgres and Redis."""

import asyncio
import json
import os
import shutil
import sys
import tempfile
from contextlib import asynccontextmanager, suppress
from itertools import count
from pathlib import Path

import aiohttp
import pytest

from kube import Cluster
from tests.cri.programs.workloads import build_pod, build_service, connect
from tests.e2e.harness import missing

pytestmark = pytest.mark.long

EXAMPLE = Path(__file__).parents[2] / "examples" / "orders"
SECONDS = 300


@pytest.fixture(autouse=True)
def _servers(monkeypatch):
    for program in ("pg_isready", "redis-server"):
        if not shutil.which(program):
            missing(program, "apt install postgresql redis-server")
    monkeypatch.chdir(EXAMPLE)
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)


class Customer:
    def __init__(self):
        self.acknowledged, self.failures = [], []
        self._numbers = count()

    @asynccontextmanager
    async def ordering(self, address):
        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(self._order_forever(address))
            await self.wait_for_more()
            self.failures.clear()
            yield
            task.cancel()

    async def _order_forever(self, address):
        for name in map(str, self._numbers):
            try:
                async with aiohttp.request("PUT", f"http://{address}/orders/{name}", raise_for_status=True):
                    self.acknowledged.append(name)
            except aiohttp.ClientError as error:
                self.failures.append(error)
            await asyncio.sleep(0.1)

    async def wait_for_more(self, outcomes=None, number=10):
        outcomes = self.acknowledged if outcomes is None else outcomes
        wanted = len(outcomes) + number
        async with asyncio.timeout(SECONDS):
            while len(outcomes) < wanted:  # noqa: ASYNC110  # simpler than an event
                await asyncio.sleep(0.05)

    async def list_unshipped(self, address):
        unshipped = self.acknowledged
        with suppress(TimeoutError):
            async with asyncio.timeout(SECONDS):
                while unshipped:
                    await asyncio.sleep(0.2)
                    async with aiohttp.request("GET", f"http://{address}/orders") as response:
                        states = await response.json() if response.ok else {}
                    unshipped = [name for name in self.acknowledged if states.get(name) != "shipped"]
        return unshipped


async def test_no_order_is_lost_in_a_rollout_and_a_partition_from_redis():
    customer = Customer()
    async with Cluster(
        runtime="simulated", programs="programs.yaml", require_programs=True, manifests="k8s"
    ) as cluster:
        address = "{}:{}".format(*await cluster.address("api", 80))
        async with customer.ordering(address):
            await cluster.client.apply((EXAMPLE / "k8s/orders.yaml").read_text().replace(":1\n", ":2\n"))
            for name in ("api", "worker"):
                assert (
                    await cluster.client.wait_for("deployment", name, timeout=SECONDS)
                ).metadata.generation == 2
            await customer.wait_for_more()
            with cluster.faults.partition("app=queue"):
                await customer.wait_for_more(customer.failures, 1)
            assert customer.failures[-1].status == 503
            await customer.wait_for_more()
        assert await customer.list_unshipped(address) == []


async def test_the_rules_choose_real_nodes_by_default(real_node):
    customer = Customer()
    async with Cluster(programs="programs.yaml", manifests="k8s", dns_upstreams=()) as cluster:
        address = "{}:{}".format(*await cluster.address("api", 80))
        async with customer.ordering(address):
            pass
        assert await customer.list_unshipped(address) == []


@pytest.mark.parametrize("runtime", ["simulated", "process"])
async def test_the_rules_take_what_the_images_take(request, runtime):
    if runtime == "process":
        request.getfixturevalue("real_node")
    probe = {"periodSeconds": 1, "timeoutSeconds": 60}
    variables = [{"name": "POSTGRES_USER", "value": "shop"}, {"name": "POSTGRES_PASSWORD", "value": "a:b"}]
    query = ["psql", "-w", "-U", "shop", "-Atc", "select 1"]
    pods = [
        build_pod(
            "db",
            image="postgres",
            env=variables,
            args=["postgres", "-c", "fsync=off"],
            readinessProbe={"exec": {"command": query}, **probe},
        ),
        build_pod(
            "cache",
            image="redis",
            args=["redis-server", "--appendonly", "yes"],
            readinessProbe={"exec": {"command": ["redis-cli", "ping"]}, **probe},
        ),
        build_pod(
            "own",
            image="redis",
            command=["redis-server"],
            readinessProbe={"tcpSocket": {"port": 6379}, **probe},
        ),
        build_service("own", selector={"app": "own"}, ports=[{"port": 6379}]),
        build_pod(
            "client",
            image="postgres",
            command=["printenv", "PGHOST"],
            env=[{"name": "PGHOST", "value": "db.example"}],
            spec={"restartPolicy": "Never"},
        ),
    ]
    async with Cluster(
        programs="programs.yaml", manifests=pods, runtime=runtime, dns_upstreams=()
    ) as cluster:
        for name in ("db", "cache", "own"):
            await cluster.client.wait_for("pod", name, timeout=SECONDS)
        async with connect(await cluster.address("own", 6379)) as (reader, writer):
            writer.write(b"PING\r\n")
            assert await reader.readline() == b"+PONG\r\n"
        await cluster.client.wait_for("pod/client", "Succeeded", timeout=SECONDS)
        assert await cluster.client.logs("client") == "db.example\n"
        assert (await cluster.client.exec("db", [*query, "-h", "localhost"])).stdout == "1\n"
        assert (await cluster.client.exec("cache", "redis-cli config get appendonly")).stdout.split()[
            1
        ] == "yes"
    assert not list(EXAMPLE.glob("appendonly*"))


@pytest.fixture
def _other_postgres(monkeypatch):
    """Puts programs that exit with 42 first in PATH. Under root, they run as a user who can't enter tmp_path."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        for name in ("initdb", "postgres"):
            program = Path(folder, name)
            program.write_text("#!/bin/sh\nexit 42\n")
            program.chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
        yield


@pytest.mark.usefixtures("_other_postgres")
async def test_the_rule_for_postgres_prefers_the_installation_in_path():
    variables = [{"name": "POSTGRES_PASSWORD", "value": "secret"}]
    pod = build_pod("db", image="postgres", env=variables, args=["--wrong"], spec={"restartPolicy": "Never"})
    async with Cluster(runtime="simulated", programs="programs.yaml", manifests=[pod]) as cluster:
        ended = await cluster.client.wait_for("pod/db", "Failed", timeout=SECONDS)
    assert ended.status.container_statuses[0].state.terminated.exit_code == 42


async def test_redis_with_its_own_command_keeps_out_of_the_users_directory():
    pods = [
        build_pod(name, image="redis", command=["pwd", "-P"], spec={"restartPolicy": "Never"})
        for name in ("without", "with")
    ]
    pods[1]["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]
    pods[1]["spec"]["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    async with Cluster(runtime="simulated", programs="programs.yaml", manifests=pods) as cluster:
        for name in ("without", "with"):
            await cluster.client.wait_for("pod", name, "Succeeded", timeout=SECONDS)
            assert (await cluster.client.logs(name)).strip() != str(EXAMPLE.resolve())


@asynccontextmanager
async def kube_up(folder):
    command = "-m kube up -f k8s --programs programs.yaml --nodes 1 --replicas 1 --port 0 -o json --data-dir"
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *command.split(),
        folder / "data",
        env={**os.environ, "HOME": str(folder)},
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        yield process, json.loads(await process.stdout.readline())["services"]["api:80"]
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()


async def test_no_order_is_lost_when_the_cluster_is_killed(real_node, tmp_path):
    customer = Customer()
    async with kube_up(tmp_path) as (process, address), customer.ordering(address):
        process.kill()
        await process.wait()
    async with kube_up(tmp_path) as (_, address):
        async with customer.ordering(address):
            pass
        assert await customer.list_unshipped(address) == []
