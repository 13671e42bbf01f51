"""Programs and coroutines live as their containers, and leave nothing behind."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube import Cluster, ImageRule
from kube.api.types.core_v1 import Pod, PodLogOptions, Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.interface import RuntimeServiceError
from kube.cri.programs.entry_points import find_executable
from kube.cri.programs.processes.launcher import ACCOUNT_PATH
from kube.kubelet.volumes import manager as volume_manager
from tests.e2e.harness import READY
from tests.platforms import needs

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web, annotations: {{team: blue}}}}
spec:
  restartPolicy: {policy}
  containers:
  - name: main
    image: {image}
    args: {args}
    env:
    - {{name: TEAM, valueFrom: {{fieldRef: {{fieldPath: "metadata.annotations['team']"}}}}}}
    ports: [{{name: http, containerPort: 8080}}]
"""
SHELL = ImageRule(image="shell", command=["sh", "-c"], environment={"EXTRA": "yes"})


async def run(cluster: Cluster, args: list[str], *, image: str = "shell", policy: str = "Never") -> None:
    await cluster.client.create_from_manifest(POD.format(args=json.dumps(args), image=image, policy=policy))


def follow(cluster: Cluster, *, previous: bool = False) -> AsyncGenerator[bytes]:
    server = cluster.nodes["node-0"].server
    assert server is not None
    options = PodLogOptions(follow=not previous, previous=previous)
    return server.container_logs("default", "web", "main", options)


async def log(cluster: Cluster, *, previous: bool = False) -> str:
    return b"".join([piece async for piece in follow(cluster, previous=previous)]).decode()


@needs.shell
@pytest.mark.kube_cluster(listen=("127.0.0.1", 0), programs=[SHELL])
async def test_the_output_and_the_exit_code_are_the_containers(kube_cluster: Cluster):
    await run(kube_cluster, ['echo "$TEAM $EXTRA."; cat "$KUBECONFIG"; exit 3'])
    pod = await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Failed")
    ended = pod.status.container_statuses[0].state.terminated
    assert ended is not None
    assert ended.exit_code == 3
    first, kubeconfig = (await log(kube_cluster)).split("\n", 1)
    assert first == "blue yes."
    assert json.loads(kubeconfig)["clusters"][0]["cluster"]["server"] == kube_cluster.url


@needs.shell
@pytest.mark.kube_cluster(programs=[SHELL])
async def test_a_program_ends_with_its_pod(kube_cluster: Cluster):
    await run(kube_cluster, ["trap 'echo bye; exit' TERM; echo $$$$; while :; do sleep 0.05; done"])
    await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Running")
    output = follow(kube_cluster)
    number = int(await anext(output))
    await kube_cluster.client.delete(Pod, "web")
    await kube_cluster.client.wait_for_deletion(Pod, "web")
    assert [piece async for piece in output] == [b"bye\n"]
    with pytest.raises(ProcessLookupError):
        os.kill(number, 0)


@needs.shell
@pytest.mark.kube_cluster(listen=("127.0.0.1", 0), programs=[SHELL])
async def test_the_service_account_is_where_clients_look(kube_cluster: Cluster):
    await run(kube_cluster, [f"cat {ACCOUNT_PATH}/namespace; grep -c BEGIN {ACCOUNT_PATH}/ca.crt"])
    await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Succeeded")
    assert await log(kube_cluster) == "default1\n"


@pytest.mark.kube_cluster(programs=[ImageRule(image="shell", command=[sys.executable, "-c"])])
@needs.proc
async def test_only_ports_of_the_program_are_forwarded(kube_cluster: Cluster):
    """Otherwise users of the cluster could reach all local services of the host."""
    with socket.create_server(("127.0.0.1", 0)) as other:
        script = "import socket; s = socket.create_server(('', 0)); print(s.getsockname()[1], flush=True); s.accept()"
        await run(kube_cluster, [script])
        await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Running")
        server = kube_cluster.nodes["node-0"].server
        assert server is not None
        port = int(await anext(follow(kube_cluster)))
        assert await server.resolve_pod_port_address("default", "web", port) == ("127.0.0.1", port)
        with pytest.raises(RuntimeServiceError, match="no program of the pod listens"):
            await server.resolve_pod_port_address("default", "web", other.getsockname()[1])


