"""Compares the indexer and its lister with a plain dictionary."""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.api.types.core_v1 import Pod, PodSpec
from kube.apimachinery import labels
from kube.apimachinery.labels import Selector, parse_label_selector
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.client.keys import meta_namespace_key, object_key


def pod(
    name: str,
    *,
    namespace: str = "default",
    node: str = "",
    version: str = "1",
    uid: str = "",
    **matched: str,
) -> Pod:
    return Pod(
        metadata=ObjectMeta(
            name=name, namespace=namespace, uid=uid or name, resource_version=version, labels=matched
        ),
        spec=PodSpec(node_name=node),
    )


def by_node(obj: Pod) -> tuple[str, ...]:
    return (obj.spec.node_name,) if obj.spec.node_name else ()


@pytest.mark.parametrize(
    ("namespace", "name", "key"),
    [("default", "a", "default/a"), ("", "node-1", "node-1")],
    ids=["namespaced", "cluster-scoped"],
)
def test_keys_are_namespace_and_name(namespace, name, key):
    assert object_key(namespace, name) == key
    assert meta_namespace_key(pod(name, namespace=namespace)) == key


def test_put_returns_additions_and_updates():
    store = Indexer()
    first, second = pod("a", version="1"), pod("a", version="2")
    assert store.put(first) == ((None, first),)
    assert store.put(second) == ((first, second),)
    assert store.get("default", "a") is second
    assert store.get_by_key("default/a") is second


def test_the_same_version_again_is_no_change():
    store = Indexer()
    store.put(pod("a", version="7"))
    assert store.put(pod("a", version="7")) == ()


def test_a_recreated_object_is_a_deletion_and_an_addition():
    store = Indexer({"node": by_node})
    old, new = pod("a", uid="1", node="n1"), pod("a", uid="2", node="n2", version="2")
    store.put(old)
    assert store.put(new) == ((old, None), (None, new))
    assert store.by_index("node", "n1") == ()
    assert store.by_index("node", "n2") == (new,)


def test_remove_returns_the_last_state():
    store = Indexer()
    store.put(pod("a"))
    last = pod("a", version="9")
    assert store.remove(last) == ((last, None),)
    assert store.remove(last) == ()
    assert len(store) == 0


def test_replace_returns_deletions_updates_and_additions():
    store = Indexer()
    kept, changed, vanished = pod("kept"), pod("changed"), pod("vanished")
    for obj in (kept, changed, vanished):
        store.put(obj)
    newer, came = pod("changed", version="2"), pod("came")
    changes = list(store.replace([came, newer, pod("kept")]))
    assert changes == [(vanished, None), (None, came), (changed, newer)]


def test_replace_yields_a_recreated_object_as_a_deletion_and_then_an_addition():
    store: Indexer[Pod] = Indexer()
    old, new = pod("a", uid="1"), pod("a", uid="2")
    store.put(old)
    assert next(store.replace([new])) == (old, None)
    assert len(store) == 0
    assert list(store.replace([new])) == [(None, new)]


def test_replace_resumes_where_it_stopped():
    store = Indexer()
    goal = [pod(str(number)) for number in range(10)]
    lazily = store.replace(goal)
    told = [next(lazily) for _ in range(4)]
    told += list(store.replace(goal))
    assert told == [(None, obj) for obj in goal]


def test_list_selects_by_namespace_and_labels():
    store = Indexer()
    web, db, far = pod("web", app="web"), pod("db", app="db"), pod("web", namespace="far", app="web")
    for obj in (web, db, far):
        store.put(obj)
    selector = labels.parse_label_selector("app=web")
    assert store.list() == (web, db, far)
    assert store.list(namespace="default") == (web, db)
    assert store.list(selector) == (web, far)
    assert store.list(selector, namespace="far") == (far,)
    assert store.list(namespace="nowhere") == ()


def test_a_list_does_not_change_under_its_reader():
    store = Indexer()
    store.put(pod("a"))
    seen = store.list()
    store.put(pod("b"))
    assert [obj.metadata.name for obj in seen] == ["a"]


def test_an_index_covers_earlier_objects():
    store = Indexer()
    here = pod("a", node="n1")
    store.put(here)
    store.add_index("node", by_node)
    store.add_index("node", by_node)
    assert store.by_index("node", "n1") == (here,)
    assert store.index_values("node") == ("n1",)
    with pytest.raises(ValueError, match="index node already exists with another function"):
        store.add_index("node", lambda _: ())
    with pytest.raises(KeyError):
        store.by_index("zone", "a")


