"""``Field``, which represents the field being validated and offers the most common checks.

Every validator has the signature ``validate_x(value, field)`` and reports errors to ``field``, using
upstream's messages. ``str(field)`` is the path that each message starts with. Warnings work the same way.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from functools import cache
from typing import Any, Final

import msgspec

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.internal_form import prepare_value_for_error_message
from kube.apimachinery import field
from kube.apimachinery.field import FieldError, GoNamedString, Path
from kube.apimachinery.names import exceeds_utf8_byte_limit
from kube.base.concurrency.cost import charge_loop_work_budget

IMMUTABLE: Final = "field is immutable"
COST_PER_ITEM: Final = 100
"""The estimated CPU time to validate one list item or map entry, in the units of `kube.base.concurrency.cost`."""
NEGATIVE: Final = "must be greater than or equal to 0"


class Field(Path, frozen=True, gc=False):
    """The path of a value within an object. All fields of an object share the same error and warning lists.

    ``Field()`` is the root of the object.
    """

    name: str | int | tuple[str] = ""
    parent: Path | None = None
    errors: list[FieldError] = msgspec.field(default_factory=list)
    warnings: list[str] = msgspec.field(default_factory=list)
    features: EnabledFeatureGates = LATEST
    """The server's feature gates. Pass them to a memoized validator as an argument, to make them part of its
    cache key.
    """

    def child(self, name: str, *more: str) -> Field:
        child = Field(name, self, self.errors, self.warnings, self.features)
        return child.child(*more) if more else child

    def index(self, index: int) -> Field:
        charge_loop_work_budget(COST_PER_ITEM)
        return Field(index, self, self.errors, self.warnings, self.features)

    def key(self, key: str) -> Field:
        charge_loop_work_budget(COST_PER_ITEM)
        return Field((key,), self, self.errors, self.warnings, self.features)

    def iter_items[T](self, values: Iterable[T]) -> Iterable[tuple[Field, T]]:
        """Returns a ``(field, item)`` pair for each list item."""
        if not values:
            return ()
        items, errors, warnings, features = tuple(values), self.errors, self.warnings, self.features
        charge_loop_work_budget(COST_PER_ITEM * len(items))
        return [(Field(i, self, errors, warnings, features), value) for i, value in enumerate(items)]

    def iter_attribute_paths_and_values(self, struct: Any, *attributes: str) -> Iterator[tuple[Field, Any]]:
        """Returns a ``(field, value)`` pair for each of the given struct attributes."""
        names = _json_names_by_attribute(struct.__class__)
        return ((self.child(names[attribute]), getattr(struct, attribute)) for attribute in attributes)

    def non_null_attributes_with_paths(self, struct: Any, *attributes: str) -> list[tuple[Field, Any]]:
        """Returns a ``(field, value)`` pair for each of the given attributes that is not None."""
        return [
            (self._attribute(struct, attribute), value)
            for attribute in attributes
            if (value := getattr(struct, attribute)) is not None
        ]

    def _attribute(self, struct: Any, attribute: str) -> Field:
        return self.child(_json_names_by_attribute(struct.__class__)[attribute])

    def _report(self, error: Callable[..., FieldError], *arguments: Any) -> None:
        self.errors.append(error(self, *map(prepare_value_for_error_message, arguments)))

    def add_error(self, error: FieldError) -> None:
        """Records an existing FieldError."""
        self._report(lambda _: error)

    def warn(self, text: str, *, with_path: bool = True) -> None:
        """Records a warning, prefixed with the field's path unless ``with_path`` is False."""
        self.warnings.append(f"{self}: {text}" if with_path else text)

    def report_invalid(self, value: object, *details: str, named: bool = False) -> None:
        """Records one "Invalid value" error for each message in ``details``. Set ``named`` if the value's Go
        type is a named string type such as ``v1.Protocol``, which is printed differently.
        """
        shown_value = GoNamedString(value) if named else value
        for detail in details:
            self._report(field.invalid, shown_value, detail)

    def required(self, detail: str = "") -> None:
        self._report(field.required, detail)

    def forbidden(self, detail: str) -> None:
        self._report(field.forbidden, detail)

    def add_not_supported_error(self, value: object, supported: Iterable[str], *, named: bool = True) -> None:
        """Records an "Unsupported value" error.

        Set ``named=False`` if the field's Go type is ``string``, not a named type such as ``v1.Protocol``.
        Upstream quotes the two differently.
        """
        shown_value = GoNamedString(value) if named and isinstance(value, str) else value
        self._report(field.not_supported, shown_value, supported)

    def duplicate(self, value: object, detail: str = "") -> None:
        self._report(field.duplicate, value, detail)

    def not_found(self, value: object, detail: str = "") -> None:
        self._report(field.not_found, value, detail)

    def too_long(self, max_bytes: int) -> None:
        self._report(field.too_long, max_bytes)

    def add_too_many_error(self, actual: int, most: int) -> None:
        self._report(field.too_many, actual, most)

    def internal_error(self, error: Exception) -> None:
        self._report(field.internal_error, error)

    def check[T](self, value: T, complaints: Callable[[T], Iterable[str]]) -> None:
        """Validates the value and records each error message. ``complaints`` is the validator function, such
        as ``names.check_label_key``.
        """
        if found := complaints(value):
            self.report_invalid(value, *found)

    def check_with_single_joined_error[T](
        self, value: T, complaints: Callable[[T], Sequence[str]], prefix: str = ""
    ) -> bool:
        """Runs the validator function ``complaints`` and joins its messages into a single error. Returns
        whether the value is valid.
        """
        if found := complaints(value):
            self.report_invalid(value, prefix + ",".join(found))
        return not found

    def validate_each_item[T](self, values: Iterable[T], complaints: Callable[[T], Iterable[str]]) -> None:
        for at, value in self.iter_items(values):
            at.check(value, complaints)

    def validate_each[T](self, values: Iterable[T], validate: Callable[[T, Field], None]) -> None:
        for at, value in self.iter_items(values):
            validate(value, at)

    def check_required[T](self, value: T, complaints: Callable[[T], Iterable[str]], detail: str = "") -> None:
        """Reports an error if the value is unset. Otherwise reports the errors that the validator function
        ``complaints`` returns.
        """
        if value:
            self.check(value, complaints)
        else:
            self.required(detail)

    def require_one_of(self, value: str, supported: Sequence[str], *, named: bool = True) -> None:
        if value not in supported:
            if value:
                self.add_not_supported_error(value, supported, named=named)
            else:
                self.required()

    def check_enum(self, value: str | None, supported: Sequence[str], *, named: bool = True) -> None:
        """Reports an error unless the value is None or one of ``supported``."""
        if value is not None and value not in supported:
            self.add_not_supported_error(value, supported, named=named)

    def check_unique[T](self, value: T, seen: set[T]) -> None:
        """Reports a duplicate if the value is in ``seen``, then adds it to ``seen``."""
        if value in seen:
            self.duplicate(value)
        seen.add(value)

    def check_max_items(self, values: Sized, most: int) -> None:
        if len(values) > most:
            self.add_too_many_error(len(values), most)

    def check_max_bytes(self, text: str, most: int) -> None:
        if exceeds_utf8_byte_limit(text, most):
            self.too_long(most)

    def check_non_negative(self, number: int | None) -> None:
        if number is not None and number < 0:
            self.report_invalid(number, NEGATIVE)

    # The following methods take a struct and the Python names of its attributes.

    def require_attributes(self, struct: Any, *attributes: str) -> None:
        for attribute in attributes:
            if not getattr(struct, attribute):
                self._attribute(struct, attribute).required()

    def check_enum_attributes(self, struct: Any, *, named: bool = True, **choices: Sequence[str]) -> None:
        """Report each attribute whose value is set, but is not among its choices."""
        for attribute, supported in choices.items():
            value = getattr(struct, attribute)
            if value is not None and value not in supported:
                self._attribute(struct, attribute).add_not_supported_error(value, supported, named=named)

    def check_attributes_if_set(self, struct: Any, **checks: Callable[[Any], Iterable[str]]) -> None:
        """Runs the given check on each attribute that differs from its default."""
        empty = _default_instance(struct.__class__)
        for attribute, check in checks.items():
            value = getattr(struct, attribute)
            if value != getattr(empty, attribute) and (found := check(value)):
                self._attribute(struct, attribute).report_invalid(value, *found)

    def check_non_negative_attributes(self, struct: Any, *attributes: str) -> None:
        """Reports each of the given attributes that is negative."""
        for attribute in attributes:
            number = getattr(struct, attribute)
            if number is not None and number < 0:
                self._attribute(struct, attribute).report_invalid(number, NEGATIVE)

    def check_immutable(self, new: object, old: object, *attributes: str) -> None:
        """Reports an error if the value changed. If ``attributes`` are given, compares only those."""
        if not attributes:
            if not semantic_equal(new, old):
                self.report_invalid(new, IMMUTABLE)
            return
        for attribute in attributes:
            value = getattr(new, attribute)
            if not semantic_equal(value, getattr(old, attribute)):
                self._attribute(new, attribute).report_invalid(value, IMMUTABLE)


@cache
def _default_instance(cls: Any) -> Any:
    return cls()


@cache
def _json_names_by_attribute(cls: Any) -> dict[str, str]:
    return dict(zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True))


def passes_validation(
    validator: Callable[..., None], *values: Any, features: EnabledFeatureGates = LATEST
) -> bool:
    """Returns whether the validator reports no errors or warnings for the values."""
    found = _run_validator(validator, values, features)
    return not (found.errors or found.warnings)


def collect_errors(
    validator: Callable[..., None], *values: Any, features: EnabledFeatureGates = LATEST
) -> list[FieldError]:
    """Runs the validator on top-level objects and returns its errors."""
    return _run_validator(validator, values, features).errors


def collect_warnings(check: Callable[..., None], *values: Any) -> list[str]:
    """Runs the check on top-level objects and returns its warnings."""
    return _run_validator(check, values, LATEST).warnings


def _run_validator(
    validator: Callable[..., None], values: tuple[Any, ...], features: EnabledFeatureGates
) -> Field:
    whole = Field(features=features)
    validator(*values, whole)
    return whole
