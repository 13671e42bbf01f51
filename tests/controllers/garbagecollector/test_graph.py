"""The graph of owners, and the objects that it reports for a check."""

from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.controllers.garbagecollector import graph as graph_module
from kube.controllers.garbagecollector.graph import ObjectIdentity, OwnershipGraph
from tests.work import record_lines


def reference(name, *, block=False, kind="ConfigMap", api_version="v1", uid=None):
    return OwnerReference(
        api_version=api_version,
        kind=kind,
        name=name,
        uid=uid or f"uid-{name}",
        block_owner_deletion=block or None,
    )


def meta(name, *owners, namespace="default", finalizers=(), deleting=False):
    return ObjectMeta(
        name=name,
        namespace=namespace,
        uid=f"uid-{name}",
        owner_references=owners,
        finalizers=finalizers,
        deletion_timestamp="2026-01-01T00:00:00Z" if deleting else None,
    )


@pytest.fixture
def graph():
    return OwnershipGraph(lambda _, kind: kind != "Node")


def see(graph, *args, kind="ConfigMap", **more):
    return graph.observe_object("v1", kind, meta(*args, **more))


def test_an_unobserved_owner_is_looked_up(graph):
    assert see(graph, "child", reference("owner")) == ["uid-owner"]
    assert graph.nodes["uid-owner"].virtual
    assert see(graph, "owner") == []
    assert not graph.nodes["uid-owner"].virtual
    assert list(graph.nodes["uid-owner"].dependents) == ["uid-child"]


def test_each_of_many_owners_is_found_by_its_uid(graph):
    names = [f"owner-{number}" for number in range(40)]
    see(graph, "child", *map(reference, names), reference("other", uid="uid-owner-7"))
    child = graph.nodes["uid-child"]
    for name, uid, found in (
        ("owner-7", "uid-owner-7", True),
        ("other", "uid-owner-7", True),
        ("owner-7", "u", False),
    ):
        assert child.depends_on(ObjectIdentity("v1", "ConfigMap", "default", name, uid)) is found
    see(graph, "child", reference("owner-7"))
    assert not child.depends_on(ObjectIdentity("v1", "ConfigMap", "default", "other", "uid-owner-7"))


def test_dependents_of_a_deleted_owner_are_queued(graph):
    see(graph, "owner")
    assert see(graph, "child", reference("owner")) == []
    assert graph.observe_deletion("uid-owner") == ["uid-child"]
    assert ObjectIdentity("v1", "ConfigMap", "default", "owner", "uid-owner") in graph.absent
    assert graph.observe_deletion("uid-owner") == []


def test_a_foreground_deletion_queues_the_dependents_and_the_owner(graph):
    see(graph, "owner")
    see(graph, "child", reference("owner", block=True))
    deleting = {"finalizers": ("foregroundDeletion",), "deleting": True}
    assert see(graph, "owner", **deleting) == ["uid-child", "uid-owner"]
    assert see(graph, "owner", **deleting) == []
    assert graph.observe_deletion("uid-child") == ["uid-owner"]


def test_an_orphaning_deletion_queues_only_the_owner(graph):
    see(graph, "owner")
    see(graph, "child", reference("owner"))
    assert see(graph, "owner", finalizers=("orphan",), deleting=True) == ["uid-owner"]


def test_an_owner_that_is_no_longer_blocked_is_queued(graph):
    see(graph, "owner")
    see(graph, "child", reference("owner", block=True))
    assert graph.nodes["uid-child"].blocks_deletion_of(graph.nodes["uid-owner"])
    assert see(graph, "child", reference("owner")) == ["uid-owner"]
    assert not graph.nodes["uid-child"].blocks_deletion_of(graph.nodes["uid-owner"])


def test_an_owner_in_another_namespace_is_reported(graph):
    see(graph, "owner", namespace="other")
    assert see(graph, "child", reference("owner")) == ["uid-child"]
    ((dependent, owner),) = graph.pop_invalid_references()
    assert (dependent.name, str(owner)) == (
        "child",
        "[v1/ConfigMap, namespace: default, name: owner, uid: uid-owner]",
    )
    assert graph.pop_invalid_references() == []


def test_an_owner_that_turns_out_to_be_in_another_namespace_is_reported(graph):
    see(graph, "child", reference("owner"))
    assert see(graph, "owner", namespace="other") == ["uid-child"]
    assert len(graph.pop_invalid_references()) == 1


