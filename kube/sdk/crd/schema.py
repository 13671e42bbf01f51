"""Translates Python types into a structural schema, as controller-gen does for Go types."""

import ast
import textwrap
from collections.abc import Iterable, Mapping
from inspect import cleandoc, getsource
from itertools import pairwise
from typing import Any, Final, NoReturn

from msgspec import NODEFAULT, inspect

from kube.api.json_schema.builder import Schema, required_field_names
from kube.api.json_schema.facts import ATOMIC
from kube.api.patch_schema import go_package_and_type_name
from kube.api.schema import SchemaField, fields_of
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import Duration, MicroTime, Time
from kube.client.classes.codec import RECORD_TYPES, get_default, is_empty, is_nullable, to_tree, unwrap
from kube.client.classes.model import get_class_options
from kube.sdk.crd.empty_defaults import EMPTY_DEFAULT

_RULES: Final = "x-kubernetes-validations"
_LIST_TYPE: Final = "x-kubernetes-list-type"
_LIST_KEYS: Final = "x-kubernetes-list-map-keys"
_PRESERVE_UNKNOWN: Final = "x-kubernetes-preserve-unknown-fields"
_INT_OR_STRING: Final = frozendict(
    {
        "x-kubernetes-int-or-string": True,
        "anyOf": [{"type": "integer"}, {"type": "string"}],
    }
)
_NUMBER: Final = r"([0-9]+(\.[0-9]*)?|\.[0-9]+)"
_DATE_TIME: Final = {
    "type": "string",
    "format": "date-time",
    "pattern": r"^[1-9].{9}T.{8}(\.[0-9]+)?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$",  # the format alone is laxer than RFC 3339
}
_SCALARS: Final[Mapping[type, Schema]] = frozendict(
    {
        inspect.BoolType: {"type": "boolean"},
        inspect.StrType: {"type": "string"},
        inspect.IntType: {"type": "integer", "format": "int64"},
        inspect.FloatType: {"type": "number"},
        inspect.BytesType: {"type": "string", "format": "byte"},
        inspect.DateTimeType: _DATE_TIME,
        inspect.DateType: {"type": "string", "format": "date"},
        inspect.UUIDType: {"type": "string", "format": "uuid", "pattern": "^.{8}(-.{4}){3}-.{12}$"},
        inspect.AnyType: {_PRESERVE_UNKNOWN: True},
        inspect.RawType: {_PRESERVE_UNKNOWN: True},
        Quantity: {
            **_INT_OR_STRING,
            "pattern": rf"^[+-]?{_NUMBER}([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]{{1,3}})?$",
        },
        Time: _DATE_TIME,
        MicroTime: {"type": "string", "format": "date-time", "pattern": r"\.[0-9]{6}[Z+-]"},
        Duration: {"type": "string", "pattern": f"^[+-]?(0|({_NUMBER}(ns|us|\u00b5s|ms|s|m|h))+)$"},
    }
)
_REMEDIES: Final[Mapping[type, str]] = frozendict(
    {
        inspect.TupleType: "the items of a list have one type: use tuple[T, ...] or a Model",
        inspect.TimeDeltaType: "Kubernetes writes durations differently: use kube.types.Duration",
        inspect.DecimalType: "use kube.types.Quantity, str or float",
    }
)
_INT64_LIMITS: Final = (-(2**63), 2**63 - 1)


def build_schema(info: inspect.Type, path: str, parents: tuple[type, ...] = ()) -> Schema:
    """Returns the schema of a type. Raises TypeError, naming ``path``, if a CRD can't express the type."""
    schema = _build_non_null_schema(info, path, parents)
    if is_nullable(info):
        schema["nullable"] = True
        if "enum" in schema:  # null never matches an enum, but it skips allOf
            if schema.get("type") == "string":  # the cost estimate of a CEL rule does not look into allOf
                schema.setdefault("maxLength", max(map(len, schema["enum"])))
            schema["allOf"] = [{"enum": schema.pop("enum")}]
    return schema


def _refuse(path: str, why: str) -> NoReturn:
    raise TypeError(f"{path} can't be expressed in a CRD: {why}")


def _build_non_null_schema(info: inspect.Type, path: str, parents: tuple[type, ...]) -> Schema:
    match info:
        case inspect.Metadata():
            return _annotate(_build_non_null_schema(info.type, path, parents), info.extra_json_schema or {})
        case inspect.UnionType():
            return _build_union(info, path, parents)
        case inspect.StructType() | inspect.DataclassType() | inspect.TypedDictType():
            return _build_record(info, path, parents)
        case inspect.CollectionType():
            return _build_list(info, path, parents)
        case inspect.DictType() | inspect.FrozenDictType():
            return _build_map(info, path, parents)
        case inspect.LiteralType() | inspect.EnumType():
            return _build_enum(info.values if isinstance(info, inspect.LiteralType) else info.cls, path)
        case _:
            return _build_scalar(info, path)


