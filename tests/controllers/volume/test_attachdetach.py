"""The controller attachdetach asks CSI drivers for attachments, here with a test in the place of their attacher."""

import pytest
from claims import RWO, RWX, claim, user, volume
from msgspec.structs import replace
from running import start

from kube.api.helpers.nodes import ATTACH_DETACH_ANNOTATION
from kube.api.helpers.volumes import BIND_COMPLETED
from kube.api.types.core_v1 import (
    AWSElasticBlockStoreVolumeSource,
    CSIPersistentVolumeSource,
    Event,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeSpec,
    Pod,
    Volume,
)
from kube.api.types.storage_v1 import (
    CSIDriver,
    CSIDriverSpec,
    VolumeAttachment,
    VolumeAttachmentStatus,
    VolumeError,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.volume import attachdetach
from kube.controllers.volume.attachment import build_volume_attachment, multi_attach_message

SOURCE = CSIPersistentVolumeSource(driver="disk.csi", volume_handle="h")
DISK = PersistentVolumeSpec(access_modes=(RWO,), csi=SOURCE)
UNIQUE = "kubernetes.io/csi/disk.csi^h"


async def a_bound_claim(cluster, *modes):
    made = await cluster.client.create(
        claim("data", modes=modes, annotations={BIND_COMPLETED: "yes"}, volume_name="disk")
    )
    disk = volume("disk", modes=modes, of=("data", made.metadata.uid), host_path=None, csi=SOURCE)
    await cluster.client.create(disk)
    status = replace(made.status, phase="Bound")
    await cluster.client.update_status(replace(made, status=status))


async def a_pod(cluster, name, node):
    made = user(name, "data")
    return await cluster.client.create(replace(made, spec=replace(made.spec, node_name=node)))


async def attachments(cluster, count):
    async def found():
        items = (await cluster.client.list(VolumeAttachment)).items
        return len(items) == count and (items or True)

    return await cluster.until(found, f"{count} attachments")


async def answer(cluster, attachment, **status):
    await cluster.client.update_status(replace(attachment, status=VolumeAttachmentStatus(**status)))


async def attached(cluster, node, *names):
    async def it():
        found = await cluster.client.get(Node, node)
        return [each.name for each in found.status.volumes_attached] == list(names)

    await cluster.until(it, f"{names} on {node}")


async def multi_attach_errors(cluster):
    return [message for _, _, message in await cluster.events() if "Multi-Attach error" in message]


async def test_a_volume_is_attached_when_the_node_of_its_pod_becomes_known(cluster):
    """The pod can arrive first, because each kind has a watch of its own."""
    await a_bound_claim(cluster, RWO)
    await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    await a_pod(cluster, "second", "b")
    await cluster.node("b")
    (made,) = await attachments(cluster, 1)
    assert made.spec.node_name == "b"


async def test_a_volume_moves_from_node_to_node(cluster):
    for name in ("a", "b"):
        await cluster.node(name)
    await a_bound_claim(cluster, RWO)
    first = await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    (made,) = await attachments(cluster, 1)
    assert (made.spec.attacher, made.spec.node_name, made.spec.source.persistent_volume_name) == (
        "disk.csi",
        "a",
        "disk",
    )
    assert made.metadata.name == "csi-a52de92f3e5cc92da676202327473dcac527bd8d993b096c52f6a87cc8f23f80"
    await answer(cluster, made, attached=False, attach_error=VolumeError(message="no such disk"))
    await cluster.said("FailedAttachVolume", 'AttachVolume.Attach failed for volume "disk" : no such disk')
    made = await cluster.client.get(VolumeAttachment, made.metadata.name)
    await answer(cluster, made, attached=True)
    await cluster.said("SuccessfulAttachVolume", 'AttachVolume.Attach succeeded for volume "disk" ')
    await attached(cluster, "a", UNIQUE)

    await a_pod(cluster, "second", "b")
    text = 'Multi-Attach error for volume "disk" Volume is already used by pod(s) first'
    await cluster.said("FailedAttachVolume", text)
    node = await cluster.client.get(Node, "a")
    node = await cluster.client.update_status(
        replace(node, status=replace(node.status, volumes_in_use=(UNIQUE,)))
    )
    await cluster.client.delete(Pod, first.metadata.name, namespace="default", grace_period_seconds=0)
    await cluster.node("c")
    third = await a_pod(cluster, "third", "c")
    text = "Volume is already exclusively attached to one node and can't be attached to another"
    await cluster.said("FailedAttachVolume", f'Multi-Attach error for volume "disk" {text}')
    await attached(cluster, "a", UNIQUE)  # no pod uses it, but it is still mounted
    await cluster.client.delete(Pod, third.metadata.name, namespace="default", grace_period_seconds=0)
    await cluster.client.update_status(replace(node, status=replace(node.status, volumes_in_use=())))
    await attached(cluster, "a")

    async def moved():
        (found,) = await attachments(cluster, 1)
        return found.spec.node_name == "b"

    await cluster.until(moved)


async def test_only_one_of_two_nodes_gets_an_exclusive_volume(cluster):
    await a_bound_claim(cluster, RWO)
    for name in ("a", "b"):
        await cluster.node(name)
        await a_pod(cluster, f"on-{name}", name)
    cluster.run("attachdetach")
    (made,) = await attachments(cluster, 1)
    await cluster.remembers_what_is_there()
    assert not await multi_attach_errors(cluster), "it is not attached yet"
    await answer(cluster, made, attached=True)

    async def warned():
        return await multi_attach_errors(cluster)

    await cluster.until(warned)
    await attachments(cluster, 1)


async def test_no_warning_is_given_while_a_volume_detaches_from_its_last_node(cluster):
    """The attacher has a finalizer on the attachment until it has detached the volume."""
    await a_bound_claim(cluster, RWO)
    for name in ("a", "b"):
        await cluster.node(name)
    first = await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    (made,) = await attachments(cluster, 1)
    metadata = replace(made.metadata, finalizers=("external-attacher/disk-csi",))
    made = await cluster.client.update(replace(made, metadata=metadata))
    await answer(cluster, made, attached=True)
    await attached(cluster, "a", UNIQUE)
    await cluster.client.delete(Pod, first.metadata.name, namespace="default", grace_period_seconds=0)
    await a_pod(cluster, "second", "b")
    await attached(cluster, "a")
    await cluster.remembers_what_is_there()
    assert not await multi_attach_errors(cluster)
    (made,) = await attachments(cluster, 1)
    assert made.metadata.deletion_timestamp is not None
    await cluster.client.update(replace(made, metadata=replace(made.metadata, finalizers=())))

    async def moved():
        return [each.spec.node_name for each in (await cluster.client.list(VolumeAttachment)).items] == ["b"]

    await cluster.until(moved)


async def test_pods_get_an_event_about_an_unresponsive_attacher(cluster, monkeypatch):
    monkeypatch.setattr(attachdetach, "MAX_WAIT_FOR_ATTACHER", 0.02)
    await cluster.node("a")
    await a_bound_claim(cluster, RWO)
    await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    why = "timed out waiting for external-attacher of disk.csi CSI driver to attach volume h"
    await cluster.said("FailedAttachVolume", f'AttachVolume.Attach failed for volume "disk" : {why}')
    (made,) = await attachments(cluster, 1)
    await answer(cluster, made, attached=True)
    await attached(cluster, "a", UNIQUE)


async def on_a_stopped_clock(cluster, moment, client=lambda inner: inner):
    """The controller, whose clock shows what ``moment`` contains."""
    made = []

    def make(environment):
        environment = replace(environment, monotonic=lambda: moment[0], client=client(environment.client))
        made.append(attachdetach.AttachDetachController(environment))
        return made[0]

    await start(cluster, attachdetach=make)
    return made[0]


async def look(cluster, controller, pause):
    """Let the controller look at the volume until it asks for this pause. Its cache can be behind at first."""

    async def is_asked_for():
        try:
            return (await controller.reconcile("disk")).requeue_after == pause
        except ApiError:
            return False

    await cluster.until(is_asked_for)


async def test_a_wait_is_over_at_its_end_although_times_are_rounded(cluster):
    moment = [8.2]
    assert moment[0] + 120 - moment[0] < 120
    await cluster.node("a")
    await a_bound_claim(cluster, RWO)
    await a_pod(cluster, "first", "a")
    controller = await on_a_stopped_clock(cluster, moment)
    await look(cluster, controller, 8.2 + 120 - 8.2)
    moment[0] += 120
    assert (await controller.reconcile("disk")).requeue_after > 100
    why = "timed out waiting for external-attacher of disk.csi CSI driver to attach volume h"
    await cluster.said("FailedAttachVolume", f'AttachVolume.Attach failed for volume "disk" : {why}')


async def test_a_lost_node_does_not_keep_a_volume_longer_because_a_request_fails(cluster):
    class Failing:
        """The controller's client, whose first deletion fails."""

        def __init__(self, inner):
            self.inner = inner
            self.failed = False

        def __getattr__(self, name):
            return getattr(self.inner, name)

        async def delete(self, *arguments, **options):
            if not self.failed:
                self.failed = True
                raise ApiError(500, "InternalError", "no answer")
            await self.inner.delete(*arguments, **options)

    moment = [0.0]
    await cluster.client.create(
        Node(metadata=ObjectMeta(name="a", annotations={ATTACH_DETACH_ANNOTATION: "true"}))
    )
    await a_bound_claim(cluster, RWO)
    await a_pod(cluster, "first", "a")
    controller = await on_a_stopped_clock(cluster, moment, Failing)
    (made,) = await attachments(cluster, 1)
    await answer(cluster, made, attached=True)
    await attached(cluster, "a", UNIQUE)
    patch = {"status": {"volumesInUse": [UNIQUE]}}
    await cluster.client.patch(Node, "a", patch, subresource="status")
    await cluster.client.delete(Pod, "first", namespace="default", grace_period_seconds=0)
    await look(cluster, controller, 360)
    moment[0] = 360.0
    await look(cluster, controller, None)
    await attachments(cluster, 0)


async def test_a_volume_that_was_mounted_on_a_deleted_node_is_kept_there_for_a_while(cluster):
    moment = [0.0]
    await cluster.node("a")
    await a_bound_claim(cluster, RWO)
    await a_pod(cluster, "first", "a")
    controller = await on_a_stopped_clock(cluster, moment)
    (made,) = await attachments(cluster, 1)
    await answer(cluster, made, attached=True)
    await attached(cluster, "a", UNIQUE)
    patch = {"status": {"volumesInUse": [UNIQUE]}}
    await cluster.client.patch(Node, "a", patch, subresource="status")
    await cluster.client.delete(Node, "a")
    await cluster.client.delete(Pod, "first", namespace="default", grace_period_seconds=0)
    await look(cluster, controller, 360)
    moment[0] = 360.0
    await look(cluster, controller, None)
    await attachments(cluster, 0)


async def test_a_deleted_node_keeps_the_volumes_of_its_pods(cluster):
    for name in ("a", "b"):
        await cluster.node(name)
    await a_bound_claim(cluster, RWX)
    await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    await attachments(cluster, 1)
    await cluster.client.delete(Node, "a")
    await a_pod(cluster, "second", "b")
    await attachments(cluster, 2)
    await cluster.remembers_what_is_there()
    await attachments(cluster, 2)
    await cluster.client.delete(Pod, "first", namespace="default", grace_period_seconds=0)
    await attachments(cluster, 1)


async def test_a_node_whose_kubelet_attaches_volumes_itself_is_left_alone(cluster):
    await cluster.client.create(Node(metadata=ObjectMeta(name="a")))
    await cluster.node("b")
    await a_bound_claim(cluster, RWX)
    for name in ("a", "b"):
        await a_pod(cluster, f"on-{name}", name)
    cluster.run("attachdetach")
    (made,) = await attachments(cluster, 1)
    assert made.spec.node_name == "b"
    await cluster.remembers_what_is_there()
    await attachments(cluster, 1)


async def test_several_nodes_share_a_volume_that_allows_it(cluster):
    await a_bound_claim(cluster, RWX)
    for name in ("a", "b"):
        await cluster.node(name)
        await a_pod(cluster, f"on-{name}", name)
    cluster.run("attachdetach")
    (made, _) = await attachments(cluster, 2)
    assert {each.spec.node_name for each in await attachments(cluster, 2)} == {"a", "b"}
    spec = replace(made.spec, node_name="c")
    await cluster.client.create(VolumeAttachment(metadata=ObjectMeta(name="of-a-user"), spec=spec))
    await cluster.client.delete(PersistentVolume, "disk")
    assert (await attachments(cluster, 1))[0].metadata.name == "of-a-user"


async def test_a_driver_that_attaches_nothing_is_not_asked(cluster):
    await cluster.client.create(
        CSIDriver(metadata=ObjectMeta(name="disk.csi"), spec=CSIDriverSpec(attach_required=False))
    )
    await a_bound_claim(cluster, RWO)
    await cluster.node("a")
    await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    other = claim("other", annotations={BIND_COMPLETED: "yes"}, volume_name="more")
    made = await cluster.client.create(other)
    source = replace(SOURCE, driver="other.csi")
    await cluster.client.create(volume("more", of=("other", made.metadata.uid), host_path=None, csi=source))
    await cluster.client.update_status(replace(made, status=replace(made.status, phase="Bound")))
    pod = user("second", "other")
    await cluster.client.create(replace(pod, spec=replace(pod.spec, node_name="a")))
    assert (await attachments(cluster, 1))[0].spec.attacher == "other.csi"


async def test_a_pvc_expansion_waits_for_its_driver(cluster):
    await a_bound_claim(cluster, RWO)
    made = await cluster.client.get(PersistentVolumeClaim, "data", namespace="default")
    await cluster.client.update_status(
        replace(made, status=replace(made.status, capacity={"storage": "1Mi"}))
    )
    cluster.run("persistentvolume-expander")
    await cluster.said("ExternalExpanding", "waiting for an external controller to expand this PVC")


async def test_only_a_claim_that_its_volume_names_is_expanded(cluster):
    for name, uid in (("strange", "another-uid"), ("own", "")):
        made = claim(name, annotations={BIND_COMPLETED: "yes"}, volume_name=name)
        made = await cluster.client.create(made)
        await cluster.client.create(volume(name, of=(name, uid or made.metadata.uid)))
        status = replace(made.status, phase="Bound", capacity={"storage": "1Mi"})
        await cluster.client.update_status(replace(made, status=status))
    cluster.run("persistentvolume-expander")
    await cluster.said("ExternalExpanding", "waiting for an external controller to expand this PVC")
    await cluster.remembers_what_is_there()
    (event,) = (await cluster.client.list(Event)).items
    assert event.involved_object.name == "own"


EBS = AWSElasticBlockStoreVolumeSource(volume_id="vol-1", fs_type="ext4")


async def test_a_driver_attaches_volumes_of_the_old_plugin_that_it_serves_now(cluster):
    await cluster.node("a")
    made = await cluster.client.create(
        claim("data", modes=(RWO,), annotations={BIND_COMPLETED: "yes"}, volume_name="disk")
    )
    disk = volume("disk", modes=(RWO,), of=("data", made.metadata.uid), host_path=None)
    disk = replace(disk, spec=replace(disk.spec, aws_elastic_block_store=EBS))
    await cluster.client.create(disk)
    await cluster.client.update_status(replace(made, status=replace(made.status, phase="Bound")))
    await a_pod(cluster, "first", "a")
    cluster.run("attachdetach")
    (made,) = await attachments(cluster, 1)
    assert (made.spec.attacher, made.spec.source.persistent_volume_name) == ("ebs.csi.aws.com", "disk")
    await answer(cluster, made, attached=True)
    await attached(cluster, "a", "kubernetes.io/csi/ebs.csi.aws.com^vol-1")


@pytest.mark.no_decoys
async def test_disks_that_pods_name_themselves_are_attached_and_detached(cluster):
    for name in ("a", "b"):
        await cluster.node(name)
    cluster.run("attachdetach")
    pods = []
    for name in ("a", "b"):
        made = user(name, "data")
        spec = replace(made.spec, volumes=(Volume(name="data", aws_elastic_block_store=EBS),), node_name=name)
        pods.append(await cluster.client.create(replace(made, spec=spec)))
        (made,) = await attachments(cluster, 1)
        inline = made.spec.source.inline_volume_spec
        assert (made.spec.node_name, inline.csi.volume_handle, inline.csi.fs_type) == ("a", "vol-1", "ext4")
        await answer(cluster, made, attached=True)
        await attached(cluster, "a", "kubernetes.io/csi/ebs.csi.aws.com^vol-1")
    text = 'Multi-Attach error for volume "ebs.csi.aws.com-vol-1" Volume is already used by pod(s) a'
    await cluster.said("FailedAttachVolume", text)
    await cluster.client.delete(Pod, "a", namespace="default", grace_period_seconds=0)

    async def moved():
        return [each.spec.node_name for each in (await cluster.client.list(VolumeAttachment)).items] == ["b"]

    await cluster.until(moved)
    await cluster.client.delete(Pod, "b", namespace="default", grace_period_seconds=0)
    await attachments(cluster, 0)
    await cluster.remembers_what_is_there()


async def test_a_disk_is_detached_if_its_last_pod_went_while_no_controller_ran(cluster):
    await cluster.client.create(build_volume_attachment(PersistentVolume(spec=DISK), SOURCE, "a"))
    cluster.run("attachdetach")
    await attachments(cluster, 0)


def test_a_warning_does_not_name_pods_of_other_namespaces():
    disk = volume("disk", modes=(RWO,))
    strangers = [Pod(metadata=ObjectMeta(name=name, namespace="other")) for name in ("x", "y")]
    used = 'Multi-Attach error for volume "disk" Volume is already used by'
    assert multi_attach_message(disk, strangers, "default") == f"{used} 2 pod(s) in different namespaces"
    found = multi_attach_message(disk, [user("a", "data"), *strangers], "default")
    assert found == f"{used} pod(s) a and 2 pod(s) in different namespaces"
