"""Copies of real clusters. The control plane of Kubernetes 1.34 has written the example."""

import asyncio
import json
from datetime import datetime
from pathlib import Path

import pytest

from kube import Cluster, Snapshot, SnapshotError
from kube.api.helpers.nodes import is_node_ready
from kube.sdk import sources
from kube.simulation import LoopClock, run
from kube.snapshots.marks import ABSENT_OWNER, LISTED_KINDS, STAND_IN

EXAMPLE = Path(__file__).parents[2] / "examples" / "cluster-dump.yaml"
WRITTEN = datetime.fromisoformat("2026-03-02T06:16:00Z").timestamp()


def thing(version, kind, name="one", namespace="", **fields):
    meta = {"name": name, "namespace": namespace, "uid": f"{kind}-{name}", **fields.pop("metadata", {})}
    return {"apiVersion": version, "kind": kind, "metadata": meta, **fields}


def pod(name="one", **fields):
    return thing(
        "v1", "Pod", name, "default", **fields | {"spec": {"containers": [], **fields.get("spec", {})}}
    )


@pytest.fixture
def load(tmp_path):
    def load(*items):
        (tmp_path / "dump").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        return Snapshot.load(tmp_path / "dump")

    return load


def stored(snapshot):
    objects = (kv for kv in snapshot.contents.keys if kv.key.startswith(b"/registry/"))
    return {kv.key.decode().removeprefix("/registry/"): json.loads(kv.value) for kv in objects}


def test_pods_stay_as_they_are_until_a_node_is_drained():
    def state(each):
        (container,) = each["status"].get("containerStatuses", [{"state": {}}])
        runs = container["state"].get("running"), container.get("ready")
        return each["metadata"]["uid"], each["spec"].get("nodeName"), each["status"].get("podIP"), runs

    async def states(copy):
        found = stored(await copy.snapshot())
        return {key: state(each) for key, each in found.items() if key.startswith("pods/")}

    async def main():
        text = EXAMPLE.read_text().replace("\napiVersion: v1\n", "\n---\napiVersion: v1\n")
        pods = [item.tree for item in sources.read_objects(text) if item.type == ("v1", "Pod")]
        before = {"pods/{namespace}/{name}".format(**each["metadata"]): state(each) for each in pods}
        async with Cluster(snapshot=Snapshot.load(EXAMPLE), clock=LoopClock(WRITTEN + 86400), seed=1) as copy:
            client = copy.client
            await asyncio.sleep(90)
            assert await states(copy) == before
            assert (await client.get("node", "a")).status.allocatable["cpu"] == "3920m"
            assert (await client.get("cart", "mine", namespace="shop")).metadata.deletion_timestamp

            await client.patch("node", "a", {"spec": {"unschedulable": True}})
            await client.delete_collection("pod", namespace="shop", field_selector="spec.nodeName=a")
            await asyncio.sleep(20)
            web = await client.list("pod", namespace="shop", label_selector="app=web")
            assert [(each.spec.node_name, each.status.phase) for each in web] == [("b", "Running")] * 2
            (unscheduled,) = (await client.get("pod", "db-0", namespace="shop")).status.conditions
            assert "1 node(s) didn't match PersistentVolume's node affinity" in unscheduled.message

    run(main())


def test_what_is_left_out_is_listed_and_the_rest_is_loaded(load):
    owner = {
        "apiVersion": "shop.dev/v1",
        "kind": "Cart",
        "name": "one",
        "uid": "Cart-one",
    }
    snapshot = load(
        thing("v1", "Namespace", "default"),
        thing("shop.dev/v1", "Cart"),
        pod(metadata={"ownerReferences": [owner]}),
        pod("manifest", metadata={"uid": ""}),
        pod("wrong", spec={"priority": "high"}),
        thing("policy/v1beta1", "PodDisruptionBudget", namespace="default"),
        thing("events.k8s.io/v1", "Event", namespace="default", note="hello"),
        thing("coordination.k8s.io/v1", "Lease", "kube-scheduler", "kube-system"),
    )
    found = stored(snapshot)
    assert "ownerReferences" not in found["pods/default/one"]["metadata"]
    assert found["events/default/one"]["message"] == "hello"
    assert len(found) == 5
    assert "poddisruptionbudgets/default/one" in found
    assert [note.rpartition(": ")[2] for note in snapshot.notes] == [
        "Cart of shop.dev/v1",
        "Pod default/manifest",
        "Pod default/wrong",
        "kube-system",
        "Pod default/one",
    ]
    assert "unknown and not defined in the dump" in snapshot.notes[0]
    assert found["pods/default/one"]["metadata"]["annotations"] == {ABSENT_OWNER: "Cart/one"}


