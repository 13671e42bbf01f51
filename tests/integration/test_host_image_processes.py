"""A host image on a simulated node behaves as it does on a real node."""

import asyncio
import subprocess
from contextlib import aclosing
from uuid import uuid4

import psutil
import pytest

from kube import Cluster, write_kubeconfig
from kube.apimachinery.quantity import parse_quantity
from kube.cri.simulated.streams import SimulatedStreams
from tests.cri.programs.workloads import build_pod, build_service, connect
from tests.e2e.harness import first_kubectl
from tests.platforms import needs

pytestmark = [pytest.mark.long, needs.shell]

SECONDS = 300
SIZE = 5_000_000
IDLE = "trap exit TERM; echo up; while :; do sleep 0.1; done"
ONCE = {"restartPolicy": "Never"}


@pytest.fixture(params=["simulated", "process"])
def settings(request, tmp_path):
    if request.param == "process":
        request.getfixturevalue("real_node")
    return {"runtime": request.param, "host_images": ["web"], "dns_upstreams": (), "image_dir": tmp_path}


async def start(cluster, name, script, **container):
    """Returns the first line that the script prints."""
    await cluster.client.create(build_pod(name, command=["sh", "-c", script], **container))
    await cluster.client.wait_for("pod", name, timeout=SECONDS)
    async with aclosing(cluster.client.follow_logs(name)) as lines:
        return await anext(lines)


async def wait_for_processes(word, count):
    async with asyncio.timeout(60):
        while sum(word in (each.info["cmdline"] or ()) for each in psutil.process_iter(["cmdline"])) != count:  # noqa: ASYNC110  # there is no event
            await asyncio.sleep(0.05)


async def test_a_missing_command_fails_its_pod(settings):
    async with Cluster(**settings, manifests=build_pod(command=["no-such-program"], spec=ONCE)) as cluster:
        pod = await cluster.client.wait_for("pod/web", "Failed", timeout=SECONDS)
    end = pod.status.container_statuses[0].state.terminated
    assert (end.reason, end.exit_code) == ("StartError", 128)
    assert "no-such-program" in end.message


@needs.proc
async def test_daemons_run_exactly_as_long_as_their_container(settings):
    seconds = f"600.{uuid4().int}"
    async with Cluster(**settings) as cluster:
        for name in ("a", "b"):
            await start(cluster, name, f"(env -i setsid sleep {seconds} &); {IDLE}")
            await cluster.client.exec(name, ["sh", "-c", f"sleep {seconds} >/dev/null 2>&1 &"])
        await wait_for_processes(seconds, 4)
        await cluster.client.delete("pod/a")
        await cluster.client.wait_for_deletion("pod/a", timeout=SECONDS)
        await wait_for_processes(seconds, 2)
    await wait_for_processes(seconds, 0)


@pytest.mark.parametrize("limit", [None, 600])
async def test_a_shutdown_names_the_containers_that_it_had_to_kill(settings, limit, caplog):
    async with Cluster(**settings, shutdown_grace_period=limit) as cluster:
        await start(cluster, "slow", IDLE.replace("exit", "'sleep 4; exit'"))
        await start(cluster, "stuck", IDLE.replace("exit", "''"), spec={"terminationGracePeriodSeconds": 1})
    expected = ": stuck/main. Let" if limit else ": slow/main, stuck/main. Pass shutdown_grace_period"
    assert expected in caplog.text


@needs.proc
async def test_a_process_and_its_execs_start_in_the_same_state(settings, real_node):
    script = (
        "echo $(grep -E 'SigIgn|SigBlk' /proc/self/status) $(cat /var/run/secrets/*/*/namespace) $HOSTNAME"
    )
    async with Cluster(**settings) as cluster:
        main = await start(cluster, "web", f"{script}; {IDLE}")
        other = (await cluster.client.exec("web", "sh", stdin=script)).stdout
    for output in (main, other):
        _, blocked, _, ignored, *names = output.split()
        # glibc reserves the signals 32 and 33, and its posix_spawn, which make uses, leaves them ignored.
        assert (int(blocked, 16), int(ignored, 16) & ~(0b11 << 31), names) == (0, 0, ["default", "web"])


