"""A field that is being validated, and the few checks that most fields need.

Every validator has the shape ``validate_x(value, field)``: it looks at the value and reports what is wrong with it to
the field, in upstream's words. ``str(field)`` is the path that the message begins with. Warnings are found in the same
way.

Nearly every object is valid, and a path is only needed for a message. So ``errors_of`` first runs the validator with a
field that has no path and stops at the first error. Only if there is one, it runs the validator again with paths.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from functools import cache
from itertools import repeat
from typing import Any, Final, TypeVar

import msgspec

from kube.api.releases.features import LATEST, Features
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.internal_form import shown
from kube.apimachinery import field
from kube.apimachinery.field import FieldError, NamedText, Path
from kube.apimachinery.names import longer_than
from kube.base.cost import Work, current_work, spend

T = TypeVar("T")

IMMUTABLE: Final = "field is immutable"
PART: Final = 100
"""The work for an element or an entry, see `kube.base.cost`."""
NEGATIVE: Final = "must be greater than or equal to 0"


class Field(Path, frozen=True, gc=False):
    """The place of a value in its object. All fields of one object share the lists of errors and warnings.

    ``Field()`` is the object as a whole.
    """

    name: str | int | tuple[str] = ""
    parent: Path | None = None
    errors: list[FieldError] = msgspec.field(default_factory=list)
    warnings: list[str] = msgspec.field(default_factory=list)
    features: Features = LATEST
    """Those of the server. A memoized check that reads them needs them as an argument."""

    def child(self, name: str, *more: str) -> Field:
        child = Field(name, self, self.errors, self.warnings, self.features)
        return child.child(*more) if more else child

    def index(self, index: int) -> Field:
        spend(PART)
        return Field(index, self, self.errors, self.warnings, self.features)

    def key(self, key: str) -> Field:
        spend(PART)
        return Field((key,), self, self.errors, self.warnings, self.features)

    def each(self, values: Iterable[T]) -> Iterable[tuple[Field, T]]:
        """The elements of a list, each with its field."""
        return ((self.index(i), value) for i, value in enumerate(values))

    def members(self, struct: Any, *attributes: str) -> Iterator[tuple[Field, Any]]:
        """The values of some attributes of a struct, each with its field."""
        names = _wire_names(struct.__class__)
        return ((self.child(names[attribute]), getattr(struct, attribute)) for attribute in attributes)

    def given(self, struct: Any, *attributes: str) -> list[tuple[Field, Any]]:
        """The ``members`` that are not None."""
        return [(at, value) for at, value in self.members(struct, *attributes) if value is not None]

    def _report(self, error: Callable[..., FieldError], *arguments: Any) -> None:
        self.errors.append(error(self, *map(shown, arguments)))

    def add(self, error: FieldError) -> None:
        """An error that was made elsewhere."""
        self._report(lambda _: error)

    def warn(self, text: str, *, with_path: bool = True) -> None:
        """A warning, which begins with the path unless its text names the field."""
        self.warnings.append(f"{self}: {text}" if with_path else text)

    def invalid(self, value: object, *details: str, named: bool = False) -> None:
        """One error for each detail. ``named`` says that the text has a type of its own upstream."""
        shown_value = NamedText(value) if named else value
        for detail in details:
            self._report(field.invalid, shown_value, detail)

    def required(self, detail: str = "") -> None:
        self._report(field.required, detail)

    def forbidden(self, detail: str) -> None:
        self._report(field.forbidden, detail)

    def not_supported(self, value: object, supported: Iterable[str], *, named: bool = True) -> None:
        """Most fields with a few supported values have a type of their own upstream. ``named`` says so."""
        shown_value = NamedText(value) if named and isinstance(value, str) else value
        self._report(field.not_supported, shown_value, supported)

    def duplicate(self, value: object, detail: str = "") -> None:
        self._report(field.duplicate, value, detail)

    def not_found(self, value: object, detail: str = "") -> None:
        self._report(field.not_found, value, detail)

    def too_long(self, max_bytes: int) -> None:
        self._report(field.too_long, max_bytes)

    def too_many(self, actual: int, most: int) -> None:
        self._report(field.too_many, actual, most)

    def internal_error(self, error: Exception) -> None:
        self._report(field.internal_error, error)

    def check(self, value: T, complaints: Callable[[T], Iterable[str]]) -> None:
        """``complaints`` is a check of ``names``, such as ``label_key``."""
        if found := complaints(value):
            self.invalid(value, *found)

    def check_joined(self, value: T, complaints: Callable[[T], Sequence[str]], prefix: str = "") -> bool:
        """As ``check``, with one error for all complaints. Returns whether the value is valid."""
        if found := complaints(value):
            self.invalid(value, prefix + ",".join(found))
        return not found

    def check_each(self, values: Iterable[T], complaints: Callable[[T], Iterable[str]]) -> None:
        for at, value in self.each(values):
            at.check(value, complaints)

    def validate_each(self, values: Iterable[T], validate: Callable[[T, Field], None]) -> None:
        for at, value in self.each(values):
            validate(value, at)

    def check_required(self, value: T, complaints: Callable[[T], Iterable[str]], detail: str = "") -> None:
        """The value must be set, and pass the check."""
        if value:
            self.check(value, complaints)
        else:
            self.required(detail)

    def one_of(self, value: str, supported: Sequence[str], *, named: bool = True) -> None:
        if value not in supported:
            if value:
                self.not_supported(value, supported, named=named)
            else:
                self.required()

    def choice(self, value: str | None, supported: Sequence[str], *, named: bool = True) -> None:
        """The value must be None, or one of ``supported``."""
        if value is not None and value not in supported:
            self.not_supported(value, supported, named=named)

    def unique(self, value: T, seen: set[T]) -> None:
        """The value may not be in ``seen``, and is added to it."""
        if value in seen:
            self.duplicate(value)
        seen.add(value)

    def max_items(self, values: Sized, most: int) -> None:
        if len(values) > most:
            self.too_many(len(values), most)

    def max_bytes(self, text: str, most: int) -> None:
        if longer_than(text, most):
            self.too_long(most)

    def not_negative(self, number: int | None) -> None:
        if number is not None and number < 0:
            self.invalid(number, NEGATIVE)

    # These methods name the fields of a struct by their attributes.

    def require(self, struct: Any, *attributes: str) -> None:
        for at, value in self.members(struct, *attributes):
            if not value:
                at.required()

    def supported(self, struct: Any, *, named: bool = True, **choices: Sequence[str]) -> None:
        """Report each attribute whose value is set, but is not among its choices."""
        for (at, value), supported in zip(self.members(struct, *choices), choices.values(), strict=True):
            at.choice(value, supported, named=named)

    def check_members(self, struct: Any, **checks: Callable[[Any], Iterable[str]]) -> None:
        """Checks the text of each field that is not absent."""
        empty = _empty(struct.__class__)
        for (at, value), (attribute, check) in zip(
            self.members(struct, *checks), checks.items(), strict=True
        ):
            if value != getattr(empty, attribute):
                at.check(value, check)

    def counters(self, struct: Any, *attributes: str) -> None:
        """None of the attributes may be negative."""
        for at, number in self.members(struct, *attributes):
            at.not_negative(number)

    def immutable(self, new: object, old: object, *attributes: str) -> None:
        """The value may not change. Where attributes are given, only these may not change."""
        if not attributes:
            if not semantic_equal(new, old):
                self.invalid(new, IMMUTABLE)
            return
        for attribute, (at, value) in zip(attributes, self.members(new, *attributes), strict=True):
            at.immutable(value, getattr(old, attribute))


@cache
def _empty(cls: Any) -> Any:
    return cls()


@cache
def _wire_names(cls: Any) -> dict[str, str]:
    return dict(zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True))


class _FaultError(Exception):
    """The object has at least one error."""


class _Pathless(Field, frozen=True, gc=False):
    """Stands for every field of an object. It costs no allocation, and raises _FaultError at the first error."""

    work: Work = msgspec.field(default_factory=current_work)
    """The cost of the whole check. Reading it here is faster than calling ``spend``."""

    def child(self, *_: str) -> Field:
        return self

    def index(self, _: int) -> Field:
        self.work.spend(PART)
        return self

    def key(self, _: str) -> Field:
        self.work.spend(PART)
        return self

    def each(self, values: Iterable[T]) -> Iterable[tuple[Field, T]]:
        if not values:
            return ()  # `repeat` is an endless iterator
        if values.__class__ in _SIZED or isinstance(values, Sized):  # the second check is slow
            self.work.spend(PART * len(values))
        return zip(repeat(self), values)

    def _report(self, *_: Any) -> None:
        raise _FaultError

    def warn(self, *_: Any, **__: Any) -> None:
        raise _FaultError


_SIZED: Final = (tuple, list)


def is_sound(validator: Callable[..., None], *values: Any, features: Features = LATEST) -> bool:
    """Whether a validator has no errors and no warnings to report about the values."""
    try:
        validator(*values, _Pathless(features=features))
    except _FaultError:
        return False
    return True


def errors_of(validator: Callable[..., None], *values: Any, features: Features = LATEST) -> list[FieldError]:
    """The errors that a validator reports about the values, which are whole objects."""
    try:
        validator(*values, _Pathless(features=features))
    except _FaultError:
        return _checked(validator, *values, features=features).errors
    return []


def warnings_of(check: Callable[..., None], *values: Any) -> list[str]:
    """The warnings that a check reports about the values, which are whole objects."""
    return [] if is_sound(check, *values) else _checked(check, *values).warnings


def _checked(validator: Callable[..., None], *values: Any, features: Features = LATEST) -> Field:
    whole = Field(features=features)
    validator(*values, whole)
    return whole