def _annotate(schema: Schema, extra: Mapping[str, Any]) -> Schema:
    if _LIST_TYPE in extra:
        schema.pop(_LIST_KEYS, None)
    rules = [*schema.get(_RULES, ()), *extra.get(_RULES, ())]
    schema |= {**extra, _RULES: rules} if rules else extra
    if examples := schema.pop("examples", None):
        schema["example"] = examples[0]
    return schema


def _build_scalar(info: inspect.Type, path: str) -> Schema:
    kind = info.cls if isinstance(info, inspect.CustomType) else type(info)
    if kind not in _SCALARS:
        name = kind.__name__ if isinstance(info, inspect.CustomType) else kind.__name__.removesuffix("Type")
        _refuse(path, _REMEDIES.get(kind, f"{name} has no schema: use a Model or a JSON type"))
    schema = dict(_SCALARS[kind])
    if schema.get("type") == "string" and "format" in schema:
        # kube-apiserver takes any list for a string that has a format. No list meets both of these limits.
        schema |= {"minItems": 1, "maxItems": 0}
    elif isinstance(info, inspect.StrType):
        schema |= _build_length_limits(info, "Length") | ({"pattern": info.pattern} if info.pattern else {})
    elif isinstance(info, inspect.IntType | inspect.FloatType):
        schema |= _build_bounds(info, path)
    if isinstance(info, inspect.BytesType) and _build_length_limits(info, ""):
        _refuse(path, "the server would count base64 characters, not bytes: use a cel_rule for the length")
    elif isinstance(info, inspect.DateTimeType) and info.tz is False:
        _refuse(path, "a time needs a time zone")
    return schema


def _build_length_limits(info: Any, unit: str) -> Schema:
    limits = {f"min{unit}": info.min_length, f"max{unit}": info.max_length}
    return {name: limit for name, limit in limits.items() if limit is not None}


def _build_bounds(info: inspect.IntType | inspect.FloatType, path: str) -> Schema:
    schema: Schema = {}
    for name, inclusive, exclusive in (("minimum", info.ge, info.gt), ("maximum", info.le, info.lt)):
        bound = exclusive if inclusive is None else inclusive
        if bound is None or bound in _INT64_LIMITS:
            continue
        if float(bound) != bound:
            _refuse(path, f"a schema's bounds are floats, which can't hold {bound}")
        schema |= {name: bound} | ({f"exclusive{name.capitalize()}": True} if inclusive is None else {})
    if info.multiple_of is not None:
        if isinstance(info, inspect.FloatType):
            _refuse(path, "the server rounds multiples of a float differently: use an int")
        schema["multipleOf"] = info.multiple_of
    return schema


def _build_enum(members: Iterable[Any], path: str) -> Schema:
    values = to_tree([each for each in members if each is not None])
    types = {type(each) for each in values}
    if types not in ({str}, {int}, {bool}):
        _refuse(path, "the values of an enum are all strings or all integers")
    return {"type": {str: "string", int: "integer", bool: "boolean"}[types.pop()], "enum": values}


def _build_union(info: inspect.UnionType, path: str, parents: tuple[type, ...]) -> Schema:
    members = (each for each in info.types if not isinstance(each, inspect.NoneType))
    schemas = [_build_non_null_schema(each, path, parents) for each in members]
    if len(schemas) == 1:
        return schemas[0]
    types = sorted(each.get("type", "") for each in schemas)
    if all("enum" in each for each in schemas):
        return _build_enum([value for each in schemas for value in each["enum"]], path)
    if types == ["integer", "string"] and not any("enum" in each for each in schemas):
        if any(each["type"] == "string" and "format" in each for each in schemas):
            _refuse(path, "only a plain str can be in a union with int")
        # Bounds apply only to numbers, and patterns and lengths only to strings.
        limits = {
            key: value for each in schemas for key, value in each.items() if key not in ("type", "format")
        }
        return {**limits, **_INT_OR_STRING}
    _refuse(
        path, "a field has one type, apart from `int | str` and `T | None`: use an optional field for each"
    )


def _build_list(info: inspect.CollectionType, path: str, parents: tuple[type, ...]) -> Schema:
    items = build_schema(info.item_type, f"{path}[]", parents)
    schema = {"type": "array", "items": items, **_build_length_limits(info, "Items")}
    if isinstance(info, inspect.SetType | inspect.FrozenSetType):
        schema[_LIST_TYPE] = "set"
    elif getattr(unwrap(info.item_type), "cls", None) is Condition and not is_nullable(info.item_type):
        schema |= {_LIST_TYPE: "map", _LIST_KEYS: ["type"]}
    return schema


def _build_map(
    info: inspect.DictType | inspect.FrozenDictType, path: str, parents: tuple[type, ...]
) -> Schema:
    if info.key_type not in (inspect.StrType(), inspect.AnyType()):
        _refuse(path, "the keys of a map are plain strings: restrict them with a cel_rule")
    schema = {"type": "object", **_build_length_limits(info, "Properties")}
    if isinstance(info.value_type, inspect.AnyType):
        return {**schema, _PRESERVE_UNKNOWN: True}
    return {**schema, "additionalProperties": build_schema(info.value_type, f"{path}[]", parents)}


