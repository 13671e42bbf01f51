"""Volumes in a whole cluster: pods with claims run, and released volumes go."""

import pytest
from claims import RWX, claim, storage_class, user, volume
from msgspec.structs import replace
from running import said

from kube import Cluster
from kube.api.helpers.volumes import NO_PROVISIONER, PROVISIONED_BY, SELECTED_NODE
from kube.api.types.core_v1 import (
    EphemeralVolumeSource,
    Event,
    LimitRange,
    LimitRangeItem,
    LimitRangeSpec,
    Node,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    NodeStatus,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimTemplate,
    Pod,
    Toleration,
    Volume,
    VolumeNodeAffinity,
)
from kube.api.types.storage_v1 import StorageClass, VolumeAttributesClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity


def running(pod):
    return pod.status.phase == "Running"


def bound(found):
    return found.status.phase == "Bound"


async def test_volumes_are_created_and_deleted_with_their_pvcs():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await client.create(claim("one"))
        await client.create(claim("many", modes=(RWX,)))
        pod = await client.create(user("web", "one", "many"))
        pod = await client.wait_for(Pod, "web", running, namespace="default")
        held = {}
        for name in ("one", "many"):
            made = await client.get(PersistentVolumeClaim, name, namespace="default")
            assert made.spec.storage_class_name == "standard"
            assert made.status.capacity == {"storage": "1Gi"}
            held[name] = await client.get(PersistentVolume, made.spec.volume_name)
        (term,) = held["one"].spec.node_affinity.required.node_selector_terms
        assert term.match_expressions[0].values == (pod.spec.node_name,)
        assert held["many"].spec.node_affinity is None
        labels = 'namespace="default",storage_class="standard",volume_attributes_class=""'
        assert f"pv_collector_bound_pvc_count{{{labels}}} 2.0" in cluster.system.metrics.render().decode()

        # A second pod with the same claim goes to the same node.
        await client.create(user("again", "one"))
        again = await client.wait_for(Pod, "again", running, namespace="default")
        assert again.spec.node_name == pod.spec.node_name

        # A claim grows, and stays as long as a pod uses it.
        patch = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}
        await client.patch(PersistentVolumeClaim, "one", patch, namespace="default")
        await client.wait_for(
            PersistentVolumeClaim,
            "one",
            lambda found: found.status.capacity["storage"] == "2Gi",
            namespace="default",
        )
        await client.delete(PersistentVolumeClaim, "one", namespace="default")
        for name in ("web", "again"):
            leaving = await client.get(PersistentVolumeClaim, "one", namespace="default")
            assert leaving.metadata.finalizers == ("kubernetes.io/pvc-protection",)
            await client.delete(Pod, name, namespace="default")
            await client.wait_for_deletion(Pod, name, namespace="default")
        await client.wait_for_deletion(PersistentVolumeClaim, "one", namespace="default")
        await client.wait_for_deletion(PersistentVolume, held["one"].metadata.name)


async def test_an_attributes_class_stays_while_a_claim_names_it():
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create(
            VolumeAttributesClass(metadata=ObjectMeta(name="fast"), driver_name="d", parameters={"a": "b"})
        )
        await client.create(claim("data", volume_attributes_class_name="fast"))
        await client.delete(VolumeAttributesClass, "fast")
        leaving = await client.get(VolumeAttributesClass, "fast")
        assert leaving.metadata.finalizers == ("kubernetes.io/vac-protection",)
        await client.delete(PersistentVolumeClaim, "data", namespace="default")
        await client.wait_for_deletion(VolumeAttributesClass, "fast")


async def test_a_retained_volume_waits_for_manual_reclamation():
    async with Cluster() as cluster:
        client = cluster.client
        await client.create(volume(persistent_volume_reclaim_policy="Retain"))
        await client.create(claim(storage_class_name=""))
        await client.wait_for(PersistentVolumeClaim, "data", bound, namespace="default")
        await client.delete(PersistentVolumeClaim, "data", namespace="default")
        await client.wait_for(PersistentVolume, "disk", lambda found: found.status.phase == "Released")
        await client.patch(PersistentVolume, "disk", {"spec": {"claimRef": None}})
        await client.wait_for(PersistentVolume, "disk", lambda found: found.status.phase == "Available")


