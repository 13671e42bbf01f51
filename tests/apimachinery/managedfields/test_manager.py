"""The owners of fields after updates and applies, as upstream's scenarios have them."""

import pytest

from kube.apimachinery.errors import ApiError
from kube.apimachinery.managedfields import manager as manager_module
from kube.apimachinery.managedfields.conflicts import build_apply_conflict_error
from kube.apimachinery.managedfields.fieldsets import decode_fields_v1, format_path
from kube.apimachinery.managedfields.last_applied import ANNOTATION
from kube.apimachinery.managedfields.manager import FieldManager, ManagedFieldsError, ManagedFieldsState
from kube.apimachinery.managedfields.schema import STRING, MapSchema, SchemaNode
from kube.apimachinery.managedfields.updater import Conflict, FieldManagerIdentity, ManagedFieldsUpdater
from kube.apimachinery.meta.v1 import ManagedFieldsEntry
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.reset_fields import keep_all_fields
from tests.apimachinery.managedfields.test_merge import ROOT

NODE = SchemaNode(
    map=MapSchema(
        {
            "apiVersion": STRING,
            "metadata": SchemaNode(
                map=MapSchema({"annotations": SchemaNode(map=MapSchema(element=STRING)), "name": STRING})
            ),
            "spec": ROOT,
        }
    )
)


class OneVersion:
    def schema_for(self, api_version):
        return NODE

    def convert(self, tree, api_version):
        return tree


class Thing:
    """An object with its managed fields. Each write takes a second."""

    def __init__(self, **spec):
        self.tree = {"apiVersion": "v1", "spec": spec}
        self.state = ManagedFieldsState()
        self.now = 0
        self.fields = FieldManager(
            ManagedFieldsUpdater(OneVersion(), "v1", keep_all_fields, keep_all_fields), "v1", ""
        )

    def update(self, manager, **spec):
        self.now += 1
        new = {**self.tree, "spec": spec}
        self.state = self.fields.update(
            self.state, lambda _: (self.tree, new), manager, time_from_unix_seconds(self.now)
        )
        self.tree = new

    def apply(self, manager, *, force=False, metadata=None, **spec):
        """Returns whether the object has changed."""
        self.now += 1
        config = (
            {"apiVersion": "v1", "spec": spec} if metadata is None else {"spec": spec, "metadata": metadata}
        )
        before = self.tree
        self.tree, self.state = self.fields.apply(
            self.state,
            self.tree,
            config,
            manager,
            zero={"apiVersion": "v1", "spec": {}},
            now=time_from_unix_seconds(self.now),
            force=force,
        )
        return self.tree is not before

    @property
    def owners(self):
        """The fields below spec, by manager and the last digit of the time."""
        return {
            f"{entry.manager}{(entry.time or '??')[-2:-1]}": " ".join(
                sorted(format_path(path[1:]) for path in decode_fields_v1(bytes(entry.fields_v1)) if path[1:])
            )
            for entry in self.state.to_entries()
        }


def test_an_applier_owns_what_it_applies_and_an_updater_what_it_changes():
    thing = Thing()
    thing.apply("a", text="x", labels={"k": "1"})
    thing.update("u", text="x", labels={"k": "2"}, port=1)
    assert thing.owners == {"a1": ".text", "u2": ".labels.k .port"}


def test_an_apply_conflicts_with_other_managers():
    thing = Thing()
    thing.apply("a", text="x", labels={"k": "1"})
    with pytest.raises(ApiError) as caught:
        thing.apply("b", text="y", labels={"k": "2"})
    assert caught.value.code == 409
    assert (
        caught.value.message
        == 'Apply failed with 2 conflicts: conflicts with "a":\n- .spec.text\n- .spec.labels.k'
    )
    assert [(cause.reason, cause.message, cause.field) for cause in caught.value.causes] == [
        ("FieldManagerConflict", 'conflict with "a"', ".spec.text"),
        ("FieldManagerConflict", 'conflict with "a"', ".spec.labels.k"),
    ]
    thing.apply("b", text="y", force=True)
    assert thing.owners == {"a1": ".labels.k", "b3": ".text"}


def test_conflicts_with_a_subresource_come_first():
    managers = (FieldManagerIdentity("a", "Update", "v1"), FieldManagerIdentity("a", "Update", "v1", "scale"))
    error = build_apply_conflict_error([Conflict(manager, ("f:spec", "f:text")) for manager in managers])
    assert [cause.message for cause in error.causes] == [
        'conflict with "a" with subresource "scale" using v1',
        'conflict with "a" using v1',
    ]