def _build_record(info: Any, path: str, parents: tuple[type, ...]) -> Schema:
    assert isinstance(info, RECORD_TYPES)
    cls = getattr(info.cls, "__origin__", info.cls)  # a generic class may have arguments
    if cls in parents:
        _refuse(path, f"{cls.__name__} contains itself: use dict[str, Any] to end the recursion")
    if isinstance(info, inspect.StructType) and (info.array_like or info.tag is not None):
        _refuse(path, f"{cls.__name__} is tagged or array_like")
    if cls.__module__.startswith("kube."):
        return _build_builtin_record(info, path, (*parents, cls))
    texts = _read_field_docstrings(cls)
    properties = {
        each.encode_name: _build_property(each, texts.get(each.name), f"{path}.{each.name}", (*parents, cls))
        for each in info.fields
    }
    schema: Schema = {"type": "object", "properties": properties}
    if cls.__doc__ and not cls.__doc__.startswith(f"{cls.__name__}("):  # a dataclass makes one up
        schema["description"] = cleandoc(cls.__doc__)
    if required := [each.encode_name for each in info.fields if each.required]:
        schema["required"] = required
    for rule in get_class_options(cls).get("rules", ()):
        if _RULES not in (getattr(rule, "extra_json_schema", None) or ()):
            raise TypeError(
                f'the rules of {cls.__name__} are a list, as in rules=[cel_rule("self.a < self.b")]'
            )
        _annotate(schema, rule.extra_json_schema)
    return schema


def _build_property(field: inspect.Field, text: str | None, path: str, parents: tuple[type, ...]) -> Schema:
    default = get_default(field)
    schema = build_schema(field.type, path, parents)
    if text:
        schema["description"] = text
    # The server checks the other defaults, but these are not a part of the schema.
    is_allowed = (
        is_nullable(field.type)
        if default is None
        else not (schema.get("minItems") or schema.get("minProperties"))
    )
    if is_empty(default) and not is_allowed:
        _refuse(path, f"its type does not allow its default, {default!r}")
    if default is not NODEFAULT and not is_empty(default):
        schema["default"] = to_tree(default)
        if schema["default"] != to_tree(get_default(field)):
            _refuse(path, "its default differs from call to call")
    elif default is not None and is_empty(default) and "type" in schema:
        schema[EMPTY_DEFAULT] = to_tree(default)
    return schema


def _build_builtin_record(info: Any, path: str, parents: tuple[type, ...]) -> Schema:
    """Builds the schema of a type such as PodSpec. It has no descriptions, which keeps the CRD small, and
    leaves the defaults to the object that is made from it.
    """
    package, name = go_package_and_type_name(info.cls)
    facts = {each.json: each for each in fields_of(package, name)}
    properties = {
        each.encode_name: _build_non_null_schema(each.type, f"{path}.{each.name}", parents)
        for each in info.fields
    }
    required = sorted(required_field_names(f"{package}.{name}", facts.values()))
    for each in info.fields:
        # Go prints a time that is not set as null, as in a template's `creationTimestamp: null`.
        if each.encode_name not in required and properties[each.encode_name].get("format") == "date-time":
            properties[each.encode_name]["nullable"] = True
    for fact in facts.values():
        if fact.list_type and properties[fact.json].get("type") == "array":
            _add_list_type(properties[fact.json], fact)
    schema: Schema = {"type": "object", "properties": properties}
    if required:
        schema["required"] = required
    if f"{package}.{name}" in ATOMIC:
        schema["x-kubernetes-map-type"] = "atomic"
    return schema


def _add_list_type(schema: Schema, fact: SchemaField) -> None:
    _annotate(schema, {_LIST_TYPE: fact.list_type} | ({_LIST_KEYS: fact.list_keys} if fact.list_keys else {}))
    # The server demands that each key is required or has a default.
    for key in fields_of(fact.type.package, fact.type.name):
        if key.json in fact.list_keys and key.json not in schema["items"].get("required", ()):
            zero = "" if key.type.name == "string" else 0
            default = parse_json(key.default.encode()) if key.default else zero
            schema["items"]["properties"][key.json]["default"] = default


def _read_field_docstrings(cls: type) -> dict[str, str]:
    """Returns the string that follows each field in the source code, if the source is available."""
    texts = {}
    for each in reversed(cls.__mro__):
        if each.__module__.partition(".")[0] in ("builtins", "kube", "msgspec"):
            continue
        try:
            (definition,) = ast.parse(textwrap.dedent(getsource(each))).body
        except OSError, TypeError, SyntaxError:
            continue
        for pair in pairwise(getattr(definition, "body", ())):
            match pair:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    texts[name] = cleandoc(text)
    return texts
