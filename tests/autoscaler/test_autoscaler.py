"""The node autoscaler in a whole cluster, on virtual time."""

import asyncio
from collections import Counter

import pytest

from kube import Cluster
from kube.api.helpers.nodes import ZONE_LABEL, is_node_ready
from kube.api.helpers.pods import AUTOSCALER_DAEMONSET_POD, is_pod_ready
from kube.api.types.core_v1 import EmptyDirVolumeSource, Event, Node, Pod, PodSpec, Volume
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.time import Time
from kube.autoscaler.actuator import DELETION_CANDIDATE, UNREMOVABLE
from kube.autoscaler.controller import ClusterAutoscaler
from kube.autoscaler.scale_down import SAFE_TO_EVICT, SCALE_DOWN_DISABLED, find_eviction_blocker
from kube.simulation import LoopClock, NodeGroup, run

SMALL = {"cpu": 4, "memory": "16Gi"}
QUICK = {"scale-down-unneeded-time": "1m", "scale-down-delay-after-add": "1m"}


def cluster(*groups, autoscaler=QUICK, **settings):
    nodes = [{"name": "a", "max": 10, "capacity": SMALL, **group} for group in groups or ({},)]
    simulation = {"nodes": nodes, "autoscaler": autoscaler}
    return Cluster(simulation=simulation, seed=1, clock=LoopClock(1_700_000_000.0), **settings)


def workload(replicas, cpu, *, name="web", kind="Deployment", namespace="default", annotations=None, **spec):
    container = {"name": "main", "image": "web", "resources": {"limits": {"cpu": cpu}}}
    metadata = {"labels": {"app": name}, "annotations": annotations or {}}
    template = {"metadata": metadata, "spec": {"containers": [container], **spec}}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template}
        | ({} if replicas is None else {"replicas": replicas}),
    }


def budget(**spec):
    spec["selector"] = {"matchLabels": {"app": "web"}}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web"},
        "spec": spec,
    }


async def nodes_after(whole, seconds):
    await asyncio.sleep(seconds)
    return list(await whole.reader.list(Node))


async def sizes_after(whole, seconds):
    return Counter(node.metadata.name.rpartition("-")[0] for node in await nodes_after(whole, seconds))


async def ready_pods(whole):
    return sum(map(is_pod_ready, await whole.reader.list(Pod)))


async def messages(whole, reason):
    return {each.message for each in await whole.reader.list(Event) if each.reason == reason}


@pytest.mark.long
def test_a_group_grows_once_after_its_boot_time_and_shrinks_after_ten_minutes():
    async def main():
        async with cluster({"min": 1, "boot": "90s"}, autoscaler={}) as whole:
            await whole.client.apply(workload(7, 2))
            assert await sizes_after(whole, 85) == {"a": 1}
            assert await sizes_after(whole, 60) == {"a": 4}
            assert await ready_pods(whole) == 7
            assert await messages(whole, "TriggeredScaleUp") == {
                "pod triggered scale-up: [{a 1->4 (max: 10)}]"
            }
            await whole.client.scale("deployment/web", replicas=0)
            waiting = await nodes_after(whole, 590)
            assert [each.key for node in waiting for each in node.spec.taints] == [DELETION_CANDIDATE] * 4
            (last,) = await nodes_after(whole, 60)
            assert not last.spec.taints
            assert list(whole.nodes) == [last.metadata.name]

    run(main())


def test_daemon_sets_take_room_on_new_nodes():
    async def main():
        async with cluster({"count": 0}) as whole:
            await whole.client.apply([workload(None, 1, name="agent", kind="DaemonSet"), workload(4, 2)])
            assert await sizes_after(whole, 40) == {"a": 4}
            assert await messages(whole, "TriggeredScaleUp") == {
                "pod triggered scale-up: [{a 0->4 (max: 10)}]"
            }

    run(main())


