"""Probes run on their own timer, and only a changed verdict syncs the pod."""

import asyncio

import pytest

from kube.cri.simulated.probes import SimulatedProbes
from kube.kubelet.pods.worker import PodWorker
from tests.cri.programs.workloads import build_pod

TCP = {"tcpSocket": {"port": 80}}
simulate = pytest.mark.kube_simulation


async def listen(_):
    await (await asyncio.get_running_loop().create_server(asyncio.Protocol, "0.0.0.0", 80)).serve_forever()


def annotate(pod, **annotations):
    pod["metadata"]["annotations"] = {
        f"sim.kube-actors.dev/{key.replace('_', '-')}": value for key, value in annotations.items()
    }
    return pod


async def read_metric(cluster, pod, series):
    node = (await cluster.client.get("pods", pod)).spec.node_name
    _, page = await cluster.nodes[node].server.get_endpoint_content("/metrics/probes", {})
    lines = [line for line in page.decode().splitlines() if line.startswith(series) and f'"{pod}"' in line]
    return sum(float(line.split()[-1]) for line in lines)


@pytest.fixture
def syncs(monkeypatch):
    names, sync = [], PodWorker._sync_pod
    monkeypatch.setattr(
        PodWorker, "_sync_pod", lambda self: names.append(self.pod.metadata.name) or sync(self)
    )
    return names


@simulate(seeds=1, programs={"web": listen})
@pytest.mark.parametrize("image", ["web", "simulated"])
async def test_probes_that_keep_their_verdict_do_not_sync_the_pod(kube_cluster, syncs, image):
    client = kube_cluster.client
    await client.create(build_pod("program"))
    await client.create(build_pod(image=image, readinessProbe=TCP, livenessProbe=TCP | {"periodSeconds": 20}))
    await client.wait_for("pod/web")
    await asyncio.sleep(25)
    before = await read_metric(kube_cluster, "web", "prober_probe_total")
    syncs.clear()
    await asyncio.sleep(60)
    assert await read_metric(kube_cluster, "web", "prober_probe_total") == before + 6 + 3
    assert syncs == []


@simulate(seeds=1)
async def test_a_changed_verdict_syncs_only_its_own_pod(kube_cluster, syncs):
    client = kube_cluster.client
    await client.create(build_pod("steady", readinessProbe=TCP))
    await client.create(annotate(build_pod(readinessProbe=TCP), readiness="true for 15s, false"))
    await asyncio.sleep(35)
    syncs.clear()
    await asyncio.sleep(60)
    assert not (await client.get("pod/web")).status.container_statuses[0].ready
    assert syncs == ["web"]


@simulate(seeds=1)
async def test_a_container_that_exits_when_its_probe_is_due_is_not_called_unhealthy(kube_cluster):
    client = kube_cluster.client
    pod = build_pod(spec={"restartPolicy": "Never"}, readinessProbe=TCP, command=["sleep", "10"])
    await client.create(pod)
    await client.wait_for("pod/web", "Succeeded")
    await asyncio.sleep(30)
    assert "Unhealthy" not in [each.reason for each in (await client.list("events")).items]


@simulate(seeds=1, programs={"web": listen})
async def test_only_a_successful_probe_has_its_duration_recorded(kube_cluster):
    await kube_cluster.client.create(build_pod("open", readinessProbe=TCP))
    await kube_cluster.client.create(build_pod("closed", readinessProbe={"tcpSocket": {"port": 81}}))
    await asyncio.sleep(25)
    assert await read_metric(kube_cluster, "open", "prober_probe_duration_seconds_count") >= 2
    assert await read_metric(kube_cluster, "closed", "prober_probe_duration_seconds_count") == 0
    assert await read_metric(kube_cluster, "closed", "prober_probe_total") == 3


@simulate(seeds=1)
async def test_a_probe_that_raises_affects_only_its_own_pod(kube_cluster, monkeypatch):
    def probe(self, kind, container_id, pod_ip, spec):
        if spec.tcp_socket.port == 81:
            raise ZeroDivisionError("a bug")
        return original(self, kind, container_id, pod_ip, spec)

    client, original = kube_cluster.client, SimulatedProbes.probe
    monkeypatch.setattr(SimulatedProbes, "probe", probe)
    for name, port in (("broken", 81), ("web", 80)):
        await client.create(
            build_pod(name, readinessProbe={"tcpSocket": {"port": port}, "initialDelaySeconds": 5})
        )
    await client.wait_for("pod/web")
    await asyncio.sleep(20)
    messages = [each.message for each in (await client.list("events")).items if each.reason == "Unhealthy"]
    assert messages == ["Readiness probe errored and resulted in unknown state: a bug"]
