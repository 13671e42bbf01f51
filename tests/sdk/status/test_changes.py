"""The patches that write a status."""

import pytest

from kube import build_crd
from kube.api.resources import build_builtin_resource_table
from kube.scenarios.inputs.origin import register_crd_resources
from kube.sdk.status.changes import build_status_patch, is_status_ignored
from tests.sdk.sites import Site, site


def test_only_a_null_in_a_custom_status_needs_a_json_patch():
    table = build_builtin_resource_table()
    register_crd_resources(table, [build_crd(Site)])
    custom = table.by_api_version(site().api_version, "Site")
    built_in = table.by_api_version("v1", "Pod")
    assert build_status_patch(custom, "7", {"a": 1}, {"b": 2}) == {
        "metadata": {"resourceVersion": "7"},
        "status": {"a": None, "b": 2},
    }
    assert build_status_patch(built_in, "7", {"a": 1}, {"a": None})["status"] == {"a": None}
    assert [each["value"] for each in build_status_patch(custom, "7", {"a": 1}, {"a": None})] == [
        "7",
        {"a": None},
    ]


@pytest.mark.parametrize(
    ("patch", "is_ignored"),
    [
        ([{"op": "add", "path": "/status"}], True),
        ([{"op": "test", "path": "/status/a"}, {"op": "add", "path": "/statuses"}], False),
        ({"status": {"a": 1}}, True),
        ({"status": {"a": None}}, False),
        ({"spec": {"a": 1}}, False),
    ],
)
def test_a_patch_of_the_status_that_had_no_effect_is_noticed(patch, is_ignored):
    assert is_status_ignored(patch, object()) == is_ignored
