"""What can change while real containers run, and what the kubelet reports of them."""

from pathlib import Path

from kube import Cluster
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Node, NodeRuntimeHandlerFeatures, Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.kubelet.containers.linux_resources import cgroup_parent
from tests.store.waiting import until

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: web}}
spec:
  terminationGracePeriodSeconds: 0
  volumes:
  - name: tools
    image: {{reference: "{image}", pullPolicy: IfNotPresent}}
  containers:
  - name: main
    image: {image}
    command: [/tools/sleep, "1000"]
    resources: {{limits: {{cpu: 500m, memory: 50Mi}}}}
    volumeMounts: [{{name: tools, mountPath: /tools, subPath: bin}}]
  - name: restarts
    image: {image}
    terminationMessagePolicy: FallbackToLogsOnError
    command: [sh, -c, "echo last words; exit 1"]
"""


async def test_resize_ephemeral_containers_and_termination_messages_work(
    cluster: Cluster, image: str
) -> None:
    client = cluster.client
    handlers = {each.name: each for each in (await client.get(Node, "node-0")).status.runtime_handlers}
    assert handlers.keys() > {""}
    assert handlers[""].features == NodeRuntimeHandlerFeatures(
        recursive_read_only_mounts=True, user_namespaces=True
    )
    await client.create_from_manifest(POD.format(image=image))
    pod = await client.wait_for(
        Pod, "web", lambda pod: any(each.restart_count for each in pod.status.container_statuses), timeout=90
    )
    main, restarts = pod.status.container_statuses
    assert main.image_id.startswith(f"{image.rpartition(':')[0]}@sha256:")
    assert restarts.last_state.terminated is not None
    assert restarts.last_state.terminated.message == "last words\n"

    limits = {"cpu": "250m", "memory": "64Mi"}
    resized = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    await client.patch(Pod, "web", {"spec": {"containers": [resized]}}, subresource="resize")

    debugger = {
        "name": "debug",
        "image": image,
        "command": ["sh", "-c", "ps; exec sleep 1000"],
        "targetContainerName": "main",
    }
    await client.patch(
        Pod, "web", {"spec": {"ephemeralContainers": [debugger]}}, subresource="ephemeralcontainers"
    )
    pod = await client.wait_for(
        Pod,
        "web",
        lambda pod: any(each.state.running for each in pod.status.ephemeral_container_statuses),
        timeout=90,
    )
    runtime = cluster.nodes["node-0"].machine.runtime  # type: ignore[attr-defined]  # the node is a real one
    debug_id = pod.status.ephemeral_container_statuses[0].container_id.removeprefix("oci://")
    seen = (await runtime.exec_sync(debug_id, ["ps"], 60)).stdout.decode()
    assert "/tools/sleep 1000" in seen

    assert pod.status.container_statuses[0].restart_count == 0
    assert pod.status.container_statuses[0].resources.limits["memory"] == "64Mi"
    main_id = main.container_id.removeprefix("oci://")
    script = "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>&-; true"
    assert (await runtime.exec_sync(main_id, ["sh", "-c", script], 60)).stdout.strip() == b"%d" % 2**26

    whole = {"resources": {"limits": {"memory": "256Mi"}, "requests": {"memory": "128Mi"}}}
    await client.patch(Pod, "web", {"spec": whole}, subresource="resize")
    machine = cluster.nodes["node-0"].machine  # type: ignore[attr-defined]  # as above
    parent = cgroup_parent(machine.cgroup_root, pod)
    limits_of_pod = [
        Path(f"/sys/fs/cgroup/memory{parent}/memory.limit_in_bytes"),
        Path(f"/sys/fs/cgroup{parent}/memory.max"),
    ]
    await until(
        lambda: str(2**28) in [path.read_text().strip() for path in limits_of_pod if path.exists()],
        seconds=90,
        pause=0.01,
    )


RESIZED = """
apiVersion: v1
kind: Pod
metadata: {{name: resized}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: {image}
    command: [sleep, "1000"]
    resources: {{limits: {{cpu: 200m, memory: 50Mi}}}}
    resizePolicy: [{{resourceName: memory, restartPolicy: RestartContainer}}]
"""


async def test_a_pod_may_get_less_than_its_earlier_containers_had(cluster: Cluster, image: str) -> None:
    client = cluster.client
    await client.create_from_manifest(RESIZED.format(image=image))
    await client.wait_for(Pod, "resized", is_pod_ready, timeout=90)
    for restarts, sizes in ((1, {"cpu": "200m", "memory": "60Mi"}), (1, {"cpu": "100m", "memory": "60Mi"})):
        resources = {"limits": sizes, "requests": sizes}
        patch = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
        asked = await client.patch(Pod, "resized", patch, subresource="resize")

        def is_done(pod: Pod, generation: int = asked.metadata.generation, restarts: int = restarts) -> bool:
            (main,) = pod.status.container_statuses
            resizes = [each for each in pod.status.conditions if each.type.startswith("PodResize")]
            is_seen = pod.status.observed_generation == generation
            return is_seen and not resizes and main.ready and main.restart_count == restarts

        await client.wait_for(Pod, "resized", is_done, timeout=90)


SHARED_LIMIT = """
apiVersion: v1
kind: Pod
metadata: {name: shared}
spec:
  terminationGracePeriodSeconds: 0
  resources: {requests: {memory: 8Mi}, limits: {memory: 64Mi}}
  volumes: [{name: memory, emptyDir: {medium: Memory}}]
  containers:
  - &container
    name: one
    image: IMAGE
    command: [sh, -c, 'head -c 10000000 /dev/zero >/memory/$0 && touch /full && exec sleep 1000', one]
    readinessProbe: {exec: {command: [test, -e, /full]}, periodSeconds: 1}
    volumeMounts: [{name: memory, mountPath: /memory}]
  - <<: *container
    name: two
    command: [sh, -c, 'head -c 10000000 /dev/zero >/memory/$0 && touch /full && exec sleep 1000', two]
"""


async def test_a_pod_keeps_its_memory_limit_while_its_containers_together_use_more_than_the_new_one(
    cluster: Cluster, image: str
) -> None:
    client = cluster.client
    await client.create_from_manifest(SHARED_LIMIT.replace("IMAGE", image))
    await client.wait_for(Pod, "shared", is_pod_ready, timeout=90)
    patch = {"spec": {"resources": {"limits": {"memory": "16Mi"}}}}
    await client.patch(Pod, "shared", patch, subresource="resize")
    pod = await client.wait_for(Pod, "shared", lambda pod: pod.status.observed_generation == 2, timeout=90)
    condition = find_condition(pod.status.conditions, "PodResizeInProgress")
    assert condition.reason == "Error"
    assert f"attempting to set pod memory limit ({2**24}) below current usage" in condition.message
    assert pod.status.resources.limits["memory"] == "64Mi"
    assert is_pod_ready(pod)

    patch = {"spec": {"resources": {"limits": {"memory": "48Mi"}}}}
    await client.patch(Pod, "shared", patch, subresource="resize")
    await client.wait_for(
        Pod, "shared", lambda pod: pod.status.resources.limits["memory"] == "48Mi", timeout=90
    )