async def test_a_volume_whose_claim_has_no_name_is_no_error_of_the_controller(caplog):
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create(volume("unnamed", claim_ref=ObjectReference(uid="1")))
        await client.create(volume("free"))
        await client.wait_for(PersistentVolume, "free", lambda found: found.status.phase == "Available")
        assert (await client.get(PersistentVolume, "unnamed")).status.phase == "Pending"
        await cluster.advance(60)
    lines = [record for record in caplog.records if "reconcile failed" in record.getMessage()]
    assert lines
    assert not any(line.exc_info for line in lines)


async def test_a_pod_waits_for_a_provisioner_that_does_not_run():
    """It stays pending and holds up no other pod. When its volume comes, it goes there."""
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await client.create(storage_class("remote", "example.com/remote"))
        waiting = await client.create(claim(storage_class_name="remote"))
        await client.create(user("web", "data"))
        asked = await client.wait_for(
            PersistentVolumeClaim,
            "data",
            lambda found: "volume.kubernetes.io/storage-provisioner" in found.metadata.annotations,
            namespace="default",
        )
        await client.create(user("other"))
        await client.wait_for(Pod, "other", running, namespace="default")
        pod = await client.get(Pod, "web", namespace="default")
        assert (pod.status.phase, pod.spec.node_name) == ("Pending", "")
        of = (waiting.metadata.name, waiting.metadata.uid)
        await client.create(
            volume(of=of, storage_class_name="remote", persistent_volume_reclaim_policy="Retain")
        )
        pod = await client.wait_for(Pod, "web", running, namespace="default")
        assert pod.spec.node_name == asked.metadata.annotations["volume.kubernetes.io/selected-node"]


async def test_a_node_without_a_label_for_its_host_name_can_use_its_volumes():
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create(
            Node(metadata=ObjectMeta(name="bare"), status=NodeStatus(allocatable={"pods": "2"}))
        )
        await client.create(claim("data"))
        for name in ("first", "second"):
            pod = user(name, "data")
            await client.create(
                replace(pod, spec=replace(pod.spec, tolerations=(Toleration(operator="Exists"),)))
            )
            await client.wait_for(Pod, name, lambda found: found.spec.node_name == "bare")


def is_asked_for(claim):
    return SELECTED_NODE in claim.metadata.annotations


def has_failed(pod):
    return any(each.reason == "SchedulerError" for each in pod.status.conditions)


def on_node(name):
    only = NodeSelectorRequirement(key="kubernetes.io/hostname", operator="In", values=(name,))
    terms = (NodeSelectorTerm(match_expressions=(only,)),)
    return VolumeNodeAffinity(required=NodeSelector(node_selector_terms=terms))


async def test_a_pod_follows_a_volume_that_the_provisioner_has_made_on_another_node():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await client.create(storage_class("other", provisioner="example.com/none"))
        await client.create(claim("data", storage_class_name="other"))
        await client.create(user("web", "data"))
        asked = await client.wait_for(PersistentVolumeClaim, "data", is_asked_for)
        (other,) = cluster.nodes.keys() - {asked.metadata.annotations[SELECTED_NODE]}
        of = ("data", asked.metadata.uid)
        await client.create(volume(of=of, storage_class_name="other", node_affinity=on_node(other)))
        pod = await client.wait_for(Pod, "web", running)
        assert pod.spec.node_name == other


@pytest.mark.parametrize(
    ("is_deleted", "words"), [(False, 'ClaimRef got reset for pv "disk"'), (True, 'PersistentVolume "disk"')]
)
async def test_a_pod_stops_waiting_for_a_volume_that_is_taken_from_its_claim(is_deleted, words):
    async with Cluster(nodes=1, controllers=("*", "-persistentvolume-binder", "-pv-protection")) as cluster:
        client = cluster.client
        await client.create(storage_class("local", provisioner=NO_PROVISIONER))
        free = await client.create(volume("disk", storage_class_name="local"))
        await client.update_status(replace(free, status=replace(free.status, phase="Available")))
        await client.create(claim("data", storage_class_name="local"))
        await client.create(user("web", "data"))
        await client.wait_for(PersistentVolume, "disk", lambda found: found.spec.claim_ref is not None)
        if is_deleted:
            await client.patch(PersistentVolume, "disk", {"metadata": {"finalizers": None}})
            await client.delete(PersistentVolume, "disk")
        else:
            await client.patch(PersistentVolume, "disk", {"spec": {"claimRef": None}})
        pod = await client.wait_for(Pod, "web", has_failed)
        assert pod.status.conditions[0].message.endswith(words)


