"""The state of a watch cache, compared with a simple model of it."""

from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Pod, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.registry.selection import SelectorCompiler
from kube.apiserver.storage.interface import Selection, StoredObjectVersion
from kube.apiserver.storage.watch_cache import (
    HISTORY_MAX_AGE_SECONDS,
    MAX_HISTORY,
    MAX_HISTORY_BYTES,
    MIN_HISTORY,
    MIN_OBJECTS_FOR_LABEL_INDEX,
    CacheEvent,
    LazyWatchEventsForChange,
    WatchCache,
)
from tests.models import for_each_seed

PREFIX = b"/registry/pods/"


def select(cache, selection):
    found, matches = cache.find_candidate_entries_by_index(selection)
    return [entry for entry in found if matches is None or matches(entry.object)]


def node_name(obj: Pod) -> str:
    return obj.spec.node_name


def make_cache() -> WatchCache:
    return WatchCache(PREFIX, {"spec.nodeName": node_name})


def entry(namespace: str, name: str, revision: int, node: str = "", **labels: str) -> StoredObjectVersion:
    obj = Pod(
        metadata=ObjectMeta(name=name, namespace=namespace, resource_version=str(revision), labels=labels),
        spec=PodSpec(node_name=node),
    )
    return StoredObjectVersion(PREFIX + f"{namespace}/{name}".encode(), revision, obj)


@dataclass(frozen=True)
class Step:
    namespace: str
    name: str
    node: str
    delete: bool


STEPS = st.lists(
    st.builds(
        Step,
        st.sampled_from(["a", "a-b", "b"]),
        st.sampled_from(["x", "x-y", "y", "z"]),
        st.sampled_from(["", "n1", "n2"]),
        st.booleans(),
    ),
    max_size=40,
)


@given(STEPS)
def test_every_read_method_agrees_with_a_plain_dict(steps):
    cache, model = make_cache(), {}
    for revision, step in enumerate(steps, 1):
        made = entry(step.namespace, step.name, revision, step.node)
        if step.delete:
            change = cache.delete(made.key, revision, 0.0)
            gone = model.pop(made.key, None)
            assert (change is None) is (gone is None)
            assert change is None or (change.prev is gone and change.entry is None)
        else:
            change = cache.put(made, 0.0)
            assert change.prev is model.get(made.key)
            model[made.key] = made
        everything = [model[key] for key in sorted(model)]
        assert select(cache, Selection()) == everything
        assert len(cache) == len(model)
    for namespace in ("a", "a-b", "b", "none"):
        inside = [each for each in everything_of(model) if each.object.metadata.namespace == namespace]
        assert select(cache, Selection(namespace=namespace)) == inside
        for node in ("n1", "n2", "n3"):
            index = ("spec.nodeName", node)
            there = [each for each in inside if node_name(each.object) == node]
            assert select(cache, Selection(namespace=namespace, index=index)) == there
    for node in ("", "n1", "n2"):
        there = [each for each in everything_of(model) if node_name(each.object) == node]
        assert select(cache, Selection(index=("spec.nodeName", node))) == there
    for key, held in model.items():
        assert cache.get(key) is held


def everything_of(model):
    return [model[key] for key in sorted(model)]


def test_a_name_is_looked_up():
    cache = make_cache()
    held = entry("a", "x", 1)
    cache.load_initial_entry(held)
    assert select(cache, Selection(namespace="a", name="x")) == [held]
    assert select(cache, Selection(namespace="a", name="x", matches=lambda _: False)) == []
    assert select(cache, Selection(namespace="a", name="y")) == []


def test_an_index_lookup_is_filtered_only_by_the_remaining_selector():
    cache = make_cache()
    held = entry("a", "x", 1, "n1", app="web")
    cache.load_initial_entry(held)

    def all_of_it(_: Pod) -> bool:
        raise AssertionError("the index has judged this already")

    selection = Selection(
        index=("spec.nodeName", "n1"),
        matches=all_of_it,
        residual=lambda obj: obj.metadata.labels.get("app") == "web",
    )
    assert select(cache, selection) == [held]


