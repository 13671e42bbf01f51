"""What objects use of a quota, and which quotas apply to them."""

from typing import Any

import msgspec
import pytest

from kube.api.helpers.resource_names import DEVICE_CLASS_PREFIX
from kube.api.quota.scopes import matches_scopes
from kube.api.quota.usage import (
    amounts_to_quantities,
    compute_object_quota_usage,
    spec_quantities_by_quota_name,
)
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import (
    PersistentVolumeClaim,
    ResourceQuota,
    ResourceQuotaSpec,
    ScopedResourceSelectorRequirement,
    ScopeSelector,
)
from kube.apimachinery.quantity import Quantity, add
from kube.apimachinery.serializer import decode

CLAIM = {"spec": {"resources": {"requests": {"storage": "1500m"}}, "storageClassName": "gold"}}
DEVICES = {
    "spec": {
        "devices": {
            "requests": [
                {
                    "name": "a",
                    "exactly": {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 2},
                },
                {"name": "b", "exactly": {"deviceClassName": "gpu", "allocationMode": "All"}},
                {
                    "name": "c",
                    "firstAvailable": [
                        {"name": "x", "deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1},
                        {"name": "y", "deviceClassName": "nic", "allocationMode": "ExactCount", "count": 3},
                    ],
                },
            ]
        }
    }
}

WITH_DEVICE = {
    "spec": {
        "containers": [{"name": "c", "resources": {"requests": {f"{DEVICE_CLASS_PREFIX}gpu": "2"}}}],
    }
}
SHRINKING = {
    "spec": {"containers": [{"name": "c", "resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "1"}}}]},
    "status": {
        "containerStatuses": [{"name": "c", "resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "3"}}}]
    },
}


@pytest.mark.parametrize(
    ("group", "plural", "tree", "expected"),
    [
        ("", "persistentvolumeclaims", CLAIM, {"requests.storage": "2"}),
        (
            "",
            "persistentvolumeclaims",
            CLAIM | {"status": {"allocatedResources": {"storage": "5"}}},
            {"gold.storageclass.storage.k8s.io/requests.storage": "5"},
        ),
        (
            "resource.k8s.io",
            "resourceclaims",
            DEVICES,
            {"gpu.deviceclass.resource.k8s.io/devices": "35", "nic.deviceclass.resource.k8s.io/devices": "3"},
        ),
        ("", "pods", SHRINKING, {"requests.cpu": "2", "limits.cpu": "3"}),
        ("", "pods", WITH_DEVICE, {f"requests.{DEVICE_CLASS_PREFIX}gpu": "2"}),
    ],
    ids=["whole bytes", "the allocated size", "devices by class", "a pod that shrinks", "devices of a pod"],
)
def test_the_quota_usage_of_an_object_is_computed(
    group: str, plural: str, tree: Any, expected: dict[str, str]
) -> None:
    row = build_builtin_resource_table().get(group, "v1", plural)
    assert row is not None
    obj = decode(row.type, msgspec.json.encode(tree))
    assert (
        expected.items()
        <= amounts_to_quantities(
            compute_object_quota_usage(row, obj, 0.0), spec_quantities_by_quota_name(obj)
        ).items()
    )


@pytest.mark.parametrize(("size", "others"), [("512M", "1Gi"), ("1Gi", "512M"), ("1536Mi", "1")])
def test_the_usage_has_the_suffixes_of_the_first_container(size: str, others: str) -> None:
    row = build_builtin_resource_table().get("", "v1", "pods")
    assert row is not None
    containers = [
        {"name": name, "resources": {"requests": {"memory": of}}} for name, of in (("a", size), ("b", others))
    ]
    pod = decode(row.type, msgspec.json.encode({"spec": {"containers": containers}}))
    assert amounts_to_quantities(
        compute_object_quota_usage(row, pod, 0.0), spec_quantities_by_quota_name(pod)
    )["memory"] == add(Quantity(size), Quantity(others))


def test_a_pod_past_its_deletion_grace_period_uses_no_quota() -> None:
    row = build_builtin_resource_table().get("", "v1", "pods")
    assert row is not None
    metadata = {"deletionTimestamp": "1970-01-01T00:01:40Z", "deletionGracePeriodSeconds": 30}
    pod = decode(
        row.type, msgspec.json.encode({"metadata": metadata, "spec": {"containers": [{"name": "c"}]}})
    )
    assert "pods" in compute_object_quota_usage(row, pod, 130.0)
    assert compute_object_quota_usage(row, pod, 131.0).keys() == {"count/pods"}


@pytest.mark.parametrize(
    ("operator", "values", "wanted", "current", "expected"),
    [
        ("In", ("fast",), "fast", "", True),
        ("In", ("fast",), "slow", "fast", True),
        ("In", ("fast",), "", "", False),
        ("NotIn", ("fast",), "", "", True),
        ("Exists", (), "slow", "", True),
        ("DoesNotExist", (), "slow", "", False),
    ],
)
def test_a_quota_chooses_claims_by_their_attributes(
    operator: str, values: tuple[str, ...], wanted: str, current: str, expected: bool
) -> None:
    term = ScopedResourceSelectorRequirement(
        scope_name="VolumeAttributesClass", operator=operator, values=values
    )
    quota = ResourceQuota(spec=ResourceQuotaSpec(scope_selector=ScopeSelector(match_expressions=(term,))))
    tree = {
        "spec": {"volumeAttributesClassName": wanted},
        "status": {"currentVolumeAttributesClassName": current},
    }
    claim = decode(PersistentVolumeClaim, msgspec.json.encode(tree))
    assert matches_scopes(quota, claim) is expected
