"""The commands that send few requests give the same results directly, through a proxy and with an exec plugin."""

import asyncio
import json
import os
import subprocess
import sys

import pytest
import yaml

from kube import Cluster, write_kubeconfig
from tests.client.proxies import HTTPProxy

PROGRAM = """
import atexit, sys
from kube.cli.main import main
atexit.register(lambda: print("imported:", *sorted({"aiohttp", "asyncio"} & set(sys.modules)), file=sys.stderr))
main()
"""
PLUGIN = """
import json, sys
with open(sys.argv[1], "a") as calls:
    calls.write("x")
print(json.dumps({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": json.loads(sys.argv[2])}))
"""
COMMANDS = (("fault", "list"), ("requests",), ("settled", "--quiet", "10ms"), ("env",))


@pytest.fixture
async def cluster(tmp_path):
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), test_bench=True) as running:
        write_kubeconfig(tmp_path / "config", running.kubeconfig())
        yield running


async def run_kube(home, *arguments, **variables):
    command = [sys.executable, "-c", PROGRAM, *arguments, "--kubeconfig", str(home / "config")]
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment |= {"HOME": str(home), **variables}
    return await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, env=environment)


async def change_kubeconfig(home, section, change):
    config = yaml.safe_load(await asyncio.to_thread((home / "config").read_text))
    change(config[f"{section}s"][0][section])
    await asyncio.to_thread((home / "config").write_text, json.dumps(config))


@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command[0])
async def test_a_direct_request_imports_neither_asyncio_nor_aiohttp(tmp_path, command):
    done = await run_kube(tmp_path, *command)
    assert (done.returncode, done.stderr) == (0, "imported:\n")


@pytest.mark.parametrize("source", ["kubeconfig", "environment"])
async def test_the_commands_use_a_proxy(cluster, tmp_path, source):
    async with HTTPProxy(cluster.url).serve() as proxy:
        url, variables = f"http://127.0.0.1:{proxy.port}", {}
        settings = {"proxy-url": url}
        if source == "environment":  # it does not apply to a loopback address
            settings, variables = {"server": "https://kubernetes.default.svc"}, {"HTTPS_PROXY": url}
        await change_kubeconfig(tmp_path, "cluster", lambda entry: entry.update(settings))
        for command in (("fault", "list"), ("env",)):
            proxy.asked.clear()
            done = await run_kube(tmp_path, *command, **variables)
            assert done.returncode == 0, done.stderr
            assert proxy.asked


async def test_each_command_runs_an_exec_plugin_once(cluster, tmp_path):
    admin = cluster.kubeconfig().connection()
    status = {
        "clientCertificateData": admin.client_certificate.decode(),
        "clientKeyData": admin.client_key.decode(),
    }

    def use_plugin(user):
        user.clear()
        user["exec"] = {
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": sys.executable,
            "args": ["-c", PLUGIN, str(tmp_path / "calls"), json.dumps(status)],
            "interactiveMode": "Never",
        }

    await change_kubeconfig(tmp_path, "user", use_plugin)
    for command in (("fault", "list"), ("env",)):
        done = await run_kube(tmp_path, *command)
        assert done.returncode == 0, done.stderr
    assert (tmp_path / "calls").read_text() == "xx"


async def test_env_retries_a_throttled_write_and_a_dropped_read(cluster, tmp_path):
    with (
        cluster.faults.fail(status=429, verb="create", resource="serviceaccounts", times=1) as throttled,
        cluster.faults.drop(verb="get", resource="clusterroles", times=1) as dropped,
    ):
        done = await run_kube(tmp_path, "env")
    assert (done.returncode, throttled.hits, dropped.hits) == (0, 1, 1), done.stderr


async def test_a_server_with_another_ca_is_refused(cluster, tmp_path):
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), test_bench=True) as other:
        assert other.url != cluster.url
        await change_kubeconfig(tmp_path, "cluster", lambda entry: entry.update(server=other.url))
        done = await run_kube(tmp_path, "requests")
    assert done.returncode == 1
    assert "certificate verify failed" in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.usefixtures("cluster")
async def test_the_certificate_must_match_the_tls_server_name(tmp_path):
    await change_kubeconfig(tmp_path, "cluster", lambda entry: entry.update({"tls-server-name": "a.invalid"}))
    done = await run_kube(tmp_path, "requests")
    assert done.returncode == 1
    assert "a.invalid" in done.stderr


@pytest.mark.usefixtures("cluster")
async def test_a_token_that_is_not_ascii_causes_no_encoding_error(tmp_path):
    await change_kubeconfig(tmp_path, "user", lambda entry: entry.update(token="cut\N{HORIZONTAL ELLIPSIS}"))
    done = await run_kube(tmp_path, "requests")
    assert done.returncode == 0, done.stderr