class TestHistory:
    def test_events_since_a_revision_are_returned(self):
        cache = make_cache()
        events = [cache.put(entry("a", f"p{revision}", revision), 0.0) for revision in range(1, 6)]
        assert list(cache.iter_changes_since(3)) == events[3:]
        assert list(cache.iter_changes_since(5)) == []
        assert list(cache.iter_changes_since(0)) == events

    def test_old_events_are_dropped_once_there_are_enough(self):
        cache = make_cache()
        for revision in range(1, MIN_HISTORY + 1):
            cache.put(entry("a", "p", revision), 0.0)
        cache.put(entry("a", "p", 500), HISTORY_MAX_AGE_SECONDS + 1)
        assert cache.floor == 1
        assert len(cache.history) == MIN_HISTORY

    def test_a_steady_stream_keeps_the_events_of_the_last_75_seconds(self):
        cache = make_cache()
        for revision in range(1, 301):
            cache.put(entry("a", "p", revision), 1000 + revision / 2)
            assert cache.floor == max(0, revision - 151)

    def test_old_events_stay_while_they_fit_into_256_kib(self):
        cache = make_cache()
        for revision in range(1, 11):
            made = entry("a", "p", revision)
            cache.put(
                StoredObjectVersion(made.key, revision, made.object, bytes(64 * 1024)), 100.0 * revision
            )
        assert cache.floor == 6

    def test_the_history_is_bounded(self):
        cache = make_cache()
        for revision in range(1, MAX_HISTORY + 11):
            cache.put(entry("a", "p", revision), 0.0)
            assert len(cache.history) == min(revision, MAX_HISTORY)
        assert cache.floor == 10

    def test_the_history_is_bounded_by_its_bytes_however_few_they_are(self):
        cache = make_cache()
        large = b"x" * (MAX_HISTORY_BYTES // 4)
        for revision in range(1, 11):
            made = entry("a", "p", revision)
            cache.put(StoredObjectVersion(made.key, revision, made.object, large), 0.0)
        assert [event.revision for event in cache.history] == [7, 8, 9, 10]
        assert cache.floor == 6
        cache.delete(made.key, 11, 0.0)
        assert [event.revision for event in cache.history] == [8, 9, 10, 11]
        assert cache.history_bytes == MAX_HISTORY_BYTES

    def test_large_events_do_not_stay_after_their_time(self):
        cache = make_cache()
        for revision, size in enumerate((1_000_000, 1_000_000, 10), 1):
            made = entry("a", "p", revision)
            cache.put(StoredObjectVersion(made.key, revision, made.object, bytes(size)), 0.0)
        cache.trim_history(HISTORY_MAX_AGE_SECONDS)
        assert len(cache.history) == 3
        cache.trim_history(HISTORY_MAX_AGE_SECONDS + 1)
        assert ([event.revision for event in cache.history], cache.floor) == ([3], 2)

    def test_loaded_objects_produce_no_events(self):
        cache = make_cache()
        cache.load_initial_entry(entry("a", "p", 1))
        assert not cache.history

    def test_clear_empties_the_cache(self):
        cache = make_cache()
        cache.put(entry("a", "p", 1, "n1"), 0.0)
        cache.clear()
        assert (cache.revision, cache.floor, len(cache), list(cache.history)) == (0, 0, 0, [])
        assert select(cache, Selection(index=("spec.nodeName", "n1"))) == []


OLD, NEW = entry("a", "x", 1, app="old"), entry("a", "x", 2, app="new")


class TestViews:
    @pytest.mark.parametrize(
        ("was", "now", "type_"),
        [(False, True, "ADDED"), (True, True, "MODIFIED"), (True, False, "DELETED"), (False, False, None)],
        ids=["enters", "stays", "leaves", "never there"],
    )
    def test_a_change_is_translated_for_a_watch_selector(self, was, now, type_):
        views = LazyWatchEventsForChange(CacheEvent(NEW.key, b"a", 2, entry=NEW, prev=OLD))
        seen = views.get_filtered_event(
            lambda obj: was if obj.metadata.labels["app"] == "old" else now, was=True, now=True
        )
        assert (seen and seen.type) == type_

    def test_watchers_with_the_same_view_share_one_event(self):
        views = LazyWatchEventsForChange(CacheEvent(NEW.key, b"a", 2, entry=NEW, prev=OLD))
        assert views.event_for_selector_transition(True, True) is views.event_for_selector_transition(
            True, True
        )
        assert views.event_for_selector_transition(True, False) is views.event_for_selector_transition(
            True, False
        )

    @pytest.mark.parametrize("held", [NEW, None], ids=["left the selection", "is gone"])
    def test_a_deletion_shows_the_last_state_under_its_own_revision(self, held):
        seen = LazyWatchEventsForChange(
            CacheEvent(OLD.key, b"a", 9, entry=held, prev=OLD)
        ).event_for_selector_transition(True, False)
        assert seen is not None
        assert seen.type == "DELETED"
        assert seen.entry.object.metadata.labels == {"app": "old"}
        assert seen.entry.object.metadata.resource_version == "9"
        assert seen.prev_entry is OLD


def compile_labels(namespace, selector):
    pods = build_builtin_resource_table().get("", "v1", "pods")
    return SelectorCompiler(pods, pods).compile(namespace, "", selector, "")


@for_each_seed
def test_a_list_by_label_equals_a_scan_while_objects_and_labels_change(rng):
    selectors = ("app=1", "app=", "app in (1,2,2)", "app in (1,none),tier==2", "app=1,tier!=2", "other=1")
    selections = [compile_labels(space, each) for space in ("", "a", "a-b", "none") for each in selectors]
    cache = make_cache()

    def random_entry(revision):
        labels = {key: rng.choice(["", *"1234567"]) for key in ("app", "tier") if rng.random() < 0.9}
        name = f"p{rng.randrange(2 * MIN_OBJECTS_FOR_LABEL_INDEX)}"
        return entry(rng.choice(["a", "a-b"]), name, revision, **labels)

    for _ in range(2):
        cache.clear()
        for _ in range(4 * MIN_OBJECTS_FOR_LABEL_INDEX):
            cache.load_initial_entry(random_entry(1))
        for revision in range(2, 200):
            made = random_entry(revision)
            if rng.random() < 0.3:
                cache.delete(made.key, revision, 0)
            else:
                cache.put(made, 0)
            selection = rng.choice(selections)
            scanned = cache.entries(selection.namespace.encode())
            assert select(cache, selection) == [each for each in scanned if selection.matches(each.object)]


@pytest.mark.parametrize("selector", ["all=yes,app=1", "app in (1,none),all=yes"])
def test_a_list_by_label_reads_only_the_objects_with_its_rarest_label(selector):
    cache = make_cache()
    for number in range(200):
        cache.put(entry("a", f"p{number}", number + 1, app=str(number % 20), all="yes"), 0)
    found, _ = cache.find_candidate_entries_by_index(compile_labels("a", selector))
    assert len(found) == 10