async def test_a_pod_backs_off_when_a_provisioner_can_make_no_volume_on_its_node():
    async with Cluster(nodes=1) as cluster:
        client = cluster.client
        await client.create(storage_class("other", provisioner="example.com/none"))
        await client.create(claim("data", storage_class_name="other"))
        await client.create(user("web", "data"))
        await client.wait_for(PersistentVolumeClaim, "data", is_asked_for, namespace="default")
        gives_back = {"metadata": {"annotations": {SELECTED_NODE: None}}}
        await client.patch(PersistentVolumeClaim, "data", gives_back, namespace="default")
        pod = await client.wait_for(Pod, "web", has_failed, namespace="default")
        assert pod.status.conditions[0].message.endswith('provisioning failed for PVC "data"')


async def test_a_pod_has_volumes_of_its_own():
    async with Cluster() as cluster:
        client = cluster.client
        await client.create(storage_class("at-once", waits=False))
        template = PersistentVolumeClaimTemplate(
            metadata=ObjectMeta(labels={"app": "web"}), spec=claim(storage_class_name="at-once").spec
        )
        source = Volume(name="scratch", ephemeral=EphemeralVolumeSource(volume_claim_template=template))
        pod = user("web")
        await client.create(replace(pod, spec=replace(pod.spec, volumes=(source,))))
        await client.wait_for(Pod, "web", running, namespace="default")
        made = await client.get(PersistentVolumeClaim, "web-scratch", namespace="default")
        assert made.metadata.labels == {"app": "web"}
        await client.delete(Pod, "web", namespace="default")
        await client.wait_for_deletion(PersistentVolumeClaim, "web-scratch", namespace="default")


async def test_a_cluster_with_classes_gets_no_other(cluster):
    await cluster.client.create(storage_class("own"))
    cluster.run("local-path-provisioner")
    await cluster.client.create(
        volume(phase="", annotations={"pv.kubernetes.io/provisioned-by": "rancher.io/local-path"})
    )
    await cluster.remembers_what_is_there()
    assert [each.metadata.name for each in (await cluster.client.list(StorageClass)).items] == ["own"]
    assert not (await cluster.client.list(Event)).items


async def test_a_released_volume_is_not_recycled_and_waits_for_the_driver_that_deletes_it(cluster):
    of = ("data", "uid-of-a-claim-that-is-gone")
    await cluster.client.create(volume("used", of=of, persistent_volume_reclaim_policy="Recycle"))
    old = {PROVISIONED_BY: "kubernetes.io/aws-ebs"}
    await cluster.client.create(
        volume("moved", of=of, annotations=old, persistent_volume_reclaim_policy="Delete")
    )
    cluster.run("persistentvolume-binder")
    await cluster.said(
        "VolumeFailedRecycle",
        "No recycler plugin found for the volume! Use the reclaim policy Delete or Retain.",
    )
    await cluster.remembers_what_is_there()
    for name, phase in (("used", "Failed"), ("moved", "Released")):
        assert (await cluster.client.get(PersistentVolume, name)).status.phase == phase


async def test_a_pod_reports_why_its_ephemeral_pvc_is_not_created():
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        limit = LimitRangeItem(type="PersistentVolumeClaim", max={"storage": Quantity("1Mi")})
        metadata = ObjectMeta(name="small", namespace="default")
        await client.create(LimitRange(metadata=metadata, spec=LimitRangeSpec(limits=(limit,))))
        template = PersistentVolumeClaimTemplate(spec=claim().spec)
        source = Volume(name="scratch", ephemeral=EphemeralVolumeSource(volume_claim_template=template))
        pod = user("web")
        await client.create(replace(pod, spec=replace(pod.spec, volumes=(source,))))
        text = 'ephemeral volume scratch: create PVC web-scratch: persistentvolumeclaims "web-scratch" is forbidden'
        await said(client, "FailedBinding", text)