@pytest.mark.kube_cluster(programs=[ImageRule(image="missing", command="/no/such/program")])
@pytest.mark.parametrize("image", ["missing", "missing:1"], ids=["pulled", "present"])
async def test_a_missing_program_is_reported(kube_cluster: Cluster, image: str):
    await run(kube_cluster, [], image=image, policy="Always")

    def reason(pod: Pod) -> str:
        waiting = pod.status.container_statuses[0].state.waiting if pod.status.container_statuses else None
        return "" if waiting is None else waiting.message

    pod = await kube_cluster.client.wait_for(Pod, "web", lambda pod: "/no/such/program" in reason(pod))
    assert "is not found on the host" in reason(pod)


@needs.file_modes
def test_a_script_without_the_execute_bit_is_not_called_missing(tmp_path):
    (tmp_path / "start.sh").write_text("#!/bin/sh")
    for name, remedy in (("./start.sh", "chmod"), ("./other.sh", "install it")):
        with pytest.raises(RuntimeServiceError, match=remedy):
            find_executable(name, {}, str(tmp_path))


SCRIPT = f"""
import asyncio
from kube import Cluster, ImageRule
from kube.api.types.core_v1 import Pod

async def main():
    rule = ImageRule(image="shell", command=["sh", "-c"], inherit_environment=["OUT"])
    async with Cluster(runtime="simulated", programs=[rule], listen=("127.0.0.1", 0)) as cluster:
        pod = {POD.format(args='["echo $$ $KUBECONFIG > $OUT; sleep 60"]', image="shell", policy="Never")!r}
        await cluster.client.create_from_manifest(pod)
        await asyncio.sleep(600)

asyncio.run(main())
"""


@pytest.mark.long
def test_programs_end_when_the_cluster_is_killed(tmp_path: Path):
    out = tmp_path / "out"
    cluster = subprocess.Popen([sys.executable, "-c", SCRIPT], env={**os.environ, "OUT": str(out)})
    try:
        deadline = time.monotonic() + READY
        while not (out.exists() and out.read_text().endswith("\n")):
            assert time.monotonic() < deadline
            time.sleep(0.05)
    finally:
        cluster.send_signal(signal.SIGKILL)
        cluster.wait()
    number, kubeconfig = out.read_text().split()
    deadline = time.monotonic() + 30  # the program would end by itself after a minute
    while Path("/proc", number).exists() or Path(kubeconfig).parents[1].exists():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@needs.shell
@pytest.mark.kube_cluster(programs=[SHELL])
async def test_files_follow_their_objects(kube_cluster: Cluster):
    """Operators that make their own certificates write them into a Secret and wait for the files."""
    client = kube_cluster.client
    pod = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  restartPolicy: Never
  containers:
  - name: main
    image: shell
    args: ["echo ready; until grep -qs new /certs/tls.crt; do sleep 0.05; done"]
    volumeMounts: [{name: certs, mountPath: /certs}]
  volumes: [{name: certs, secret: {secretName: certs}}]
"""
    await client.create(Secret(metadata=ObjectMeta(name="certs")))
    await client.create_from_manifest(pod)
    await client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Running")
    output = follow(kube_cluster)
    assert await anext(output) == b"ready\n"
    secret = await client.get(Secret, "certs")
    await client.update(replace(secret, data={"tls.crt": b"new"}))
    await client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Succeeded")
    await output.aclose()


@needs.shell
@pytest.mark.kube_cluster(programs=[SHELL])
async def test_a_token_is_replaced_before_it_expires(kube_cluster: Cluster, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(volume_manager, "TOKEN_RENEWAL_FRACTION", 0.0003)  # a second of an hour
    folder = "/var/run/secrets/kubernetes.io/serviceaccount"
    script = f"cp {folder}/token old; while cmp -s {folder}/token old; do sleep 0.05; done; rm old"
    await run(kube_cluster, [f"cd $(mktemp -d); {script}"])
    await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Succeeded")


async def test_a_batch_file_gets_no_argument_that_would_run_as_a_command(tmp_path):
    (tmp_path / "tool.cmd").touch(0o755)
    async with Cluster(programs=[ImageRule(image="tool", command=[str(tmp_path / "tool.cmd")])]) as cluster:
        await run(cluster, ["a=1&b=2"], image="tool")
        await cluster.client.wait_for("pod/web", lambda pod: "is a batch file" in repr(pod.status))


async def test_a_python_program_logs_any_character():
    async with Cluster(programs=[ImageRule(image="python", command=[sys.executable, "-c"])]) as cluster:
        await run(cluster, ["print(chr(0x2713))"], image="python")
        await cluster.client.wait_for("pod/web", "Succeeded")
        assert (await cluster.client.logs("web")).strip() == "✓"
