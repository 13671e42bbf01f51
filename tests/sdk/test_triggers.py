"""Which changes make a controller reconcile an object."""

import pytest

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.sdk.triggers import Related, Triggers, generation_changed

CONFIG_MAPS = build_builtin_resource_table().by_api_version("v1", "ConfigMap")


def config_map(name="a", uses="", namespace="default", **metadata):
    return ConfigMap(
        metadata=ObjectMeta(name=name, namespace=namespace, **{"generation": 2} | metadata),
        data={"uses": uses},
    )


def build_triggers(refer=lambda obj: obj.data["uses"].split(","), passes=generation_changed):
    return Triggers("test", CONFIG_MAPS, None, [Related(CONFIG_MAPS, None, refer)], passes)


@pytest.mark.parametrize(
    ("change", "is_reconciled"),
    [
        ({"labels": {"a": "b"}}, False),
        ({"generation": 3}, True),
        ({"generation": 1}, True),
        ({"uses": "x,y"}, True),
        ({"uses": ""}, True),
        ({"finalizers": ("a", "b")}, False),
        ({"finalizers": ()}, True),
        ({"deletion_timestamp": "2026-01-01T00:00:00Z"}, True),
    ],
)
def test_a_filter_does_not_hide_new_references_lost_finalizers_or_a_deletion(change, is_reconciled):
    triggers = build_triggers()
    fields = {"uses": "x", "finalizers": ("a",)}
    assert triggers.record_change("default/a", None, config_map(**fields))
    assert (
        triggers.record_change("default/a", config_map(**fields), config_map(**fields | change))
        == is_reconciled
    )


@pytest.mark.parametrize(
    ("passes", "message"), [(lambda *_: 1 / 0, "the filter failed"), (lambda *_: None, "returned NoneType")]
)
def test_a_faulty_filter_is_logged_and_lets_the_change_through(passes, message, caplog):
    assert build_triggers(passes=passes).record_change("default/a", config_map(), config_map())
    assert message in caplog.text


def test_only_the_current_references_of_an_object_trigger_it():
    triggers = build_triggers()
    targets = [config_map("x"), config_map("y"), config_map("y", namespace="other")]
    for uses, found in ((",x,y", [1, 1, 0]), ("y,other/y", [0, 1, 1]), (None, [0, 0, 0])):
        triggers.record_change("default/a", config_map(), uses and config_map(uses=uses))
        assert [len(triggers.find_referrers(0, each, None)) for each in targets] == found


def test_an_object_whose_references_are_unknown_is_triggered_by_any(caplog):
    triggers = build_triggers(refer=lambda _: 5)
    triggers.record_change("default/a", None, config_map())
    assert triggers.find_referrers(0, None, config_map("x")) == ["default/a"]
    assert "it has to return a name, several names or None, but returned int" in caplog.text


def test_owners_are_matched_by_group_and_kind():
    kinds = [("example.com/v1", "ConfigMap"), ("v1", "Binding"), ("v1", "ConfigMap")]
    owners = tuple(
        OwnerReference(api_version=version, kind=kind, name=str(number))
        for number, (version, kind) in enumerate(kinds)
    )
    assert list(build_triggers().find_owners(config_map(owner_references=owners), None)) == ["default/2"]