def test_equal_values_have_several_owners():
    """The second one has no time, because it has changed nothing."""
    thing = Thing()
    thing.apply("a", text="x", port=1)
    assert not thing.apply("b", text="x")
    assert thing.owners == {"a1": ".port .text", "b?": ".text"}


def test_a_field_is_removed_with_its_last_owner():
    thing = Thing()
    thing.apply("a", text="x", set=["a", "b"], items=[{"name": "n", "value": 1}])
    thing.apply("b", text="x", set=["b"])
    thing.apply("a", items=[{"name": "n"}])
    assert thing.tree["spec"] == {"text": "x", "set": ["b"], "items": [{"name": "n"}]}


def test_a_list_item_is_removed_with_the_owner_of_its_key():
    """An updater that has only added a field to the item does not keep it."""
    thing = Thing()
    thing.apply("a", text="x", items=[{"name": "n", "value": 1}])
    thing.update("u", text="x", items=[{"name": "n", "value": 1, "protocol": "p"}])
    thing.apply("a", text="x")
    assert thing.tree["spec"] == {"text": "x", "items": None}


def test_existing_fields_get_a_manager_at_the_first_apply():
    thing = Thing(text="x", port=1)
    with pytest.raises(ApiError, match=r'conflict with "before-first-apply" using v1: .spec.text'):
        thing.apply("a", text="y")
    thing.apply("a", text="x")
    assert thing.owners["a?"] == ".text"


def test_applying_again_changes_nothing():
    thing = Thing()
    thing.apply("a", text="x", items=[{"name": "n"}])
    entries = thing.state.to_entries()
    assert not thing.apply("a", text="x", items=[{"name": "n"}])
    assert thing.state.to_entries() == entries


def test_an_update_that_removes_a_field_takes_it_from_its_owners():
    thing = Thing()
    thing.apply("a", text="x", port=1)
    thing.update("u", text="x")
    assert thing.owners == {"a1": ".text"}


def test_the_oldest_updaters_share_an_entry():
    thing = Thing()
    thing.apply("a", text="x")
    for number in range(manager_module.MAX_UPDATERS + 2):
        thing.update(f"u{number}", text="x", labels={**thing.tree["spec"].get("labels", {}), str(number): ""})
    assert thing.owners["ancient-changes4"] == ".labels .labels.0 .labels.1 .labels.2"
    assert len(thing.owners) == 1 + manager_module.MAX_UPDATERS


def test_kubectl_takes_over_from_client_side_apply():
    """It may change fields whose values are still those of the annotation, which follows the new configuration."""
    annotation = {ANNOTATION: '{"apiVersion":"v1","spec":{"text":"x"}}'}
    thing = Thing(text="x", port=1)
    thing.tree["metadata"] = {"annotations": annotation}
    with pytest.raises(ApiError, match=r"1 conflict.*spec.port"):
        thing.apply("kubectl", text="y", port=2)
    with pytest.raises(ApiError, match="conflict"):
        thing.apply("helm", text="y")
    thing.apply("kubectl", text="y>z", metadata={"name": "a"})
    assert thing.tree["metadata"]["annotations"] == {
        ANNOTATION: '{"metadata":{"name":"a"},"spec":{"text":"y\\u003ez"}}\n'
    }


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"operation": "Patch"}, "operation must be `Apply` or `Update`"),
        ({"api_version": ""}, "apiVersion must not be empty"),
        ({"fields_type": ""}, "missing fieldsType in managed fields entry 0"),
        ({"fields_type": "V2"}, 'invalid fieldsType "V2" in managed fields entry 0'),
    ],
)
def test_entries_that_cannot_be_read(change, message):
    good = {"manager": "a", "operation": "Apply", "api_version": "v1", "fields_type": "FieldsV1"}
    with pytest.raises(ManagedFieldsError) as caught:
        ManagedFieldsState([ManagedFieldsEntry(**{**good, **change})])
    assert str(caught.value) == message


def test_a_manager_without_fields_has_no_entry():
    fields, now = Thing().fields, time_from_unix_seconds(1)
    entries = fields.record_changes((), {"f:a": {}}, {}, "first", now)
    assert [each.manager for each in entries] == ["first"]
    assert not fields.record_changes(entries, {}, {"f:a": {}}, "second", now)
    assert not fields.update(ManagedFieldsState(), lambda _: ({}, {"apiVersion": "v1"}), "third", now).owners
