"""A volume is reclaimed by its policy, and only if its PVC is certainly gone."""

import pytest
from claims import claim, storage_class, user, volume
from services import terminating
from stepping import Stepper

from kube.api.helpers.volumes import PROVISIONED_BY
from kube.api.types.core_v1 import NFSVolumeSource
from kube.controllers.volume.migration import MIGRATED_TO
from tests.variants import vary

NAME = "persistentvolume-binder"
GET, STATUS = "get persistentvolumeclaims/data", "update persistentvolumes/disk/status"
CLAIM = claim(volume_name="disk")


def disk(policy="Delete", phase="Released", of=("data", "uid-data"), **more):
    return volume(phase=phase, of=of, persistent_volume_reclaim_policy=policy, **more)


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([disk(phase="Bound"), CLAIM], ""),
        ([disk(phase="Bound")], f"{GET}, {STATUS}, delete persistentvolumes/disk"),
        ([disk(phase="Bound", of=("", "uid-data"))], "retry"),
        ([disk(phase="Available", of=("data", ""))], ""),
        ([disk(phase="Available"), claim()], "enqueue default/data"),
        ([disk(phase="Available", volume_mode="Block"), claim()], "VolumeMismatch, VolumeMismatch"),
        ([disk("Retain")], ""),
        ([terminating(disk())], ""),
        ([disk(annotations={PROVISIONED_BY: "example.com/other"})], ""),
        ([disk(annotations={PROVISIONED_BY: "kubernetes.io/aws-ebs", MIGRATED_TO: "ebs.csi.aws.com"})], ""),
        ([disk(host_path=None)], f"{STATUS}, VolumeFailedDelete"),
        ([disk(phase="Failed", host_path=None)], ""),
        ([disk("Recycle", host_path=None)], f"{STATUS}, VolumeFailedRecycle"),
        ([disk("Recycle", host_path=None, nfs=NFSVolumeSource())], f"{STATUS}, VolumeFailedRecycle"),
        ([disk("Recycle")], f"{STATUS}, VolumeFailedRecycle"),
    ],
)
async def test_the_pvc_and_the_policy_decide_the_fate_of_a_volume(cached, actions):
    assert await Stepper(NAME, *cached).reconcile("disk") == actions


async def test_a_pvc_that_is_not_cached_yet_keeps_its_volume():
    assert await Stepper(NAME, disk(phase="Bound"), responses={GET: CLAIM}).reconcile("disk") == GET


def test_only_a_free_volume_enqueues_the_waiting_pvcs():
    stepper = Stepper(NAME)
    assert stepper.put(claim("waiting")) == ["default/waiting"]
    assert stepper.put(disk()) == ["disk", "default/data"]
    assert stepper.put(volume()) == ["disk", "default/waiting"]


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([], "ProvisioningFailed"),
        ([storage_class(), user("web", "data")], "WaitForPodScheduled"),
        ([storage_class(), vary(user("web", "data"), spec={"node_name": "node"})], "WaitForFirstConsumer"),
        (
            [volume(storage_class_name="standard", phase="Bound", of=("data", "uid-data"))],
            "update persistentvolumeclaims/data, update persistentvolumeclaims/data/status",
        ),
    ],
)
async def test_a_pending_pvc_is_written_only_when_it_is_bound(cached, actions):
    assert (
        await Stepper(NAME, claim(storage_class_name="standard"), *cached).reconcile("default/data")
        == actions
    )