def test_a_cluster_scoped_owner_may_have_dependents_anywhere(graph):
    see(graph, "a", reference("node", kind="Node"))
    see(graph, "b", reference("node", kind="Node"), namespace="other")
    assert graph.nodes["uid-node"].identity.namespace == ""
    assert see(graph, "node", namespace="", kind="Node") == []
    assert graph.pop_invalid_references() == []


def test_an_absent_owner_is_removed_and_its_dependents_are_queued(graph):
    see(graph, "child", reference("owner"))
    identity = graph.nodes["uid-owner"].identity
    assert graph.mark_object_absent(identity) == ["uid-child"]
    assert identity in graph.absent
    assert graph.mark_object_absent(identity) == []


def test_dependents_may_disagree_about_an_owner(graph):
    see(graph, "a", reference("owner"))
    see(graph, "b", reference("owner", kind="Secret"))
    first = graph.nodes["uid-owner"].identity
    assert graph.mark_object_absent(first) == ["uid-a", "uid-owner"]
    second = graph.nodes["uid-owner"].identity
    assert second == ObjectIdentity("v1", "Secret", "default", "owner", "uid-owner")
    assert graph.nodes["uid-owner"].virtual


def test_an_observed_owner_is_not_removed_because_of_a_wrong_reference(graph):
    see(graph, "owner")
    see(graph, "child", reference("owner", kind="Secret"))
    claimed = ObjectIdentity("v1", "Secret", "default", "owner", "uid-owner")
    assert graph.mark_object_absent(claimed) == ["uid-child"]
    assert "uid-owner" in graph.nodes


names = st.sampled_from("abcde")
changes = st.lists(st.tuples(names, st.none() | st.lists(names, unique=True, max_size=3)), max_size=25)


@given(changes)
def test_the_graph_matches_the_owner_references(history):
    graph = OwnershipGraph(lambda *_: True)
    objects, ended = {}, set()
    for name, owners in history:
        if name in ended:
            continue  # a uid does not come back
        if owners is None:
            objects.pop(name, None)
            ended.add(name)
            graph.observe_deletion(f"uid-{name}")
        else:
            objects[name] = owners
            see(graph, name, *(reference(owner) for owner in owners))
    expected = {(owner, name) for name, owners in objects.items() for owner in owners if owner not in ended}
    seen = {
        (node.identity.name, dependent.identity.name)
        for node in graph.nodes.values()
        for dependent in node.dependents.values()
        if node.identity.name not in ended
    }
    assert {node.identity.name for node in graph.nodes.values() if not node.virtual} == set(objects)
    assert expected == seen


@given(changes, names)
def test_what_is_forgotten_and_observed_again_is_as_it_was(history, name):
    graph, fresh = OwnershipGraph(lambda *_: True), OwnershipGraph(lambda *_: True)
    objects = {name: owners or () for name, owners in history}
    for each, owners in history:
        see(graph, each, *(reference(owner) for owner in owners or ()))
    for each, owners in objects.items():
        see(fresh, each, *(reference(owner) for owner in owners))
    assert list(graph.differences(fresh)) == []
    graph.reset_to_virtual_node(f"uid-{name}")
    assert (list(graph.differences(fresh)) != []) == (name in objects)
    if name in objects:
        see(graph, name, *(reference(owner) for owner in objects[name]))
    assert list(graph.differences(fresh)) == []


@settings(max_examples=40)
@given(st.lists(st.tuples(names, st.none() | st.lists(names, unique=True, max_size=5), names), max_size=25))
def test_owners_that_are_linked_one_by_one_are_the_same_in_the_end(history):
    at_once, slow = OwnershipGraph(lambda *_: True), OwnershipGraph(lambda *_: True)
    reported, ended = set(), set()
    with pytest.MonkeyPatch.context() as patch:
        for name, owners, continued in history:
            if name in ended:
                continue  # a uid does not come back
            for graph, limit in ((at_once, 1000), (slow, 1)):
                patch.setattr(graph_module, "LINK_BATCH_SIZE", limit)
                if owners is None:
                    ended.add(name)
                    found = graph.observe_deletion(f"uid-{name}")
                else:
                    found = see(graph, name, *map(reference, owners))
            reported |= {*found, *(slow.add_next_owner_refs_to_graph(f"uid-{continued}") or ())}
        for name in "abcde":
            while (found := slow.add_next_owner_refs_to_graph(f"uid-{name}")) is not None:
                reported.update(found)
    assert list(slow.differences(at_once)) == []
    assert {uid for uid, node in slow.nodes.items() if node.virtual} <= reported