def test_nothing_stays_that_leads_to_a_real_server(load):
    remote = {"url": "https://hooks.invalid"}
    versions = [{"name": "v1beta1", "served": True, "storage": True}, {"name": "v1", "served": True}]
    conversion = {"strategy": "Webhook", "webhook": {"clientConfig": remote}}
    registration = "admissionregistration.k8s.io/v1"
    snapshot = load(
        thing(registration, "MutatingWebhookConfiguration", webhooks=[{"clientConfig": remote}]),
        thing(registration, "ValidatingWebhookConfiguration", webhooks=[{"clientConfig": remote}]),
        thing("apiregistration.k8s.io/v1", "APIService", spec={"service": {"name": "metrics"}}),
        thing(
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            spec={"versions": versions, "conversion": conversion},
        ),
        thing("v1", "Node", status={"daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}),
    )
    definition, node = stored(snapshot).values()
    assert definition["spec"]["conversion"] == {"strategy": "None"}
    assert [each["storage"] for each in definition["spec"]["versions"]] == [False, True]
    assert "10250" not in json.dumps(node)
    assert len(snapshot.notes) == 2
    assert len(snapshot.contents.gaps.webhooks) == 2


def test_nodes_that_are_not_ready_stay_off_and_missing_ones_are_added(load):
    lost = thing("v1", "Node", "lost", status={"conditions": [{"type": "Ready", "status": "Unknown"}]})
    contents = load(lost, pod(spec={"nodeName": "elsewhere"})).contents
    assert [[each.node_name for each in nodes] for nodes in (contents.nodes, contents.killed)] == [
        ["elsewhere"],
        ["lost"],
    ]


def test_a_secret_that_the_real_cluster_lacks_gets_no_stand_in(load):
    needy = pod(
        spec={"volumes": [{"name": "a", "secret": {"secretName": "login", "items": [{"key": "user"}]}}]}
    )
    assert stored(load(needy))["secrets/default/login"]["data"] == {"user": ""}
    assert "secrets/default/login" not in stored(load(needy, thing("v1", "Secret", namespace="default")))


def test_what_a_running_pod_uses_exists_even_if_the_dump_has_others_of_its_kind(load):
    volumes = [
        {"name": "a", "secret": {"secretName": "login"}},
        {"name": "b", "secret": {"secretName": "one", "items": [{"key": "user"}]}},
        {"name": "c", "persistentVolumeClaim": {"claimName": "data"}},
    ]
    claim = {"spec": {"volumeName": "disk"}, "status": {"phase": "Bound"}}
    found = stored(
        load(
            pod(spec={"nodeName": "a", "volumes": volumes}, status={"phase": "Running"}),
            thing("v1", "Secret", namespace="default"),
            thing("v1", "PersistentVolumeClaim", namespace="default", **claim),
        )
    )
    assert {key for key, each in found.items() if STAND_IN in each["metadata"].get("annotations", ())} == {
        "minions/a",
        "namespaces/default",
        "secrets/default/login",
        "persistentvolumeclaims/default/data",
        f"persistentvolumes/{found['persistentvolumeclaims/default/data']['spec']['volumeName']}",
        "persistentvolumes/disk",
    }
    assert found["secrets/default/one"]["data"] == {"user": ""}


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        ({"kubernetes": "10.96.0.1", "web": "10.100.3.4", "db": "None"}, None),
        ({"kubernetes": "10.100.0.1", "web": "10.100.200.4"}, "10.100.0.0/16"),
        ({"web": "172.20.0.9", "new": "fd00::9"}, "172.20.0.0/24"),
    ],
)
def test_the_range_of_services_has_those_of_the_dump(load, addresses, expected):
    services = [
        thing("v1", "Service", name, "default", spec={"clusterIP": ip}) for name, ip in addresses.items()
    ]
    assert load(*services).settings.get("service_cluster_ip_range") == expected