def send_input_and_disconnect(kubeconfig, script, size):
    """Ansible's k8s_cp uses the official client in this way."""
    from kubernetes import client, config, stream

    with config.new_client_from_config(str(kubeconfig)) as api:
        connect_exec = client.CoreV1Api(api).connect_get_namespaced_pod_exec
        options = {"stdin": True, "stdout": True, "_preload_content": False}
        session = stream.stream(connect_exec, "web", "default", command=["sh", "-c", script], **options)
        for _ in range(size // 1000):
            session.write_stdin(b"x" * 1000)
        session.close()


async def test_an_exec_gets_all_input_and_runs_on_after_its_client_has_left(settings, tmp_path):
    seconds = f"600.{uuid4().int}"
    script = (
        f"until test -e /results/go; do sleep 0.1; done; wc -c >/results/size; echo a; exec sleep {seconds}"
    )
    volumes = {"volumes": [{"name": "v", "emptyDir": {}}]}
    size = 250_000  # more than the server buffers, but the kernel takes the rest
    async with Cluster(**settings, listen=("127.0.0.1", 0)) as cluster:
        client = cluster.client
        await start(cluster, "web", IDLE, spec=volumes, volumeMounts=[{"name": "v", "mountPath": "/results"}])
        write_kubeconfig(tmp_path / "config", cluster.kubeconfig())
        await asyncio.to_thread(send_input_and_disconnect, tmp_path / "config", script, size)
        await client.exec("web", ["touch", "/results/go"])
        await wait_for_processes(seconds, 1)
        assert int((await client.exec("web", ["cat", "/results/size"])).stdout) == size
        await client.delete("pod/web")
        await wait_for_processes(seconds, 0)


async def test_kubectl_copies_files_and_directories_in_both_directions(settings, tmp_path):
    kubectl = [first_kubectl(), "--kubeconfig=config", "--cache-dir=cache", "cp"]
    (tmp_path / "in").write_bytes(bytes(range(256)) * 10_000)
    volumes = {"volumes": [{"name": "v", "emptyDir": {}}]}
    async with Cluster(**settings) as cluster:
        write_kubeconfig(tmp_path / "config", cluster.kubeconfig())
        await start(cluster, "web", IDLE, spec=volumes, volumeMounts=[{"name": "v", "mountPath": "/results"}])
        for paths in (("in", "web:/results/a b"), ("web:/results/a b", "out"), ("web:/results", "all")):
            await asyncio.to_thread(subprocess.run, [*kubectl, *paths], cwd=tmp_path, check=True)
    assert len({(tmp_path / each).read_bytes() for each in ("in", "out", "all/a b")}) == 1


async def test_the_metrics_of_a_container_include_its_children(settings):
    child = "import time; a = b'x' * (200 << 20); print('up'); time.sleep(600)"
    async with Cluster(**settings) as cluster:
        await start(cluster, "large", f'trap exit TERM; python -c "{child}" & wait')
        await start(cluster, "small", "trap exit TERM; echo up; sleep 600 & wait")
        async with asyncio.timeout(SECONDS):
            while len(found := await cluster.client.list("pods.metrics.k8s.io")) < 2:  # noqa: ASYNC110  # metrics have no watch
                await asyncio.sleep(0.5)
    large, small = (parse_quantity(each.containers[0].usage["memory"]) / 1e9 for each in found)
    assert small < 50 << 20 < 200 << 20 < large


class SlowTerminal:
    """Pauses shortly before the end of the output, when the command has exited."""

    has_stdin = False
    is_tty = False
    received = 0

    async def write(self, data, *, error=False):
        if self.received <= SIZE - 100_000 < self.received + len(data):
            await asyncio.sleep(1.5)
        self.received += len(data)


async def count_slowly(address):
    terminal = SlowTerminal()
    async with connect(address) as (reader, writer):
        writer.write(bytes(SIZE))
        writer.write_eof()
        while data := await reader.read(1 << 16):
            await terminal.write(data)
    return terminal.received


ECHO_TWICE = """
import os, socket
server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
print("up")
for _ in range(2):
    with server.accept()[0] as client:
        client.sendall(client.makefile("rb").read(5000000))
"""


async def test_large_streams_reach_a_slow_reader_even_after_their_process_has_exited():
    async with Cluster(runtime="simulated", host_images=["web"], manifests=build_service()) as cluster:
        client = cluster.client
        variables = [{"name": "PORT", "value": "8080"}]
        script = f"python -c '{ECHO_TWICE}'; head -c {SIZE} /dev/zero"
        await start(cluster, "web", script, env=variables, spec=ONCE)
        assert (await client.exec("web", "cat", stdin="x" * SIZE)).stdout == "x" * SIZE
        terminal = SlowTerminal()
        status = (await client.get("pod/web")).status.container_statuses[0]
        streams = SimulatedStreams(cluster.nodes["node-0"].runtime, cluster.system.clock)
        command = ["head", "-c", str(SIZE), "/dev/zero"]
        assert await streams.exec(status.container_id.partition("//")[2], command, terminal) == 0
        assert terminal.received == SIZE
        async with client.port_forward("web", 8080) as port:
            assert await count_slowly(("127.0.0.1", port)) == SIZE
        async with aclosing(client.follow_logs("web")) as lines:
            assert await anext(lines) == "up"
            assert await count_slowly(await cluster.address("web", 80)) == SIZE
            assert sum([len(each) async for each in lines]) == SIZE