@pytest.mark.parametrize("kind", ["ConfigMap", "Node"])
@pytest.mark.parametrize("is_owner_first", [False, True])
def test_a_reference_with_the_wrong_name_is_checked_but_not_reported(graph, kind, is_owner_first):
    see_owner = partial(see, graph, "owner", kind=kind, namespace="" if kind == "Node" else "default")
    if is_owner_first:
        see_owner()
    keys = see(graph, "wrong", reference("other", kind=kind, uid="uid-owner"))
    see(graph, "right", reference("owner", kind=kind))
    assert (keys if is_owner_first else see_owner()) == ["uid-wrong"]
    assert graph.pop_invalid_references() == []


def test_the_namespace_of_an_unseen_owner_is_no_reason_for_a_report(graph):
    see(graph, "a", reference("owner"))
    see(graph, "b", reference("owner"), namespace="other")
    assert graph.pop_invalid_references() == []
    assert graph.mark_object_absent(graph.resolve_reference(reference("owner"), "other")) == ["uid-b"]


def test_an_owner_is_not_checked_while_its_references_block_as_before(graph):
    for name in "abc":
        see(graph, name)
    kept = reference("a", block=True), reference("b")
    see(graph, "child", *kept)
    assert see(graph, "child", *kept, reference("c")) == []
    assert not graph.nodes["uid-child"].blocks_deletion_of(graph.nodes["uid-b"])


def test_finalizers_take_effect_once_and_only_in_a_deletion(graph):
    both = ("orphan", "foregroundDeletion")
    see(graph, "child", reference("owner"))
    assert see(graph, "owner", finalizers=both) == []
    assert see(graph, "owner", deleting=True) == []
    assert see(graph, "owner", finalizers=both, deleting=True) == ["uid-owner"]
    assert see(graph, "owner", finalizers=both, deleting=True) == []


def test_nothing_is_remembered_about_an_object_that_no_other_refers_to(graph):
    for name in ("a", "b", "c"):
        see(graph, name, reference("owner"))
    graph.mark_object_absent(graph.resolve_reference(reference("a", kind="Secret"), "default"))
    graph.reset_to_virtual_node("uid-a")
    graph.observe_deletion("uid-b")
    assert set(graph.nodes) == {"uid-c", "uid-owner"}
    graph.mark_object_absent(graph.nodes["uid-owner"].identity)
    assert list(graph.nodes) == ["uid-c"]
    assert [each.name for each in graph.absent] == ["owner"]


def test_every_claimed_kind_of_an_owner_is_tried_in_turn(graph):
    for kind in "ABC":
        see(graph, kind, reference("owner", kind=kind))
    for kind in "ABCA":
        identity = graph.nodes["uid-owner"].identity
        assert identity.kind == kind
        graph.mark_object_absent(identity)


def test_a_further_owner_leaves_the_earlier_references_as_they_are(graph):
    see(graph, "a", namespace="other")
    see(graph, "child", reference("a"))
    assert see(graph, "child", reference("a"), reference("b")) == ["uid-b"]
    assert graph.observe_deletion("uid-a") == ["uid-child"]


@pytest.mark.parametrize(("count", "is_indexed"), [(1, False), (40, True)])
def test_only_many_owners_get_an_index_and_it_is_reused(graph, count, is_indexed):
    see(graph, "child", *(reference(str(number)) for number in range(count)))
    child = graph.nodes["uid-child"]
    child.references_to("uid-0")
    index = child.owners_by_uid
    child.references_to("uid-1")
    assert child.owners_by_uid is index
    assert bool(index) is is_indexed


def test_unchanged_owners_are_not_scanned(graph):
    owners = [reference(str(number)) for number in range(200)]
    see(graph, "child", *owners)
    with record_lines() as lines:
        see(graph, "child", *owners, deleting=True)
    assert len(lines) < 200


def test_dependents_are_not_scanned_when_their_owner_appears_as_they_named_it(graph):
    for number in range(200):
        see(graph, str(number), reference("owner"))
    with record_lines() as lines:
        see(graph, "owner")
    assert len(lines) < 200


def test_an_owner_is_looked_for_in_the_namespace_of_each_dependent(graph):
    for namespace in ("shop", "third"):
        see(graph, namespace, reference("owner"), namespace=namespace)
    for namespace in ("shop", "third"):
        identity = graph.nodes["uid-owner"].identity
        assert identity.namespace == namespace
        graph.mark_object_absent(identity)
    see(graph, "real")
    see(graph, "child", reference("real"), namespace="shop")
    assert [owner.namespace for _, owner in graph.pop_invalid_references()] == ["shop"]
