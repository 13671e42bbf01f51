"""The indexes of labels and selectors find what a scan finds."""

from hypothesis import given
from hypothesis import strategies as st

from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget, PodDisruptionBudgetSpec
from kube.apimachinery.label_index import LabelIndex, SelectorIndex
from kube.apimachinery.labels import from_label_selector
from kube.apimachinery.meta.v1 import LabelSelector, LabelSelectorRequirement, ObjectMeta
from kube.client.cache.by_selector import SELECTOR_INDEX, find_objects_that_select
from kube.client.cache.store import Indexer

KEYS = st.sampled_from("abc")
VALUES = st.sampled_from(["", "x"])
LABELS = st.dictionaries(KEYS, VALUES)
TERMS = st.builds(
    lambda key, operator, values: LabelSelectorRequirement(key=key, operator=operator, values=tuple(values)),
    KEYS,
    st.sampled_from(["In", "NotIn"]),
    st.lists(VALUES, min_size=1, max_size=2),
)
SELECTORS = st.none() | st.builds(
    lambda labels, terms: LabelSelector(match_labels=labels, match_expressions=tuple(terms)),
    LABELS,
    st.lists(TERMS, max_size=2),
)


@given(st.lists(SELECTORS, max_size=6), LABELS)
def test_each_matching_selector_is_found_once(selectors, labels):
    budgets = Indexer(SELECTOR_INDEX)
    index = SelectorIndex()
    for number, selector in enumerate(selectors):
        metadata = ObjectMeta(name=str(number), namespace="shop")
        budgets.put(PodDisruptionBudget(metadata=metadata, spec=PodDisruptionBudgetSpec(selector=selector)))
        index.put(number, from_label_selector(selector))
    expected = [number for number, each in enumerate(selectors) if from_label_selector(each).matches(labels)]
    found = find_objects_that_select(budgets, Pod(metadata=ObjectMeta(namespace="shop", labels=labels)))
    assert sorted(int(each.metadata.name) for each in found) == expected
    assert sorted(each for each in index.find_candidates(labels) if each in expected) == expected


@given(st.lists(LABELS, min_size=1, max_size=6), SELECTORS.map(from_label_selector))
def test_each_matching_object_is_found_once_until_it_is_removed(objects, selector):
    index = LabelIndex()
    for number, labels in enumerate(objects):
        index.add(number, labels)
    index.remove(0, objects[0])
    expected = [number for number, labels in enumerate(objects) if number and selector.matches(labels)]
    found = index.find_candidates(selector)
    assert found is None or sorted(each for each in found if selector.matches(objects[each])) == expected