@pytest.mark.parametrize(
    ("objects", "size", "why"),
    [
        ([workload(9, 4)], 3, "1 max node group size reached"),
        ([workload(1, 5)], 0, "1 node group(s) didn't fit"),
        ([workload(1, 1, nodeSelector={"disk": "ssd"})], 0, "1 node group(s) didn't fit"),
        ([workload(1, 1, annotations={"cluster-autoscaler.kubernetes.io/pod-scale-up-delay": "5m"})], 0, ""),
        (
            [
                {
                    "apiVersion": "scheduling.k8s.io/v1",
                    "kind": "PriorityClass",
                    "metadata": {"name": "low"},
                    "value": -11,
                },
                workload(1, 1, priorityClassName="low"),
            ],
            0,
            "",
        ),
    ],
    ids=["maximum", "too large", "selector", "delayed", "expendable"],
)
def test_pods_that_get_no_node(objects, size, why):
    async def main():
        async with cluster({"count": 0, "max": 3}) as whole:
            await whole.client.apply(objects)
            assert len(await nodes_after(whole, 40)) == size
            assert await messages(whole, "NotTriggerScaleUp") == (
                {f"pod didn't trigger scale-up: {why}"} if why else set()
            )

    run(main())


@pytest.mark.parametrize(
    ("expander", "chosen"),
    [
        ("least-waste", {"exact": 3}),
        ("least-nodes", {"large": 1}),
        ("price", {"cheap": 2}),
        ("priority", {"cheap": 2}),
        ("most-pods,least-nodes", {"large": 1}),
    ],
)
def test_expanders_choose_the_node_group(expander, chosen):
    groups = (
        {"name": "exact", "capacity": {"cpu": 4}, "price": 1},
        {"name": "large", "capacity": {"cpu": 32}, "price": 5},
        {"name": "cheap", "capacity": {"cpu": 9}, "price": 1.2, "priority": 1},
    )

    async def main():
        async with cluster(
            *({**each, "count": 0} for each in groups), autoscaler={"expander": expander}
        ) as whole:
            await whole.client.apply(workload(3, 4))
            assert await sizes_after(whole, 40) == chosen

    run(main())


def test_new_nodes_are_balanced_over_zones_unless_a_pod_needs_one():
    async def main():
        async with cluster({"zones": ["x", "y", "z"], "count": 0}) as whole:
            await whole.client.apply(workload(2, 4, name="pinned", nodeSelector={ZONE_LABEL: "z"}))
            await asyncio.sleep(30)
            await whole.client.apply(workload(4, 4))
            zones = Counter(node.metadata.labels[ZONE_LABEL] for node in await nodes_after(whole, 30))
            assert zones == {"x": 2, "y": 2, "z": 2}

    run(main())


def test_pods_with_anti_affinity_get_a_node_each():
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}

    async def main():
        async with cluster() as whole:
            await whole.client.apply(workload(3, "100m", affinity=affinity))
            nodes = await nodes_after(whole, 150)
            assert len(nodes) == await ready_pods(whole) == 3
            assert all(
                node.metadata.annotations[UNREMOVABLE].endswith("fits on no other node") for node in nodes
            )

    run(main())


_SCRATCH = [{"name": "scratch", "emptyDir": {}}]


