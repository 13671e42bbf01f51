"""Validates values against their schema. The error messages and their order match upstream's validator.

An update may keep values that were already invalid (ratcheting, KEP-4008): errors in unchanged values are
dropped. The behavior follows k8s.io/kube-openapi/pkg/validation/validate and apiextensions-apiserver's
pkg/apiserver/validation (ratcheting.go).
"""

from collections.abc import Iterable, Iterator, Mapping
from operator import itemgetter
from typing import Any, Final

from kube.api.apiextensions.correlation import NEVER_RATCHETED, OldNewValuePair, is_unchanged
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.validation_base.field import COST_PER_ITEM
from kube.apimachinery import field
from kube.apimachinery.gofmt import format_number, quote
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.serializer import encode, is_json_equal
from kube.base.concurrency.cost import charge_loop_work_budget

_INT32: Final = range(-(2**31), 2**31)
_INT64: Final = range(-(2**63), 2**63)
_FLOAT32_OVERFLOW_THRESHOLD: Final = 2**128 - 2**103
"""The smallest number that rounds to infinity as a float32."""
_JSON_TYPE_NAMES: Final[Mapping[type, str]] = frozendict(
    {
        str: "string",
        bool: "boolean",
        int: "integer",
        float: "number",
        list: "array",
        dict: "object",
    }
)
_FORMATS: Final = frozendict({"integer": "int64", "number": "float64"})
"""The format that upstream's error messages use for each numeric type."""


class SchemaErrors(dict[str, field.FieldError]):
    """The validation errors of an object, keyed by message so that duplicates are reported once.

    ``root`` is the prefix of all field paths, and is empty for a whole object.
    """

    def __init__(self, root: str = "") -> None:
        super().__init__()
        self.root = root

    def field_path(self, path: str) -> field.Path:
        path = path.removeprefix(".")
        return field.Path(f"{self.root}.{path}" if self.root and path else self.root or path or "<nil>")

    def add(
        self,
        path: str,
        message: str,
        value: object,
        type_: field.FieldErrorType = field.FieldErrorType.INVALID,
    ) -> None:
        if message not in self:
            self[message] = field.FieldError(type_, str(self.field_path(path)), value, message)

    def add_without_path(self, message: str) -> None:
        """Adds an error that has no field path."""
        self.add("", message, "")

    def merge(self, others: SchemaErrors) -> None:
        for key, error in others.items():
            self.setdefault(key, error)

    def add_errors_of_best_alternative(self, failures: Iterable[tuple[int, SchemaErrors]]) -> int:
        """Adds the errors of the anyOf or oneOf alternative that passed the most checks. Returns how many
        checks it passed.
        """
        count, errors = max(failures, key=itemgetter(0))
        self.merge(errors)
        return count


def validate(
    value: JsonTree,
    schema: StructuralSchema,
    path: str,
    errors: SchemaErrors,
    old: OldNewValuePair | None = None,
) -> int:
    """Adds a value's errors to ``errors``, and returns the number of checks that passed. The count identifies
    the closest match when all alternatives of an anyOf or oneOf fail.
    """
    if old is not None and is_unchanged(value, old.old, schema):
        return 1
    kind = type(value)
    passed = _validate_value_type(value, schema, path, errors) if schema.types or schema.format else -1
    if value is None:
        _validate_enum_value(value, schema, path, errors)
        return abs(passed)
    passed += 5
    if schema.has_composition_keywords:
        passed += _validate_schema_combinators(value, schema, path, errors)
    if kind is str:
        passed += _validate_string_value(value, schema, path, errors)
    elif kind is int or kind is float:
        passed += _check_number(value, schema, path, errors)
    elif kind is list:
        passed += _validate_list_value(value, schema, path, errors, old)
    if schema.source.enum:
        _validate_enum_value(value, schema, path, errors)
    if kind is dict:
        passed += _validate_object_value(value, schema, path, errors, old)
    return passed


def _report_wrong_type(path: str, wanted: str, value: str, errors: SchemaErrors) -> None:
    message = f"{path} in body must be of type {wanted}: {quote(value)}"
    errors.add(path, message, value, field.FieldErrorType.TYPE_INVALID)


