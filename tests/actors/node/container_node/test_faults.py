"""Containers with faults, beside others of the same pod that work."""

from kube import Cluster
from kube.api.types.core_v1 import Event, Pod

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web, labels: {{version: one}}}}
spec:
  terminationGracePeriodSeconds: 0
  volumes:
  - name: labels
    downwardAPI: {{items: [{{path: labels, fieldRef: {{fieldPath: metadata.labels}}}}]}}
  containers:
  - name: works
    image: {image}
    volumeMounts: [{{name: labels, mountPath: /pod}}]
  - name: probed
    image: {image}
    readinessProbe: {{exec: {{command: [nosuchprogram]}}}}
  - name: filtered
    image: {image}
    securityContext: {{seccompProfile: {{type: Localhost, localhostProfile: missing.json}}}}
  - name: full
    image: {image}
    command: [sh, -c, "until [ -e /go ]; do sleep 0.1; done; dd if=/dev/zero of=/data bs=1M count=2; sleep 1000"]
    resources: {{limits: {{ephemeral-storage: 1Mi}}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: waits}}
spec:
  volumes:
  - name: missing
    hostPath: {{path: /nosuchfile, type: File}}
  containers:
  - name: other
    image: {image}
  - name: mounts
    image: {image}
    volumeMounts: [{{name: missing, mountPath: /missing}}]
"""


async def test_a_failing_pod_is_reported_and_other_pods_keep_working(cluster: Cluster, image: str) -> None:
    client = cluster.client
    await client.create_from_manifest(POD.format(image=image))
    seen: dict[str, str] = {}
    async with client.watch(Event, namespace="default") as events:
        async for event in events:
            if "kube-root-ca.crt" not in event.object.message:  # a new namespace gets it a moment later
                seen[event.object.reason] = event.object.message
            if {"Unhealthy", "FailedMount", "Failed"} <= seen.keys():
                break
    assert seen["Unhealthy"].startswith(
        "Readiness probe errored and resulted in unknown state: failed to exec"
    )
    assert seen["FailedMount"] == (
        'MountVolume.SetUp failed for volume "missing" : hostPath type check failed, /nosuchfile is not a file, '
        'unable to determine its type: path "/nosuchfile" does not exist'
    )
    assert "cannot load seccomp profile" in seen["Failed"]

    await client.patch(Pod, "web", {"metadata": {"labels": {"version": "two"}}})
    pod = await client.wait_for(
        Pod,
        "web",
        lambda pod: sum(each.state.running is not None for each in pod.status.container_statuses) == 3,
        timeout=90,
    )
    # A missing volume holds up all containers of its pod.
    waits = await client.wait_for(Pod, "waits", lambda pod: bool(pod.status.container_statuses), timeout=90)
    reasons = [each.state.waiting and each.state.waiting.reason for each in waits.status.container_statuses]
    assert reasons == ["ContainerCreating"] * 2
    machine = cluster.nodes["node-0"].machine  # type: ignore[attr-defined]  # the node is a real one
    status = await machine.runtime.pod_status(pod.metadata.uid)
    script = "until grep -q two /pod/labels; do sleep 0.05; done; cat /pod/labels"
    found = await machine.runtime.exec_sync(
        status.find_container_status("works").id, ["sh", "-c", script], 90
    )
    assert found.stdout == b'version="two"'

    # The eviction ends all containers, so it comes last.
    await machine.runtime.exec_sync(status.find_container_status("full").id, ["touch", "/go"], 90)
    pod = await client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Failed", timeout=90)
    assert pod.status.reason == "Evicted"
    assert "exceeds the total limit of containers 1Mi" in pod.status.message