@pytest.mark.parametrize(
    ("objects", "why"),
    [
        ([workload(2, 1)], ""),
        ([workload(2, 1), budget(maxUnavailable=1)], ""),
        ([workload(2, 1), budget(maxUnavailable=0)], "is protected by PodDisruptionBudget web"),
        ([workload(2, 1, volumes=_SCRATCH)], "has the local volume scratch"),
        ([workload(2, 1, volumes=_SCRATCH, annotations={SAFE_TO_EVICT: "true"})], ""),
        ([workload(2, 1, volumes=_SCRATCH, annotations={f"{SAFE_TO_EVICT}-local-volumes": "scratch"})], ""),
        ([workload(2, 1, volumes=[{"name": "scratch", "emptyDir": {"medium": "Memory"}}])], ""),
        ([workload(2, 1, annotations={SAFE_TO_EVICT: "false"})], f"has the annotation {SAFE_TO_EVICT}=false"),
        ([workload(2, 1, namespace="kube-system")], "is in kube-system and has no PodDisruptionBudget"),
        (
            [
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "metadata": {"name": name},
                    "spec": workload(1, 1)["spec"]["template"]["spec"],
                }
                for name in "xy"
            ],
            "is not replicated",
        ),
    ],
)
def test_an_underused_node_is_drained_unless_a_pod_blocks_that(objects, why):
    async def main():
        async with cluster({"count": 2}) as whole:
            await whole.client.apply(objects)
            nodes = await nodes_after(whole, 120)
            assert await ready_pods(whole) == 2
            assert len(nodes) == (2 if why else 1)
            assert all(node.metadata.annotations[UNREMOVABLE].endswith(why) for node in nodes)

    run(main())


@pytest.mark.parametrize(
    ("group", "cpu"), [({"annotations": {SCALE_DOWN_DISABLED: "true"}}, 1), ({"min": 3}, 1), ({}, "2001m")]
)
def test_some_nodes_are_no_candidates_for_scale_down(group, cpu):
    async def main():
        async with cluster(
            {"count": 3, **group}, {"name": "fixed", "max": None, "taints": ["x:PreferNoSchedule"]}
        ) as whole:
            await whole.client.apply(workload(3, cpu))
            assert await sizes_after(whole, 120) == {"a": 3, "fixed": 1}

    run(main())


def test_a_node_whose_eviction_is_refused_is_kept_and_uncordoned():
    async def main():
        async with cluster({"count": 2}) as whole:
            await whole.client.apply(
                [workload(2, 1, annotations={SAFE_TO_EVICT: "true"}), budget(maxUnavailable=0)]
            )
            assert sum(node.spec.unschedulable for node in await nodes_after(whole, 120)) == 1
            assert [node.spec.unschedulable for node in await nodes_after(whole, 120)] == [False, False]
            (message,) = await messages(whole, "ScaleDownFailed")
            assert "disruption budget" in message

    run(main())


def test_a_deleted_node_is_replaced_up_to_the_minimum_under_a_new_name():
    async def main():
        async with cluster({"min": 2}) as whole:
            await whole.kill_node("a-1")
            await whole.client.delete(Node, "a-1")
            assert [node.metadata.name for node in await nodes_after(whole, 30)] == ["a-0", "a-2"]

    run(main())


def test_a_group_adopts_the_nodes_of_a_snapshot():
    async def main():
        async with cluster({"name": "old", "count": 3, "max": None, "labels": {"pool": "x"}}) as original:
            snapshot = await original.snapshot()
        group = NodeGroup(name="x", count=0, min=1, max=5, adopt={"pool": "x"})
        clock = LoopClock(snapshot.time)
        async with Cluster(
            snapshot=snapshot, node_groups=[group], simulation={"autoscaler": QUICK}, clock=clock
        ) as whole:
            assert await sizes_after(whole, 120) == {"old": 1}
            await whole.client.apply(workload(3, 4, nodeSelector={"pool": "x"}))
            assert await sizes_after(whole, 40) == {"old": 1, "x": 2}

    run(main())


def test_an_adopted_group_grows_by_nodes_of_its_own_size():
    async def main():
        async with cluster({"name": "old", "max": None, "labels": {"pool": "x"}}) as original:
            snapshot = await original.snapshot()
        group = NodeGroup(name="x", count=0, max=9, adopt={"pool": "x"})
        async with Cluster(snapshot=snapshot, node_groups=[group], clock=LoopClock(snapshot.time)) as whole:
            await whole.client.apply(workload(3, 4))
            assert [node.status.capacity["cpu"] for node in await nodes_after(whole, 40)] == ["4"] * 3

    run(main())


