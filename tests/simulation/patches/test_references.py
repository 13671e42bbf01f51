from functools import partial
from types import SimpleNamespace

from kube.simulation.patches.references import find_references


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
