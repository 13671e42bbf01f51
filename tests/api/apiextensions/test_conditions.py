"""The names that definitions get, and the conditions that say so."""

from msgspec.structs import replace

from kube.api.apiextensions.conditions import compute_crd_status
from kube.api.types.apiextensions_v1 import (
    CustomResourceDefinition,
    CustomResourceDefinitionNames,
    CustomResourceDefinitionSpec,
)

NAMES = CustomResourceDefinitionNames(plural="cats", singular="cat", kind="Cat", list_kind="CatList")


def settled(
    definition: CustomResourceDefinition, names: CustomResourceDefinitionNames
) -> CustomResourceDefinition:
    """The definition with these names, as the API server leaves it."""
    changed = replace(definition, spec=CustomResourceDefinitionSpec(names=names))
    return replace(changed, status=compute_crd_status(changed, [definition], 0.0))


def test_a_later_short_name_can_not_be_the_singular_name() -> None:
    made = settled(CustomResourceDefinition(), NAMES)
    assert [(each.type, each.status) for each in made.status.conditions] == [
        ("NamesAccepted", "True"),
        ("Established", "True"),
    ]
    changed = settled(made, replace(NAMES, short_names=("cat",)))
    assert changed.status.accepted_names == NAMES
    assert changed.status.conditions[0].message == '"cat" is already in use'


def test_conditions_that_a_client_has_removed_return_with_the_next_change_of_names() -> None:
    made = settled(CustomResourceDefinition(), NAMES)
    bare = replace(made, status=replace(made.status, conditions=()))
    assert compute_crd_status(bare, [bare], 0.0) is bare.status
    assert len(settled(bare, replace(NAMES, short_names=("c",))).status.conditions) == 2
