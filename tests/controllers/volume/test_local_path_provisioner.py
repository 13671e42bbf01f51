"""The provisioner creates, expands and deletes only its own volumes."""

import pytest
from claims import claim, storage_class, volume
from services import terminating
from stepping import Stepper, in_shop

from kube.api.helpers.volumes import PROVISIONED_BY, SELECTED_NODE, STORAGE_PROVISIONER
from kube.api.types.core_v1 import Node
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.volume.local_path_provisioner import PROVISIONER, build_volume
from tests.variants import vary

NAME = "local-path-provisioner"
CLASS = storage_class(waits=False)
CLAIM = claim(annotations={STORAGE_PROVISIONER: PROVISIONER}, storage_class_name="standard")
FOREIGN = vary(CLAIM, metadata={"annotations": {STORAGE_PROVISIONER: "example.com/other"}})
SCHEDULED = vary(CLAIM, metadata={"annotations": {STORAGE_PROVISIONER: PROVISIONER, SELECTED_NODE: "node"}})
GROWN = vary(CLAIM, status={"phase": "Bound", "capacity": {"storage": "1Mi"}})
NODE = Node(metadata=ObjectMeta(name="node"))
RELEASED = volume(
    phase="Released", annotations={PROVISIONED_BY: PROVISIONER}, persistent_volume_reclaim_policy="Delete"
)
CREATED = "Provisioning, create persistentvolumes, ProvisioningSucceeded"
RESIZED = "update persistentvolumeclaims/data/status, VolumeResizeSuccessful"


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([CLASS, CLAIM], CREATED),
        ([CLASS, SCHEDULED, NODE], CREATED),
        ([CLASS, SCHEDULED], "Provisioning, ProvisioningFailed, patch persistentvolumeclaims/data"),
        ([CLASS, FOREIGN], ""),
        ([CLASS, terminating(CLAIM)], ""),
        ([CLASS, vary(CLAIM, spec={"volume_name": "disk"})], ""),
        ([CLASS, CLAIM, volume("pvc-uid-data")], ""),
        ([GROWN], ""),
        ([GROWN, volume("pvc-uid-data")], RESIZED),
        ([GROWN, volume("pvc-uid-data", "1Mi")], f"update persistentvolumes/pvc-uid-data, {RESIZED}"),
        ([vary(GROWN, status={"capacity": {"storage": "1Gi"}}), volume("pvc-uid-data")], ""),
    ],
)
async def test_a_pvc_gets_the_storage_that_it_still_lacks(cached, actions):
    assert await Stepper(NAME, *cached).reconcile("default/data") == actions


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        (RELEASED, "delete persistentvolumes/disk"),
        (vary(RELEASED, metadata={"annotations": {}}), ""),
        (vary(RELEASED, spec={"persistent_volume_reclaim_policy": "Retain"}), ""),
        (vary(RELEASED, status={"phase": "Bound"}), ""),
        (terminating(RELEASED), ""),
    ],
)
async def test_only_its_own_released_volume_with_the_policy_delete_is_deleted(cached, actions):
    stepper = Stepper(NAME)
    assert bool(stepper.put(cached)) is bool(actions)
    assert await stepper.reconcile("disk") == actions


def test_deletions_and_foreign_pvcs_are_ignored():
    stepper = Stepper(NAME, CLAIM, RELEASED)
    assert stepper.remove(CLAIM) == stepper.remove(RELEASED) == stepper.put(FOREIGN) == []


async def test_the_default_class_is_installed_only_if_there_is_no_class():
    assert await Stepper(NAME).reconcile("") == "create storageclasses"
    assert await Stepper(NAME, storage_class("mine")).reconcile("") == ""


def test_a_volume_is_pinned_to_its_node_unless_it_is_shared():
    (term,) = build_volume(CLAIM, CLASS, NODE).spec.node_affinity.required.node_selector_terms
    assert [(each.key, each.values) for each in term.match_fields] == [("metadata.name", ("node",))]
    assert build_volume(claim(modes=("ReadWriteMany",)), CLASS, NODE).spec.node_affinity is None


def test_a_volume_has_the_settings_of_its_pvc_and_its_class():
    [wanted] = in_shop(vary(CLAIM, spec={"volume_mode": "Block"}))
    labelled = vary(NODE, metadata={"labels": {"kubernetes.io/hostname": "host"}})
    made = build_volume(
        wanted, vary(CLASS, provisioner=PROVISIONER, mount_options=("ro",), reclaim_policy="Retain"), labelled
    )
    spec = made.spec
    assert made.metadata.annotations == {PROVISIONED_BY: PROVISIONER}
    assert (spec.access_modes, spec.volume_mode, spec.storage_class_name) == (
        wanted.spec.access_modes,
        "Block",
        "standard",
    )
    assert (spec.mount_options, spec.persistent_volume_reclaim_policy) == (("ro",), "Retain")
    assert (spec.claim_ref.namespace, spec.claim_ref.uid, spec.capacity) == (
        "shop",
        "uid-data",
        {"storage": "1Gi"},
    )
    assert spec.host_path.path.endswith("/pvc-uid-data_shop_data")
    assert spec.host_path.type == "DirectoryOrCreate"
    for node, selector in ((labelled, "match_expressions"), (NODE, "match_fields")):
        [term] = build_volume(wanted, CLASS, node).spec.node_affinity.required.node_selector_terms
        assert [each.operator for each in getattr(term, selector)] == ["In"]
    [requirement] = spec.node_affinity.required.node_selector_terms[0].match_expressions
    assert (requirement.key, requirement.values) == ("kubernetes.io/hostname", ("host",))


async def test_a_missing_node_is_cleared_from_the_pvc_in_its_namespace():
    stepper = Stepper(NAME, CLASS, SCHEDULED, *in_shop(SCHEDULED))
    await stepper.reconcile("shop/data")
    assert stepper.namespaces == {"shop"}


async def test_an_expansion_gives_the_new_size_to_the_volume_and_the_pvc():
    stepper = Stepper(NAME, GROWN, volume("pvc-uid-data", "1Mi"))
    await stepper.reconcile("default/data")
    disk, grown = (each.body for each in stepper.requests)
    assert (
        disk.spec.capacity == grown.status.capacity == grown.status.allocated_resources == {"storage": "1Gi"}
    )
