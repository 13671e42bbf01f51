"""What functions get in place of the values that are missing or don't fit their class."""

from contextvars import copy_context
from typing import Annotated

import pytest
from msgspec import UNSET, Meta, inspect

from kube import CustomResource, Model
from kube.client.classes import codec
from kube.client.classes.incomplete import build_placeholder, intersect
from kube.client.classes.unchecked import UncheckedDecoder


class Limit(Model):
    rate: Annotated[int, Meta(le=1)]
    burst: int = 5
    note: str | None = "none"


class Box[T](Model):
    item: T


class Spec(Model):
    limit: Limit | None = None
    limits: dict[str, Limit] | None = None
    box: Box[int] | None = None
    size: int = 0


class Gate(CustomResource, group="example.com"):
    spec: Spec


@pytest.mark.parametrize(
    ("tree", "spec", "misfit"),
    [
        ({"limit": {"rate": 2, "burst": 3}}, Spec(limit=Limit(rate=2, burst=3)), "limit.rate"),
        (
            {"limit": {"rate": None, "burst": None, "note": None}},
            Spec(limit=Limit(rate=UNSET, note=None)),
            "limit.rate",
        ),
        ({"limits": {"a": {}}}, Spec(limits={"a": Limit(rate=UNSET)}), "limits.rate"),
        ({"box": {"item": "a"}}, Spec(box=Box(item="a")), "box.item"),
        ({"limit": 1}, Spec(limit=1), "limit"),
        ({"limits": 1}, Spec(limits=1), "limits"),
        ({"size": [1]}, Spec(size=[1]), "size"),
        ({"size": {"a": 1}}, Spec(size={"a": 1}), "size"),
    ],
)
def test_an_unfit_value_is_passed_on_and_listed_once(tree, spec, misfit):
    decoder = UncheckedDecoder()
    assert decoder.decode(Gate, {"metadata": {}, "spec": tree}).spec == spec
    assert [each.path for each in decoder.misfits] == [f".spec.{misfit}"]


@pytest.mark.parametrize(
    ("annotation", "zero", "other"),
    [
        (Limit, Limit(rate=0), Limit(rate=9999, burst=9999, note="1")),
        (list[int], [], [0]),
        (dict[str, int], {}, {"1": 0}),
    ],
)
def test_the_two_placeholders_have_the_right_type_and_differ_in_every_part(annotation, zero, other):
    info = inspect.type_info(annotation)
    assert (build_placeholder(info), build_placeholder(info, is_zero=False)) == (zero, other)


def test_two_conversions_keep_what_they_share_also_in_a_new_object():
    first, second = {"new": {"a": 1, "b": 0}, "items": None}, {"new": {"a": 1, "b": 9}, "items": [{}]}
    assert intersect(first, second) == {"new": {"a": 1}}


def test_other_objects_are_decoded_as_usual_beside_an_unfit_one():
    context = copy_context()
    context.run(codec.FALLBACK_DECODERS.set, {"unfit": UncheckedDecoder().decode})
    tree = {"metadata": {"uid": "other"}, "spec": {"size": None}}
    assert context.run(codec.decode_tree, Gate, tree).spec == Spec()
