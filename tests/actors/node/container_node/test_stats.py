"""What a real node and its pods use, as clients of the kubelet see it."""

import asyncio
import json
import re
import ssl
import sys
from pathlib import Path

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import Cluster
from kube.actors.node.container_node import ContainerNode
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Pod
from kube.base.wire import pem

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web}}
spec:
  initContainers:
  - {{name: init, image: {image}, command: ['true']}}
  containers:
  - name: main
    image: {image}
    command: [sh, -c, 'head -c 1m /dev/zero >/disk/file; head -c 64k /dev/zero >/file; echo >/memory/file; while :; do :; done']
    resources: {{limits: {{cpu: 100m, memory: 32Mi}}}}
    readinessProbe: {{exec: {{command: [test, -e, /memory/file]}}, periodSeconds: 1}}
    volumeMounts:
    - {{name: disk, mountPath: /disk}}
    - {{name: memory, mountPath: /memory}}
    - {{name: kept, mountPath: /kept}}
  volumes:
  - {{name: disk, emptyDir: {{}}}}
  - {{name: memory, emptyDir: {{medium: Memory}}}}
  - {{name: kept, persistentVolumeClaim: {{claimName: data}}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: data}}
spec: {{accessModes: [ReadWriteOnce], storageClassName: "", resources: {{requests: {{storage: 1Gi}}}}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {{name: data}}
spec:
  capacity: {{storage: 1Gi}}
  accessModes: [ReadWriteOnce]
  hostPath: {{path: {folder}}}
"""


async def test_a_real_node_serves_its_stats_summary(cluster: Cluster, image: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(bytes(1 << 16))
    await cluster.client.create_from_manifest(POD.format(image=image, folder=tmp_path))
    await cluster.client.wait_for(Pod, "web", is_pod_ready, timeout=90)
    server = cluster.nodes["node-0"].server
    assert server is not None
    page = await server.get_endpoint_content("/stats/summary", {})
    assert page is not None
    summary = json.loads(page[1])
    node, (pod,) = summary["node"], summary["pods"]
    assert node["memory"]["workingSetBytes"] > pod["memory"]["workingSetBytes"] > 0
    assert node["cpu"]["usageCoreNanoSeconds"] > pod["cpu"]["usageCoreNanoSeconds"] > 0
    swap = re.search(r"SwapTotal: +(\d+) kB", await asyncio.to_thread(Path("/proc/meminfo").read_text))
    assert node["swap"]["swapUsageBytes"] + node["swap"]["swapAvailableBytes"] == int(swap[1]) << 10
    assert node["cpu"].get("psi", {"some": {"total": 1}})["some"]["total"] > 0  # few kernels lack it
    assert node["fs"]["capacityBytes"] > node["runtime"]["imageFs"]["usedBytes"] > 0
    assert node["network"]["name"] == pod["network"]["name"] == "eth0"
    assert node["rlimit"]["curproc"] > pod["process_stats"]["process_count"] >= 1
    kubelet, pods = node["systemContainers"]
    assert kubelet["memory"]["workingSetBytes"] > pods["memory"]["workingSetBytes"] > 0
    (container,) = pod["containers"]
    assert 1 << 16 <= container["rootfs"]["usedBytes"] < 1 << 20
    assert container["memory"]["availableBytes"] < 32 << 20
    disk, memory, kept, _ = pod["volume"]  # the last one is the account's token
    assert (disk["name"], memory["name"]) == ("disk", "memory")
    assert kept["pvcRef"] == {"name": "data", "namespace": "default"}
    assert kept["usedBytes"] >= 1 << 16
    assert disk["usedBytes"] >= 1 << 20 > memory["usedBytes"] > 0
    assert disk["usedBytes"] < pod["ephemeral-storage"]["usedBytes"] < 2 << 20
    metrics = await server.get_endpoint_content("/metrics", {})
    assert metrics is not None
    assert b'kubelet_runtime_operations_total{operation_type="run_podsandbox"} 1.0' in metrics[1]
    for line in (
        "kubelet_started_pods_total 1.0",
        'kubelet_started_containers_total{container_type="container"} 1.0',
        'kubelet_terminated_containers_total{container_type="init_container",exit_code="0",reason="Completed"} 1.0',
        "kubelet_pod_start_duration_seconds_count 1",
        'kubelet_pod_worker_duration_seconds_count{operation_type="create"} 1',
    ):
        assert line in metrics[1].decode()
    assert b'kubelet_volume_stats_used_bytes{namespace="default",persistentvolumeclaim="data"}' in metrics[1]
    async with asyncio.timeout(60):
        while True:
            groups = await server.get_endpoint_content("/metrics/cadvisor", {})
            assert groups is not None
            # The pod can be ready before the kernel has counted its first CFS period of 100 ms.
            if b'container_cpu_cfs_periods_total{container="main"' in groups[1]:
                break
            await asyncio.sleep(0.05)
    for name in ("cpu_cfs_throttled_periods_total", "memory_cache"):
        assert f'container_{name}{{container="main"'.encode() in groups[1]
    assert b"container_network_receive_packets_total" in groups[1]
    resources = await server.get_endpoint_content("/metrics/resource", {})
    assert resources is not None
    assert b"node_swap_usage_bytes" in resources[1]
    probes = await server.get_endpoint_content("/metrics/probes", {})
    assert probes is not None
    assert b"prober_probe_duration_seconds_count" in probes[1]


async def test_pods_reach_the_kubelet_at_the_address_of_its_node(cluster: Cluster) -> None:
    """As a metrics server does."""
    node, connection = cluster.nodes["node-0"], cluster.kubeconfig().connection()
    assert isinstance(node, ContainerNode)
    tls = ssl.create_default_context(cadata=connection.ca.decode())
    pem.load_cert_chain_from_pem(tls, connection.client_certificate, connection.client_key)
    async with asyncio.timeout(90):
        while True:
            client = await node.machine.machine.open_socket()
            await asyncio.get_running_loop().sock_connect(client, (node.config.node_ip, 10250))
            try:
                reader, writer = await asyncio.open_connection(
                    sock=client, ssl=tls, server_hostname=node.config.node_ip
                )
                break
            except ssl.SSLError, ConnectionError:  # until the server has its certificate
                await asyncio.sleep(0.05)
        writer.write(b"GET /metrics/resource HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n")
        assert b"node_memory_working_set_bytes" in await reader.read()
        writer.close()
