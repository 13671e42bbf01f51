"""Runs tables of changes: each row has a change and the errors of the changed object, or of the change
itself.
"""

from collections.abc import Callable, Mapping
from typing import Any

import pytest

from kube.api.validation import validate, validate_update
from tests.both_lists import move_to_init_containers


@pytest.fixture
def faults(build) -> Callable[..., list[str]]:
    """``faults(type, tree, changes)``: the errors of creating the changed object. Init containers must get the same."""

    def faults(cls: type, tree: Any, changes: Mapping[str, Any]) -> list[str]:
        obj = build(cls, tree, changes)
        errors = [str(error) for error in validate(obj)]
        if moved := move_to_init_containers(obj):
            expected = [
                each.replace("spec.containers[", "spec.initContainers[")
                for each in errors
                if "spec.containers[" in each
            ]
            assert {each for each in expected if each not in map(str, validate(moved))} == set()
        return errors

    return faults


@pytest.fixture
def update_faults(build) -> Callable[..., list[str]]:
    """``update_faults(type, tree, before, after, subresource)``: the errors of changing one into the
    other.
    """

    def update_faults(
        cls: type, tree: Any, before: Mapping[str, Any], after: Mapping[str, Any], subresource: str = ""
    ) -> list[str]:
        new, old = build(cls, tree, after), build(cls, tree, before)
        return [str(error) for error in validate_update(new, old, subresource)]

    return update_faults