def _validate_value_type(value: JsonTree, schema: StructuralSchema, path: str, errors: SchemaErrors) -> int:
    types, kind = schema.types, type(value)
    if value is None:
        if not types or schema.nullable:
            return 1
        _report_wrong_type(path, ",".join(types), "null", errors)
        return 0
    name = _JSON_TYPE_NAMES[kind]
    if name in types or (kind is int and "number" in types):
        return 1
    if schema.format:
        if kind is not str and kind is not list:
            _report_wrong_type(path, schema.format, _FORMATS.get(name, ""), errors)
            return 0
        if "number" not in types and "integer" not in types:
            return 1
    _report_wrong_type(path, ",".join(types), name, errors)
    return 0


def _validate_enum_value(value: JsonTree, schema: StructuralSchema, path: str, errors: SchemaErrors) -> None:
    """Checks a value against the schema's enum. As upstream, null never matches."""
    allowed = schema.enum
    if not allowed or (value is not None and any(is_json_equal(value, each) for each in allowed)):
        return
    texts = [each if isinstance(each, str) else encode(each).decode() for each in allowed]
    errors.setdefault(f"{path} enum", field.not_supported(errors.field_path(path), value, texts))


def _validate_string_value(value: str, schema: StructuralSchema, path: str, errors: SchemaErrors) -> int:
    source = schema.source
    if source.max_length is not None and len(value) > source.max_length:
        errors.setdefault(f"{path} length", field.too_long(errors.field_path(path), source.max_length))
    elif source.min_length is not None and len(value) < source.min_length:
        errors.add(path, f"{path} in body should be at least {source.min_length} chars long", value)
    elif source.pattern and (complaint := _pattern_mismatch_message(value, schema)):
        errors.add(path, f"{path} in body should match '{complaint}'", value)
    if schema.format_checker is None:
        return 1
    if not schema.format_checker(value):
        _report_wrong_type(path, schema.format, value, errors)
    return 2


