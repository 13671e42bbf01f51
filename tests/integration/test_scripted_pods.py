"""Pods play what their annotations and the rules of a simulation say, on virtual time."""

import pytest

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import (
    Container,
    EnvVar,
    EnvVarSource,
    Event,
    HostPathVolumeSource,
    ObjectFieldSelector,
    Pod,
    PodSpec,
    ResourceRequirements,
    Volume,
    VolumeMount,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.base.clock import LoopClock
from kube.cluster.cluster import Cluster
from kube.cri.simulated.image_rules import ImageScript
from kube.cri.simulated.scripts import Script
from kube.cri.simulated.timelines import Phase
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.pod_rules import PodRule
from tests.actors.node.test_failures import virtual


def cluster(**simulation) -> Cluster:
    return Cluster(simulation=ClusterScript(**simulation), seed=1, clock=LoopClock(1_700_000_000.0))


def pod(name: str = "web", script: Script | None = None, image: str = "nginx", memory: str = "") -> Pod:
    resources = ResourceRequirements(limits={"memory": Quantity(memory)} if memory else {})
    container = Container(name="main", image=image, resources=resources)
    annotations = {} if script is None else script.annotations
    metadata = ObjectMeta(name=name, namespace="default", annotations=annotations)
    return Pod(metadata=metadata, spec=PodSpec(containers=(container,)))


def container(pod: Pod):
    return pod.status.container_statuses[0]


def has_restarted(pod: Pod) -> bool:
    return bool(pod.status.container_statuses) and container(pod).restart_count == 1


@virtual
async def test_a_container_above_its_memory_limit_is_killed():
    growing = Script(memory_usage=Phase("64Mi", 60, to="256Mi"))
    async with cluster() as whole:
        clock, client = whole.system.clock, whole.client
        await client.create(pod(script=growing, memory="128Mi"))
        began = clock.monotonic()
        found = await client.wait_for(Pod, "web", has_restarted, timeout=60)
        ended = container(found).last_state.terminated
        assert (ended.reason, ended.exit_code) == ("OOMKilled", 137)
        assert clock.monotonic() - began == pytest.approx(20, abs=1)


@virtual
async def test_readiness_over_time():
    async with cluster() as whole:
        client, clock = whole.client, whole.system.clock
        began = clock.monotonic()
        flapping = Script(readiness=["false for 10s", "true for 20s", "repeat"])
        await client.create(pod(script=flapping))
        for ready, at in ((True, 10), (False, 30), (True, 40)):
            await client.wait_for(Pod, "web", lambda pod, ready=ready: is_pod_ready(pod) is ready, timeout=60)
            assert clock.monotonic() - began == pytest.approx(at, abs=1.5)


@virtual
async def test_rules_give_scripts_to_pods_without_annotations():
    rule = PodRule(image="job*", script=Script(run_time="5s", exit_code=[3, 0]))
    async with cluster(pods=(rule,)) as whole:
        client = whole.client
        await client.create(pod("a", image="jobs/report:2"))
        found = await client.wait_for(Pod, "a", has_restarted, timeout=60)
        assert container(found).last_state.terminated.exit_code == 3
        assert found.metadata.annotations == {}


@virtual
async def test_images_that_are_slow_or_do_not_exist():
    images = (
        ImageScript(image="slow", pull_time="40s"),
        ImageScript(image="gone", exists=False),
        ImageScript(image="*:404"),
    )
    async with cluster(images=images) as whole:
        client, clock = whole.client, whole.system.clock
        began = clock.monotonic()
        for name, image in (("a", "slow"), ("b", "gone:1"), ("c", "web:non-existent"), ("d", "web:404")):
            await client.create(pod(name, image=image))
        await client.wait_for(Pod, "d", is_pod_ready, timeout=5)
        await client.wait_for(Pod, "a", is_pod_ready, timeout=60)
        assert clock.monotonic() - began == pytest.approx(40, abs=1)
        for name in ("b", "c"):
            found = await client.get(Pod, name)
            assert container(found).state.waiting.reason in ("ErrImagePull", "ImagePullBackOff")
        messages = [event.message for event in (await client.list(Event)).items]
        assert any(text.startswith('Failed to pull image "gone:1"') for text in messages)


@virtual
async def test_commands_that_fail_once_for_each_index():
    script = "if [[ -r /data/$ID ]]; then exit 0; else touch /data/$ID; exit 42; fi"
    index = EnvVarSource(field_ref=ObjectFieldSelector(field_path="metadata.annotations['id']"))
    folder = Volume(name="data", host_path=HostPathVolumeSource(path="/srv/shared"))
    async with cluster() as whole:
        client = whole.client
        for name, id_, code in (("a", "1", 42), ("b", "1", 0), ("c", "2", 42)):
            main = Container(
                name="main",
                image="busybox",
                command=("sh", "-c", script),
                env=(EnvVar(name="ID", value_from=index),),
                volume_mounts=(VolumeMount(name="data", mount_path="/data"),),
            )
            spec = PodSpec(containers=(main,), restart_policy="Never", volumes=(folder,))
            metadata = ObjectMeta(name=name, namespace="default", annotations={"id": id_})
            await client.create(Pod(metadata=metadata, spec=spec))
            found = await client.wait_for(
                Pod, name, lambda pod: pod.status.phase in ("Succeeded", "Failed"), timeout=30
            )
            assert container(found).state.terminated.exit_code == code


@pytest.mark.long
@virtual
async def test_annotations_can_change_while_the_pod_runs():
    prefix = "sim.kube-actors.dev/"
    async with cluster() as whole:
        client = whole.client
        await client.create(pod())
        await client.wait_for(Pod, "web", "Ready")

        async def annotate(**values: str | None) -> None:
            annotations = {f"{prefix}{key.replace('_', '-')}": value for key, value in values.items()}
            await client.patch(Pod, "web", {"metadata": {"annotations": annotations}}, type="merge")

        await annotate(readiness="false")
        await client.wait_for(Pod, "web", lambda found: not is_pod_ready(found), timeout=5)
        await annotate(readiness="maybe")
        async with client.watch(Event, field_selector="reason=FailedSync") as events:
            assert '"maybe" is not true or false' in (await anext(events)).object.message
        assert container(await client.get(Pod, "web")).restart_count == 0
        await annotate(readiness=None)
        await client.wait_for(Pod, "web", "Ready", timeout=5)
        await annotate(run_time="1h", exit_code="3")
        found = await client.wait_for(Pod, "web", has_restarted, timeout=3601)
        assert container(found).last_state.terminated.exit_code == 3