@pytest.mark.long
def test_a_dead_node_is_removed_although_its_pods_never_terminate():
    async def main():
        async with cluster({"count": 3}) as whole:
            await whole.client.apply(workload(3, 3))
            await asyncio.sleep(5)
            await whole.kill_node("a-1")
            assert [node.metadata.name for node in await nodes_after(whole, 30 * 60)] == ["a-0", "a-2", "a-3"]

    run(main())


def test_a_pod_with_the_daemonset_annotation_goes_with_its_node():
    spec = workload(1, 1)["spec"]["template"]["spec"] | {"nodeName": "a-0"}
    metadata = {"name": "agent", "annotations": {AUTOSCALER_DAEMONSET_POD: "true"}}

    async def main():
        async with cluster() as whole:
            await whole.client.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
            assert await nodes_after(whole, 120) == []

    run(main())


def test_a_control_plane_node_is_never_removed():
    async def main():
        async with cluster({"labels": {"node-role.kubernetes.io/control-plane": ""}}) as whole:
            assert len(await nodes_after(whole, 120)) == 1

    run(main())


def test_an_old_system_pod_is_movable_even_with_a_local_volume():
    owner = OwnerReference(api_version="apps/v1", kind="ReplicaSet", name="metrics", uid="1", controller=True)
    metadata = ObjectMeta(
        namespace="kube-system", owner_references=(owner,), creation_timestamp=Time("1970-01-01T00:00:00Z")
    )
    pod = Pod(
        metadata=metadata, spec=PodSpec(volumes=(Volume(name="tmp", empty_dir=EmptyDirVolumeSource()),))
    )
    assert find_eviction_blocker(pod, {}, 3600) == "is in kube-system and has no PodDisruptionBudget"
    assert find_eviction_blocker(pod, {}, 3601) == ""
    assert find_eviction_blocker(pod, {"budget": 1}, 3601) == "has the local volume tmp"


def test_an_idle_autoscaler_does_not_scan(monkeypatch):
    scans, scan = [], ClusterAutoscaler.reconcile
    monkeypatch.setattr(
        ClusterAutoscaler, "reconcile", lambda self, key: scans.append(key) or scan(self, key)
    )

    async def main():
        async with cluster({"min": 1}):
            await asyncio.sleep(250)
        assert 1 <= len(scans) <= 3

    run(main())


@pytest.mark.long
async def test_added_nodes_run_again_after_a_restart(tmp_path):
    def kept():
        return Cluster(nodes=0, node_groups=[NodeGroup(name="a", count=0, max=3)], data_dir=tmp_path)

    async with kept() as whole:
        await whole.client.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a-7"}})
    async with kept() as whole:
        await whole.client.wait_for(Node, "a-7", is_node_ready, timeout=60)


@pytest.mark.parametrize(
    ("group", "autoscaler", "message"),
    [
        ({"min": 11}, {}, "11 is above max"),
        ({"count": 11}, {}, "11 is above max"),
        ({"max": None, "min": 1}, {}, "set max as well"),
        ({"max": None, "count": 0}, {}, "at least 1 node"),
        ({"boot": "20m"}, {}, "gives up on a node after 15m"),
        ({"boot": "soon"}, {}, "soon is not a duration"),
        ({}, {"expander": "cheap"}, "not 'cheap'"),
        ({}, {"expander": "price"}, "requires a price for the group a"),
        ({}, {"scale-down-unneeded-time": "1m..2m"}, "a fixed duration"),
    ],
)
async def test_configuration_errors_are_reported(group, autoscaler, message):
    with pytest.raises(ConfigurationError, match=message):
        cluster(group, autoscaler=autoscaler)


async def test_a_cluster_that_could_not_run_the_autoscaler_is_refused():
    with pytest.raises(ValueError, match="default controllers"):
        cluster(controllers=("deployment",))
