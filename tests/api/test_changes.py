"""The quick comparison of structs finds what that of their trees finds, or gives up."""

import pytest
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import (
    Node,
    NodeCondition,
    NodeSpec,
    NodeStatus,
    Service,
    ServicePort,
    ServiceSpec,
)
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.managedfields.compare import compare_objects
from kube.apimachinery.meta.v1 import ObjectMeta

READY = NodeCondition(type="Ready", status="True", reason="a")
FULL = NodeCondition(type="DiskPressure", status="False")
NODE = Node(
    metadata=ObjectMeta(labels={"a": "1", "b": "2"}),
    spec=NodeSpec(pod_cidr="10.0.0.0/24"),
    status=NodeStatus(conditions=(READY, FULL), phase="Running", volumes_in_use=("v",)),
)


def labelled(**labels):
    return replace(NODE, metadata=ObjectMeta(labels=labels))


def status(**changes):
    return replace(NODE, status=replace(NODE.status, **changes))


@pytest.mark.parametrize(
    ("new", "is_quick"),
    [
        (NODE, True),
        (status(phase="Pending"), True),
        (replace(NODE, spec=NodeSpec(pod_cidr="10.0.1.0/24")), True),
        (status(conditions=(replace(READY, status="False", reason="b"), FULL)), True),
        (labelled(a="1", b="3"), True),
        (status(volumes_in_use=("w", "v")), True),
        (labelled(a="1", c="2"), False),
        (status(phase=""), False),
        (status(conditions=(replace(READY, reason=""), FULL)), False),
        (status(conditions=(FULL, READY)), False),
        (status(conditions=(READY,)), False),
        (status(capacity={"cpu": "1"}), False),
    ],
    ids=[
        "nothing",
        "text",
        "spec",
        "condition",
        "label",
        "atomic list",
        "other labels",
        "removed text",
        "removed reason",
        "order",
        "removed item",
        "new map",
    ],
)
def test_replaced_values(new, is_quick):
    row = build_builtin_resource_table().by_api_version("v1", "Node")
    assert row is not None
    found = row.objects.replaced_fields_finder(NODE, new)
    assert (found is not None) is is_quick
    if found is not None:
        change = compare_objects(
            row.objects.merge_schema, *map(parse_json, row.objects.encode_differing_fields(NODE, new))
        )
        assert (change.modified, change.added, change.removed) == (found, frozenset(), frozenset())


def test_lists_with_several_keys():
    row = build_builtin_resource_table().by_api_version("v1", "Service")
    assert row is not None
    old, new = (
        Service(spec=ServiceSpec(ports=(ServicePort(port=80, protocol="TCP", node_port=port),)))
        for port in (30001, 30002)
    )
    found = row.objects.replaced_fields_finder(old, new)
    assert (
        found
        == compare_objects(
            row.objects.merge_schema, *map(parse_json, row.objects.encode_differing_fields(old, new))
        ).modified
    )
