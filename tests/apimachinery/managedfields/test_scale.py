"""The managed fields of a scale, and what becomes of those of its object."""

import pytest

from kube.apimachinery.managedfields.manager import Entries, ManagedFieldsState
from kube.apimachinery.managedfields.scale import (
    API_VERSION,
    REPLICAS,
    managed_fields_after_scale_write,
    managed_fields_for_scale,
)
from kube.apimachinery.managedfields.updater import FieldManagerIdentity, OwnedFields

PATHS = {"apps/v1": REPLICAS}
OTHER = ("f:spec", "f:paused")


def entries(version: str, **appliers: tuple) -> Entries:
    state = ManagedFieldsState()
    for name, fields in appliers.items():
        state.owners[FieldManagerIdentity(name, "Apply")] = OwnedFields(frozenset(fields), version, True)
    return state.to_entries()


def test_a_scale_shows_the_managers_of_the_replicas():
    held = entries("apps/v1", a=(REPLICAS, OTHER), b=(OTHER,))
    assert managed_fields_for_scale(held, PATHS) == entries(API_VERSION, a=(REPLICAS,))


@pytest.mark.parametrize(
    ("scale", "after"),
    [
        ({"a": (REPLICAS,)}, {"a": (REPLICAS, OTHER)}),
        ({"a": (REPLICAS,), "b": (REPLICAS,)}, {"a": (REPLICAS, OTHER), "b": (REPLICAS,)}),
        ({"c": (REPLICAS,)}, {"a": (OTHER,), "c": (REPLICAS,)}),
    ],
    ids=["one is left", "nothing changes", "another takes over"],
)
def test_the_object_follows_its_scale(scale, after):
    held = entries("apps/v1", a=(REPLICAS, OTHER), b=(REPLICAS,))
    assert managed_fields_after_scale_write(held, entries(API_VERSION, **scale), "apps/v1", PATHS) == entries(
        "apps/v1", **after
    )
