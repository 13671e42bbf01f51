import gc
import itertools
from functools import partial
from types import SimpleNamespace

import pytest

from kube.simulation.patches.references import find_references, list_foreign_holders


def test_each_kind_of_variable_is_replaced_unless_it_has_changed_meanwhile():
    targets = [lambda: "old"]
    holders = SimpleNamespace(
        function=lambda default=targets[0]: default(),
        kind=type("Holder", (), {"call": targets[0]}),
        bound=partial(targets[0]),
        items=[targets[0], targets[0]],
    )
    references = find_references(targets)
    holders.items[1] = lambda: "changed"
    for _, reference in references:
        reference.replace(targets[0], lambda: "new")
    calls = [holders.function, holders.kind.call, holders.bound, *holders.items, *targets]
    assert [each() for each in calls] == [*["new"] * 4, "changed", "old"]
    assert len(references) == 5


def test_the_search_calls_no_property_of_a_holder():
    class Holder:
        __slots__ = ("value",)
        costly = property(lambda _: calls.append("costly"))

    calls, holder, targets = [], Holder(), [lambda: None]
    holder.value = targets[0]
    assert len(find_references(targets)) == 1
    assert calls == []


@pytest.mark.parametrize(("is_in_tuple", "expected"), [(False, 1), (True, 2)])
def test_the_heap_is_walked_again_only_for_what_may_be_a_default_argument(is_in_tuple, expected, monkeypatch):
    def walk(*objects):
        walks.append(len(objects))
        return [each for each in gc.get_referrers(*objects) if each is not objects]

    walks, targets = [], [lambda: None]
    holder = [targets[0], tuple(targets) if is_in_tuple else ()]
    monkeypatch.setattr("kube.simulation.patches.references.gc", SimpleNamespace(get_referrers=walk))
    ((_, reference),) = find_references(targets)
    reference.write("new")
    assert (holder[0], len(walks)) == ("new", expected)


def test_built_in_containers_are_no_foreign_holders():
    targets = [lambda: None]
    holder = itertools.repeat(targets[0])
    assert list_foreign_holders(targets) == [holder]