steps = st.lists(
    st.tuples(
        st.sampled_from(["put", "remove", "replace"]),
        st.lists(
            st.builds(
                pod,
                st.sampled_from("abc"),
                namespace=st.sampled_from(["x", "y"]),
                node=st.sampled_from(["", "n1", "n2"]),
                version=st.sampled_from("123"),
                uid=st.sampled_from("uv"),
            ),
            min_size=1,
            max_size=4,
            unique_by=lambda obj: (obj.metadata.namespace, obj.metadata.name),
        ),
    )
)


@pytest.mark.long
@given(steps)
def test_replaying_the_changes_gives_the_same_content_and_indexes_agree(todo):
    store = Indexer({"node": by_node})
    followed: dict[str, Pod] = {}
    for action, objects in todo:
        if action == "replace":
            changes = list(store.replace(objects))
        else:
            changes = [change for obj in objects for change in getattr(store, action)(obj)]
        for old, new in changes:
            key = meta_namespace_key(old or new)
            if new is None:
                del followed[key]
            else:
                assert (old is None) == (key not in followed)
                followed[key] = new
        content = {meta_namespace_key(obj): obj for obj in store}
        assert {key: (obj.metadata.uid, obj.metadata.resource_version) for key, obj in followed.items()} == {
            key: (obj.metadata.uid, obj.metadata.resource_version) for key, obj in content.items()
        }
        assert len(store) == len(content)
        for node in ("n1", "n2"):
            indexed = store.by_index("node", node)
            assert {id(obj) for obj in indexed} == {
                id(obj) for obj in content.values() if obj.spec.node_name == node
            }
            assert store.count_by_index("node", node) == len(indexed)


def test_a_write_is_in_the_cache_when_its_version_is():
    store = Indexer()
    assert not store.reached("1")  # before the first list
    called = []
    for version in ("12", "9", "100"):
        store.when_reached(version, lambda version=version: called.append(version))
    store.advance_version("9")
    assert (store.reached("9"), store.reached("12")) == (True, False)
    assert called == ["9"]
    store.when_reached("8", lambda: called.append("8"))
    store.advance_version("20")
    assert called == ["9", "8", "12"]
    store.advance_version("100")
    assert called[3:] == ["100"]


def test_a_waiting_caller_may_wait_for_the_next_version():
    store = Indexer()
    called = []
    store.when_reached("5", lambda: store.when_reached("6", lambda: called.append(store.resource_version)))
    store.advance_version("5")
    assert called == []
    store.advance_version("6")
    assert called == ["6"]


@pytest.mark.parametrize("version", ["3", ""], ids=["another store", "not served any more"])
def test_waiting_ends_when_the_history_of_the_version_is_gone(version):
    store = Indexer()
    called = []
    store.advance_version("100")
    store.when_reached("101", lambda: called.append("101"))
    store.advance_version(version)
    assert called == ["101"]


def test_an_object_that_an_index_function_cannot_read_is_in_no_bucket_of_it(caplog):
    def by_app(obj):
        return (obj.metadata.labels["app"],)

    store = Indexer({"node": by_node, "app": by_app})
    first, odd = pod("a", app="x", node="n"), pod("a", version="2", node="n")
    store.put(first)
    assert store.put(odd) == ((first, odd),)
    assert (store.by_index("app", "x"), store.by_index("node", "n")) == ((), (odd,))
    again = pod("a", version="3", app="y", node="n")
    store.put(again)
    assert store.by_index("app", "y") == (again,)
    store.put(odd)
    assert store.remove(odd) == ((odd, None),)
    assert list(store.index_values("app")) == list(store.index_values("node")) == []
    store.put(odd)
    store.add_index("late", by_app)
    assert [record.fields["index"] for record in caplog.records] == ["app", "late"]


def test_a_selector_looks_only_at_its_part_of_a_large_namespace() -> None:
    def labelled(namespace: str, number: int, app: int) -> Pod:
        labels = {"app": f"app-{app}", "tier": "web"}
        return Pod(metadata=ObjectMeta(name=f"pod-{number}", namespace=namespace, labels=labels))

    class Counting(Selector):
        calls = 0

        def matches(self, labels: Mapping[str, str]) -> bool:
            Counting.calls += 1
            return super().matches(labels)

    def names(text: str) -> list[str]:
        return [
            each.metadata.name
            for each in cache.list(Counting(parse_label_selector(text).requirements), namespace="large")
        ]

    cache: Indexer[Pod] = Indexer()
    for number in range(1000):
        cache.put(labelled("large", number, number // 2))
    cache.put(labelled("other", 7, 1))
    assert names("tier=web,app=app-1") == ["pod-2", "pod-3"]
    cache.put(labelled("large", 2, 0))
    cache.remove(labelled("large", 3, 1))
    cache.put(labelled("large", 9, 1))
    assert (names("app=app-1"), names("app=app-1,tier!=web"), Counting.calls) == (["pod-9"], [], 4)
    assert names("app in (app-1,app-2)") == ["pod-4", "pod-5", "pod-9"]
