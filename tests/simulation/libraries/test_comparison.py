"""Thirty libraries give the same results in two containers on virtual time as in two real processes."""

import asyncio
import re
import sys
from contextlib import ExitStack
from pathlib import Path

import aiohttp
import pytest

from kube import ImageRule
from kube.simulation.loop import UnsupportedIOError
from tests.simulation.libraries.servers import run_server
from tests.simulation.network.pods import add_pod, add_service
from tests.simulation.patches.runs import simulate
from tests.store.servers import free_port

# The libraries' own deprecations would be exceptions here, but not in the real processes.
pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

APP = Path(__file__).parent / "app"
NAMES = re.findall(r"def try_(\w+)", (APP / "library_trials.py").read_text(encoding="utf-8"))
SERVERS = {
    "asyncpg": "POSTGRES",
    "psycopg": "POSTGRES",
    "redis": "REDIS",
    "nats": "NATS",
    "aio_pika": "RABBITMQ",
}
COMPILED = ["google", "pendulum", "psutil", "sqlalchemy", "tornado"]
REFUSED = {"tornado": "connect on a non-blocking socket"}


async def ask(addresses, path):
    async def get(address):
        async with aiohttp.request("GET", f"http://{address}{path}") as response:
            return response.status, await response.text()

    return await asyncio.gather(*map(get, addresses))


def run_as_processes(home, servers):
    async def try_all():
        return await asyncio.gather(*[ask(addresses, f"/try/{name}") for name in NAMES])

    ports, addresses = [free_port(), free_port()], []
    with ExitStack() as stack:
        for port in ports:
            command = [
                sys.executable,
                "-m",
                "uvicorn",
                "--app-dir",
                APP,
                "--port",
                port,
                "library_trials:app",
            ]
            variables = {"PORT": port, "PEER": f"127.0.0.1:{ports[0]}", "RETRIES": 0, **servers}
            addresses.append(stack.enter_context(run_server(command, port, home, **variables)))
        return dict(zip(NAMES, asyncio.run(try_all()), strict=True))


def run_as_containers(name, servers):
    async def test(kube_cluster):
        if name in SERVERS:
            await add_pod(kube_cluster, "db", image="db")
            await add_service(kube_cluster, "db")
        addresses = [f"{await add_pod(kube_cluster, pod, image='web')}:8080" for pod in ("web", "other")]
        await add_service(kube_cluster, "web")
        return await ask(addresses, f"/try/{name}"), await ask(addresses, "/trace")

    variables = {"PORT": "8080", "PEER": "web.default", "RETRIES": "0", **dict.fromkeys(servers, "db:80")}
    rules = [ImageRule(image="web", app="library_trials:app", directory=str(APP), environment=variables)]
    if name in SERVERS:
        rules.append(ImageRule(image="db", address=servers[SERVERS[name]]))
    return simulate(test, programs=rules, checked_modules=COMPILED)


def test_each_library_agrees_with_real_processes_or_is_refused_by_name(
    tmp_path, postgres, redis, nats, rabbitmq, subtests
):
    servers = {"POSTGRES": postgres, "REDIS": redis, "NATS": nats, "RABBITMQ": rabbitmq}
    real = run_as_processes(tmp_path, servers)
    assert len(real) == 30
    for name in NAMES:
        with subtests.test(name):
            assert [status for status, _ in real[name]] == [200, 200]
            if name in REFUSED:
                with pytest.raises(UnsupportedIOError, match=REFUSED[name]):
                    run_as_containers(name, servers)
                continue
            results, trace = run_as_containers(name, servers)
            assert results == real[name]
            if name not in SERVERS:
                assert run_as_containers(name, servers) == (results, trace)
