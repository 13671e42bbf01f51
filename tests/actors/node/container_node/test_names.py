"""Pods find Services by their names."""

import pytest

from kube.api.types.core_v1 import Pod
from tests.actors.node.container_node.conftest import log

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web}}
spec:
  restartPolicy: Never
  containers:
  - name: main
    image: {image}
    command: [sh, -c, 'cat /etc/resolv.conf; nslookup -type=a kubernetes.default.svc.cluster.local.']
"""


async def test_a_pod_resolves_the_name_of_a_service(cluster, image):
    await cluster.client.create_from_manifest(POD.format(image=image))
    await cluster.client.wait_for(
        Pod, "web", lambda pod: pod.status.phase in {"Succeeded", "Failed"}, timeout=30
    )
    printed = await log(cluster, "web")
    assert "nameserver 10.96.0.10" in printed
    assert "10.96.0.1\n" in printed.partition("Name:")[2]


@pytest.mark.parametrize("field", ["dnsPolicy: Default", "hostNetwork: true"])
async def test_a_name_server_on_the_hosts_loopback_is_replaced(cluster, image, tmp_path, monkeypatch, field):
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.53\nnameserver ::1\nsearch corp.test\n")
    monkeypatch.setattr("kube.cri.network.node_network._RESOLV_CONF", tmp_path / "resolv.conf")
    await cluster.client.create_from_manifest(f"{POD.format(image=image)}  {field}")
    await cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Succeeded", timeout=90)
    assert (await log(cluster, "web")).startswith("search corp.test\nnameserver 172.30.0.1\nServer:")
