"""A kubelet that ends and starts again, while its containers run."""

from pathlib import Path

import pytest

from kube import Cluster
from kube.api.types.core_v1 import ConfigMap, Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import SystemClock
from kube.cli.flags.options import image_directory
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join import token_calls
from kube.cluster.nodes.join.joined_node import JoinOptions, run_joined_node
from tests.cri.gate import refuse

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web}}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 0
  volumes: [{{name: settings, configMap: {{name: settings}}}}]
  containers:
  - name: main
    image: {image}
    command: [sh, -c, "until grep blue /settings/color; do sleep 0.2; done"]
    volumeMounts: [{{name: settings, mountPath: /settings}}]
"""


async def test_containers_keep_running_across_a_restart(
    image: str, images: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBE_IMAGE_DIR", str(images))
    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
        connection, client = cluster.kubeconfig().connection(), cluster.client
        transport = HTTPTransport(connection)
        token = (
            await token_calls.create_join_token(
                TypedClient(transport), connection, SystemClock().now(), 600.0, ""
            )
        ).token
        await transport.aclose()
        node = JoinOptions(
            cluster.url,
            token,
            "far",
            None,
            0,
            tmp_path,
            "oci",
            keep_containers=True,
            image_dir=image_directory(),
        )
        settings = ConfigMap(metadata=ObjectMeta(name="settings"), data={"color": "red"})
        await client.create(settings)
        try:
            async with run_joined_node(node):
                await client.create_from_manifest(POD.format(image=image))
                first = await client.wait_for(
                    Pod, "web", lambda pod: pod.status.phase == "Running", timeout=30
                )
        except NodeError as error:
            refuse(error)
        await client.patch(ConfigMap, "settings", {"data": {"color": "blue"}})
        async with run_joined_node(node._replace(keep_containers=False)):
            pod = await client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Succeeded", timeout=60)
        (before,), (after,) = first.status.container_statuses, pod.status.container_statuses
        assert after.container_id == before.container_id
        assert after.state.terminated is not None
        assert before.state.running is not None
        assert after.state.terminated.started_at == before.state.running.started_at
