"""Containers without a rule beside a program, on every kind of node."""

import pytest

from kube import Cluster
from kube.simulation import run
from tests.cri.programs.workloads import build_pod, build_service, greet_and_echo, idle

SECONDS = 200
WAIT = {"name": "wait", "image": "busybox", "command": ["sh", "-c", "until nc -z db 80; do sleep 1; done"]}
PROBE = {"httpGet": {"port": 15021}, "periodSeconds": 1}
SIDECAR = {"name": "proxy", "image": "envoy", "readinessProbe": PROBE}


async def check_companions(rules, server_image):
    pod = build_pod(spec={"initContainers": [WAIT, SIDECAR | {"name": "native", "restartPolicy": "Always"}]})
    pod["spec"]["containers"].append(SIDECAR)
    manifests = [pod, build_service("db", selector={"app": "db"})]
    programs = {"web": idle, "db": greet_and_echo, **rules}
    async with Cluster(programs=programs, manifests=manifests, dns_upstreams=()) as cluster:
        client = cluster.client
        await client.wait_for(
            pod,
            lambda it: any(each.state.running for each in it.status.init_container_statuses),
            timeout=SECONDS,
        )
        server = await client.create(build_pod("db", image=server_image))
        ready = await client.wait_for(pod, "Ready", timeout=SECONDS)
        assert await client.logs("web", container="wait") == "waiting for db\n"
    assert (
        ready.status.init_container_statuses[0].state.terminated.finished_at
        >= server.metadata.creation_timestamp
    )


@pytest.mark.long
@pytest.mark.parametrize("server_image", ["db", "simulated"])
async def test_an_init_container_waits_for_its_service_on_simulated_nodes(server_image):
    await check_companions({}, server_image)


@pytest.mark.parametrize("server_image", ["db", "simulated"])
def test_an_init_container_waits_for_its_service_on_virtual_time(server_image):
    run(check_companions({}, server_image))


async def test_a_sidecar_without_a_rule_is_simulated_beside_a_container(real_node):
    await check_companions({"web": "sleep 1000"}, "db")
