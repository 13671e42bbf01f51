"""A volume or device that is not ready in time fails the binding with kube-scheduler's error, and the pod is retried."""

import pytest

from kube import Cluster
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition

VOLUME = """
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: remote},
 provisioner: example.com/remote, volumeBindingMode: WaitForFirstConsumer}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {storageClassName: remote, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web},
 spec: {containers: [{name: main, image: nginx}], volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]}}
"""
DEVICE = """
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu}, spec: {}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: gpus},
 spec: {driver: gpu.example.com, allNodes: true, pool: {name: gpus, generation: 1, resourceSliceCount: 1},
        devices: [{name: gpu-0, bindingConditions: [attached], bindingFailureConditions: [failed]}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: gpu},
 spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web},
 spec: {containers: [{name: main, image: nginx}], resourceClaims: [{name: gpu, resourceClaimName: gpu}]}}
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("manifest", "error"),
    [
        pytest.param(VOLUME, '"VolumeBinding": binding volumes', id="volume"),
        pytest.param(DEVICE, '"DynamicResources": device binding timeout', id="device"),
    ],
)
async def test_a_timeout_in_pre_bind_is_an_error_that_is_retried(manifest, error):
    async with Cluster(nodes=1) as cluster:
        client = cluster.client
        await client.apply(manifest)
        await client.wait_for(Pod, "web", lambda pod: pod.status.nominated_node_name)
        await cluster.advance(630)
        events = [each.message for each in await client.list("events") if each.reason == "FailedScheduling"]
        assert f"running PreBind plugin {error}: context deadline exceeded" in events
        pod = await client.get(Pod, "web")
        assert find_condition(pod.status.conditions, "PodScheduled").status == "False"
        assert pod.status.nominated_node_name, "the next attempt waits again"