def _pattern_mismatch_message(value: str, schema: StructuralSchema) -> str:
    """Returns "" if the value matches the schema's pattern. Otherwise returns the pattern, for use in the
    error message.
    """
    pattern = schema.pattern
    if isinstance(pattern, str):
        return f"{schema.source.pattern}, but pattern is invalid: {pattern}"
    charge_loop_work_budget(len(value) * pattern.size // 100)
    return "" if pattern.matches(value) else schema.source.pattern


def _check_number(value: float, schema: StructuralSchema, path: str, errors: SchemaErrors) -> int:
    source, is_integer = schema.source, type(value) is int
    if _is_out_of_range(value, schema):
        form = f"with format {schema.format}" if schema.format else "(default format)"
        errors.add_without_path(f"Checked value must be of type {schema.types[0]} {form} in {path}")

    def truncate_limit_if_integer(limit: float) -> float:
        """Truncates the limit to an integer if the value being checked is an integer."""
        return int(limit) if is_integer else limit

    if source.multiple_of is not None:
        factor = truncate_limit_if_integer(source.multiple_of)
        if factor <= 0:
            errors.add(
                path,
                f"factor MultipleOf declared for {path} must be positive: {format_number(factor)}",
                factor,
            )
        elif not _is_multiple(value, factor):
            errors.add(path, f"{path} in body should be a multiple of {format_number(factor)}", value)
    if source.minimum is not None:
        least = truncate_limit_if_integer(source.minimum)
        if value < least or (source.exclusive_minimum and value == least):
            words = "greater than" if source.exclusive_minimum else "greater than or equal to"
            errors.add(path, f"{path} in body should be {words} {format_number(least)}", value)
    if source.maximum is not None:
        most = truncate_limit_if_integer(source.maximum)
        if value > most or (source.exclusive_maximum and value == most):
            words = "less than" if source.exclusive_maximum else "less than or equal to"
            errors.add(path, f"{path} in body should be {words} {format_number(most)}", value)
    return 2


def _is_out_of_range(value: float, schema: StructuralSchema) -> bool:
    if schema.types == ("integer",):
        return int(value) not in (_INT32 if schema.format == "int32" else _INT64) or value != int(value)
    return schema.format == "float" and abs(value) >= _FLOAT32_OVERFLOW_THRESHOLD


def _is_multiple(value: float, factor: float) -> bool:
    """Returns whether ``value`` is a multiple of ``factor``. As upstream, floats may have a relative error of 1e-9."""
    if isinstance(value, int):
        return value % factor == 0
    times = 1 / factor * value if factor < 1 else value / factor
    return abs(times) < 2**53 and abs(times - round(times)) <= 1e-9 * abs(round(times))


def _validate_list_value(
    value: list[Any], schema: StructuralSchema, path: str, errors: SchemaErrors, old: OldNewValuePair | None
) -> int:
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    source, items, passed = schema.source, schema.items, 2
    if items is not None:
        for index, item in enumerate(value):
            before = None if old is None else old.element(index)
            passed += validate(item, items, f"{path}[{index}]", errors, before)
    if source.min_items is not None and len(value) < source.min_items:
        errors.add(path, f"{path} in body should have at least {source.min_items} items", len(value))
    if source.max_items is not None and len(value) > source.max_items:
        errors.setdefault(
            f"{path} items", field.too_many(errors.field_path(path), len(value), source.max_items)
        )
    return passed


def _validate_object_value(
    value: dict[str, Any],
    schema: StructuralSchema,
    path: str,
    errors: SchemaErrors,
    old: OldNewValuePair | None,
) -> int:
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    source, properties, passed = schema.source, schema.source.properties, 1
    if source.min_properties is not None and len(value) < source.min_properties:
        errors.add(
            path, f"{path} in body should have at least {source.min_properties} properties", len(value)
        )
    if source.max_properties is not None and len(value) > source.max_properties:
        errors.setdefault(
            f"{path} properties", field.too_many(errors.field_path(path), len(value), source.max_properties)
        )
    for name, item in value.items():
        child = schema.child(name)
        if child is not None:
            is_first = not path and name in properties
            before = None if old is None or (not path and name in NEVER_RATCHETED) else old.field(name)
            passed += validate(item, child, name if is_first else f"{path}.{name}", errors, before)
        elif source.additional_properties is False:
            errors.add(path, f"{path}.{name} in body is a forbidden property", name)
    for name in source.required:
        if name not in value:
            errors.setdefault(f"{path}.{name} required", field.required(errors.field_path(f"{path}.{name}")))
    return passed


def _validate_schema_combinators(
    value: JsonTree, schema: StructuralSchema, path: str, errors: SchemaErrors
) -> int:
    """Checks ``allOf``, ``anyOf``, ``oneOf`` and ``not``."""

    def validate_alternatives(alternatives: Iterable[StructuralSchema]) -> Iterator[tuple[int, SchemaErrors]]:
        for alternative in alternatives:
            found = SchemaErrors(errors.root)
            # Pass no old value. Ratcheting would let an unchanged value match every subschema, even under
            # ``not``.
            yield validate(value, alternative, path, found), found

    passed = 0
    if schema.any_of:
        failures: list[tuple[int, SchemaErrors]] = []
        for count, found in validate_alternatives(schema.any_of):
            if not found:
                passed += count
                break
            failures.append((count, found))
        else:
            errors.add_without_path(f"{quote(path)} must validate at least one schema (anyOf)")
            passed += errors.add_errors_of_best_alternative(failures)
    if schema.one_of:
        judged = list(validate_alternatives(schema.one_of))
        valid = [count for count, found in judged if not found]
        if len(valid) == 1:
            passed += valid[0]
        else:
            how = f"Found {len(valid)} valid alternatives" if valid else "Found none valid"
            errors.add_without_path(f"{quote(path)} must validate one and only one schema (oneOf). {how}")
            passed += 0 if valid else errors.add_errors_of_best_alternative(judged)
    if schema.all_of:
        judged = list(validate_alternatives(schema.all_of))
        for count, found in judged:
            passed += count
            errors.merge(found)
        failed = sum(bool(found) for _, found in judged)
        if failed:
            how = ". None validated" if failed == len(judged) else ""
            errors.add_without_path(f"{quote(path)} must validate all the schemas (allOf){how}")
    if schema.not_schema is not None and not next(validate_alternatives((schema.not_schema,)))[1]:
        errors.add_without_path(f"{quote(path)} must not validate the schema (not)")
    return passed