def test_manifests_and_the_start_of_a_dump_are_refused(load, tmp_path):
    with pytest.raises(SnapshotError, match=r"no objects of a cluster: .*manifests are for kubectl apply"):
        load(pod(metadata={"uid": ""}))
    (tmp_path / "cut").write_text("".join(EXAMPLE.read_text().splitlines(keepends=True)[:20]))
    with pytest.raises(SnapshotError, match="cut is neither a snapshot nor the whole output of kubectl get"):
        Snapshot.load(tmp_path / "cut")


@pytest.mark.long
def test_a_failure_finds_the_nodes_of_a_dump_by_their_zone():
    async def main():
        snapshot = Snapshot.load(EXAMPLE.with_name("what-if") / "cluster.json")
        script = {"failures": [{"zone": "b", "at": "10s"}]}
        async with Cluster(snapshot=snapshot, simulation=script, clock=LoopClock(WRITTEN)) as cluster:
            await asyncio.sleep(120)
            return {
                (node.metadata.labels["topology.kubernetes.io/zone"], is_node_ready(node))
                for node in await cluster.client.list("nodes")
            }

    assert run(main()) == {("a", True), ("b", False), ("c", True)}


def test_what_every_cluster_creates_gets_no_stand_in(load):
    needy = pod(spec={"serviceAccountName": "default", "priorityClassName": "system-node-critical"})
    assert not [
        key for key in stored(load(needy)) if key.startswith(("serviceaccounts/", "priorityclasses/"))
    ]


@pytest.mark.parametrize(("names", "stored_in"), [(["v1", "v2"], ["v2"]), ([], [])])
def test_without_its_webhook_a_crd_is_stored_in_its_newest_version(load, names, stored_in):
    spec = {"versions": [{"name": each} for each in names], "conversion": {"strategy": "Webhook"}}
    crd = thing("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec=spec)
    found = stored(load(crd, thing("v1", "Namespace"))).values()
    versions = [version for each in found for version in each.get("spec", {}).get("versions", ())]
    assert [each["name"] for each in versions if each["storage"]] == stored_in


def test_an_owner_of_a_removed_version_gets_the_stable_one(load):
    owner = {"apiVersion": "extensions/v1beta1", "kind": "ReplicaSet", "name": "one", "uid": "ReplicaSet-one"}
    replica_set = thing("extensions/v1beta1", "ReplicaSet", namespace="default")
    found = stored(load(replica_set, pod(metadata={"ownerReferences": [owner]})))
    assert found["pods/default/one"]["metadata"]["ownerReferences"] == [owner | {"apiVersion": "apps/v1"}]


def test_autoscalers_are_switched_off_and_events_expire(load):
    contents = load(
        thing("autoscaling/v2", "HorizontalPodAutoscaler", namespace="shop"),
        thing("v1", "Event", namespace="shop"),
    ).contents
    assert contents.settings.controllers == ("*", "-horizontalpodautoscaling")
    assert len(contents.leases) == 1


def test_only_the_listed_kinds_that_are_still_complete_count(tmp_path):
    dump = {"apiVersion": "v1", "kind": "List", "items": [pod()], LISTED_KINDS: {"Pod": 1, "Secret": 1}}
    (tmp_path / "dump").write_text(json.dumps(dump))
    assert Snapshot.load(tmp_path / "dump").contents.gaps.listed_kinds == ("Pod",)
