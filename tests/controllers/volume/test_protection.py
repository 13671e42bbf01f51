"""PVCs, volumes and attribute classes keep their finalizer for as long as they are in use."""

import pytest
from claims import claim, user, volume
from services import terminating
from stepping import Stepper

from kube.api.types.core_v1 import ModifyVolumeStatus
from kube.api.types.storage_v1 import VolumeAttributesClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.volume.protection import CLAIM_FINALIZER, CLASS_FINALIZER, VOLUME_FINALIZER
from tests.variants import vary

CLAIM = vary(claim(phase="Bound"), metadata={"finalizers": (CLAIM_FINALIZER,)})
VOLUME = vary(volume(phase="Bound"), metadata={"finalizers": (VOLUME_FINALIZER,)})
CLASS = VolumeAttributesClass(metadata=ObjectMeta(name="fast", finalizers=(CLASS_FINALIZER,)))
POD = vary(user("web", "data"), spec={"node_name": "node"})
UPDATE = "update persistentvolumeclaims/data"


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([claim(), POD], UPDATE),
        ([vary(CLAIM, status={"phase": "Pending"})], ""),
        ([terminating(claim(phase="Bound"))], ""),
        ([terminating(CLAIM), POD], ""),
        ([terminating(CLAIM)], f"list pods, {UPDATE}"),
    ],
)
async def test_a_pvc_is_protected_until_it_is_deleted_and_unused(cached, actions):
    assert await Stepper("pvc-protection", *cached).reconcile("default/data") == actions


async def test_one_list_of_pods_releases_all_unused_pvcs_but_no_used_one():
    claims = [vary(terminating(CLAIM), metadata={"name": name, "uid": name}) for name in ("a", "b", "data")]
    stepper = Stepper("pvc-protection", *claims)
    for name, actions in (
        ("a", "list pods, update persistentvolumeclaims/a"),
        ("b", "update persistentvolumeclaims/b"),
        ("data", "list pods, requeue 5"),
    ):
        stepper.responses["list pods"] = [POD]
        assert await stepper.reconcile(f"default/{name}") == actions


async def test_the_unused_condition_is_written_only_when_it_changes():
    stepper = Stepper("pvc-protection", CLAIM)
    for change, status in ((stepper.put, "False"), (stepper.remove, "True")):
        assert change(POD) == ["default/data"]
        assert await stepper.reconcile("default/data") == f"{UPDATE}/status"
        assert stepper.written.status.conditions[0].status == status
        stepper.put(stepper.written)
        assert await stepper.reconcile("default/data") == ""


@pytest.mark.parametrize(
    ("cached", "finalizers"),
    [
        (volume(phase="Bound"), (VOLUME_FINALIZER,)),
        (VOLUME, None),
        (terminating(VOLUME), None),
        (vary(terminating(VOLUME), status={"phase": "Released"}), ()),
    ],
)
async def test_a_volume_is_protected_until_it_is_deleted_and_released(cached, finalizers):
    stepper = Stepper("pv-protection", cached)
    await stepper.reconcile("disk")
    assert (stepper.written and stepper.written.metadata.finalizers) == finalizers
    assert stepper.remove(cached) == []


@pytest.mark.parametrize(
    "using",
    [
        volume(volume_attributes_class_name="fast"),
        vary(CLAIM, status={"current_volume_attributes_class_name": "fast"}),
        vary(
            CLAIM,
            status={"modify_volume_status": ModifyVolumeStatus(target_volume_attributes_class_name="fast")},
        ),
    ],
)
async def test_an_attributes_class_is_protected_until_it_is_deleted_and_unused(using):
    stepper = Stepper("volumeattributesclass-protection", vary(CLASS, metadata={"finalizers": ()}), using)
    assert await stepper.reconcile("fast") == "update volumeattributesclasses/fast"
    for protected in (CLASS, terminating(CLASS)):
        stepper.put(protected)
        assert await stepper.reconcile("fast") == ""
    assert stepper.remove(using) == ["fast"]
    await stepper.reconcile("fast")
    assert stepper.written.metadata.finalizers == ()
