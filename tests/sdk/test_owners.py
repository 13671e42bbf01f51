"""The owner reference that ``owner=`` adds."""

import pytest

from kube import ApiError, from_dict
from kube.api.resources import build_builtin_resource_table
from kube.sdk.owners import with_controller_reference

OWNER = from_dict(
    {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a", "namespace": "shop", "uid": "20"}}
)


def own(kind, **metadata):
    resource = build_builtin_resource_table().by_api_version("v1", kind)
    return with_controller_reference({"metadata": metadata}, resource, OWNER, None)["metadata"]


@pytest.mark.parametrize("namespace", ["", "shop"])
def test_the_owner_becomes_the_controller_and_other_owners_stay(namespace):
    reference = {"apiVersion": "v1", "kind": "Secret", "name": "a", "uid": "20"}
    assert own("Pod", namespace=namespace, ownerReferences=[{"uid": "10"}, reference, {"uid": "30"}]) == {
        "namespace": "shop",
        "ownerReferences": [
            {"uid": "10"},
            {"uid": "30"},
            {**reference, "controller": True, "blockOwnerDeletion": True},
        ],
    }


@pytest.mark.parametrize(("kind", "namespace"), [("Pod", "default"), ("Pod", "web"), ("Node", "")])
def test_an_owner_cannot_own_outside_its_namespace(kind, namespace):
    with pytest.raises(ApiError, match="outside of its namespace"):
        own(kind, namespace=namespace)
