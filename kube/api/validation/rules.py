"""Defines ``KindValidators``, which holds the validators of one kind, and helpers that build update validators."""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec import Struct, field

from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta_update

Create = Callable[[Any, Field], None]
Update = Callable[[Any, Any, Field], None]


def make_update_validator_from_create(create: Create, *, any_finalizer: bool = False) -> Update:
    """Returns an update validator that checks the metadata changes and then validates the object as on create."""

    def validate_update(new: Any, old: Any, field: Field) -> None:
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=any_finalizer)
        create(new, field)

    return validate_update


def chain_create_and_update_validators(create: Create, update: Update) -> Update:
    """Returns an update validator that runs ``create`` and then ``update``, as upstream does for some kinds."""

    def validate_update(new: Any, old: Any, field: Field) -> None:
        create(new, field)
        update(new, old, field)

    return validate_update


def validate_metadata_only(new: Any, old: Any, field: Field) -> None:
    """Validates only the metadata changes of an update."""
    validate_object_meta_update(new.metadata, old.metadata, field)


class KindValidators(Struct, frozen=True):
    """The validators of one kind, called as ``create(obj, field)``, ``update(new, old, field)`` and
    ``subresources[name](new, old, field)``.

    ``update`` is None for kinds that can only be created, such as Bindings.
    """

    create: Create
    update: Update | None = None
    subresources: Mapping[str, Update] = field(default_factory=dict)
