"""NetworkPolicies apply to the connections that the cluster's process relays."""

import asyncio
import sys
from contextlib import suppress

import pytest

from kube import Cluster
from tests.cri.programs.workloads import ask_name, build_pod, build_service, greet_and_echo, idle

FROM_FRIEND = {"ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "friend"}}}]}]}
CONNECT = """
import socket, sys
try:
    socket.create_connection(("web", 80))
except OSError as error:
    print(type(error).__name__)
"""


def build_policy(selected, namespace="default", **spec):
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "limit", "namespace": namespace},
        "spec": {"podSelector": {"matchLabels": {"app": selected}}, **spec},
    }


async def reaches(address):
    with suppress(OSError):
        return bool(await ask_name(address))
    return False


@pytest.mark.parametrize(
    ("policy", "allowed"),
    [
        (build_policy("web"), []),
        (build_policy("web", **FROM_FRIEND), ["friend"]),
        (build_policy("web", ingress=[{"ports": [{"port": 80}]}]), []),
        (build_policy("web", ingress=[{"ports": [{"port": 8080}]}]), ["friend", "stranger", "test"]),
        (build_policy("stranger", policyTypes=["Egress"]), ["friend", "test"]),
        (build_policy("web", "kube-system"), ["friend", "stranger", "test"]),
    ],
)
async def test_a_service_answers_only_the_allowed_clients_until_the_policy_is_deleted(policy, allowed):
    async def look_up(pod):
        addresses.put_nowait((pod.name, await pod.address("web", 80)))
        await idle(pod)

    addresses = asyncio.Queue()
    clients = [build_pod(name, image="client") for name in ("friend", "stranger")]
    programs = {"web": greet_and_echo, "client": look_up}
    async with Cluster(programs=programs, manifests=[policy, build_service(), build_pod()]) as cluster:
        await cluster.client.wait_for("pod/web")
        await cluster.client.apply(clients)
        found = dict(
            [await addresses.get(), await addresses.get(), ("test", await cluster.address("web", 80))]
        )
        assert [name for name in sorted(found) if await reaches(found[name])] == allowed
        await cluster.client.delete(policy)
        async with asyncio.timeout(60):
            while not await reaches(found["stranger"]):  # noqa: ASYNC110  # the relay's watch has no signal
                await asyncio.sleep(0.01)


@pytest.mark.long
@pytest.mark.parametrize(
    ("policy", "error", "reason"),
    [
        (
            build_policy("web", **FROM_FRIEND),
            "ConnectionRefusedError",
            "denies the ingress to port 8080 of pod web",
        ),
        (build_policy("stranger", egress=[{"ports": [{"port": 8080}]}]), "gaierror", "allow UDP port 53"),
    ],
)
async def test_a_denied_python_process_fails_to_connect_and_the_log_names_the_policy(
    policy, error, reason, caplog
):
    programs = {"web": greet_and_echo, "client": [sys.executable, "-c", CONNECT]}
    async with Cluster(programs=programs, manifests=[policy, build_service(), build_pod()]) as cluster:
        await cluster.client.wait_for("pod/web")
        for name, output in {"friend": "", "stranger": error}.items():
            await cluster.client.apply(build_pod(name, image="client", spec={"restartPolicy": "Never"}))
            await cluster.client.wait_for("pod", name, "Succeeded", timeout=300)
            assert (await cluster.client.logs(name)).strip() == output
    assert reason in caplog.text
