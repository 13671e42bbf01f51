"""Parses YAML or JSON configuration files and reports errors with file, line and field. Does no I/O.

Each kind of file has a schema: a Struct, which may check its values in ``__post_init__``. As in Go, a field without a value
counts as absent. So does a zero value in a field of the type ``ZeroIsUnset``.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Union, get_args, get_origin

import msgspec
lazy import yaml

from kube.apimachinery import field as validation
from kube.apimachinery.serializer import ensure_decoder
from kube.apimachinery.time import Duration
from kube.apimachinery.yaml import YamlError, yaml_to_json
from kube.apimachinery.yaml.remedies import syntax_error_hint
from kube.base import text as texts
from kube.base.errors import PicklableError
from kube.base.spelling import find_nearest_name

Path = tuple[str | int, ...]
"""The keys and indexes that lead to a value."""
Decode = Callable[[type, Any], Any]
"""The ``dec_hook`` of msgspec."""
type ZeroIsUnset[F] = Annotated[F, "zero is unset"]
"""Marks a field with a default that Go does not declare as a pointer, and so writes as "" or 0s if it is unset."""

_ZERO_VALUE: Final = re.compile(r"0|(0+(\.0*)?(ns|us|ms|s|m|h))+")
_MESSAGE_AND_PATH: Final = re.compile(r"(.*?)(?: - at `(?:key` in `)?\$(.*)`)?", re.DOTALL)
"""Splits a msgspec error into the message and the path of the value."""
_PATH_SEGMENT_RE: Final = re.compile(r"([^.\[\]]+)|\[(\d+)\]")
_MISSING_FIELD_ERROR_RE: Final = re.compile(r"Object missing required field `(.*)`")
_WRONG_TYPE: Final = re.compile(r"Expected `(\w+)[^`]*`, got `(\w+)[^`]*`")
_LIMIT_ERROR_RE: Final = re.compile(r"Expected `(\w+)` (?:of length )?([<>])= (\d+)")
_INVALID_ENUM_ERROR_PREFIX: Final = "Invalid enum value "
_YAML_ERROR_LINE_RE: Final = re.compile(r"yaml: (?:unmarshal errors:\s+)?line (\d+): ")
_TYPE_DESCRIPTIONS: Final = frozendict(
    {
        "int": "an integer",
        "float": "a number",
        "str": "a string",
        "bool": "true or false",
        "array": "a list",
        "object": "a mapping",
        "null": "nothing",
    }
)


class ConfigFieldError(ValueError):
    """Raised by a Struct's ``__post_init__`` for an invalid value. ``field`` is the field's name in the
    configuration file. If the value is a list or mapping, ``inner`` is the path to the invalid item.
    """

    def __init__(self, field: str, why: str, *inner: str | int) -> None:
        super().__init__(f"{field}: {why}")
        self.path: Path = (field, *inner)
        self.why = why


class ConfigurationError(PicklableError):
    """Raised for an invalid configuration. The message is meant for the user and names the fields."""


class ConfigFileError(ConfigurationError, ValueError):
    """An error in a configuration file. The message names the file, the line and the field, as far as they
    are known.
    """

    def __init__(self, source: str, line: int, field: str, why: str) -> None:
        super().__init__(format_with_location(source, line, field, why))


class ConfigFile:
    """A configuration document, given as bytes or as a mapping. ``source`` is its name in error messages. All
    methods raise ConfigFileError.

    ``lenient`` allows unknown fields and duplicate keys. ``verbatim`` lets string fields accept unquoted
    numbers and booleans, exactly as written.
    """

    def __init__(
        self,
        content: bytes | Mapping[str, Any],
        source: str = "",
        *,
        lenient: bool = False,
        verbatim: bool = False,
    ) -> None:
        self._data = decode_config_text(content, source).encode() if isinstance(content, bytes) else None
        self._source = source
        self._lenient = lenient
        self._verbatim = verbatim
        tree = msgspec.to_builtins(content) if self._data is None else self._parse_document(self._data)
        self._tree: Any = {} if tree is None else tree

    @property
    def tree(self) -> Any:
        """The document as plain values, for a file that can have several shapes."""
        return self._tree

    def decode[F](self, form: type[F], decode: Decode | None = None) -> F:
        # An empty file counts as an empty list.
        tree = [] if self._tree == {} and get_origin(form) is list else self._tree
        return self.decode_subtree(tree, (), form, decode)

    def decode_versioned_config[F](self, form: type[F], kind: str, versions: Sequence[str]) -> F:
        """Decodes a versioned configuration, after checking its kind and apiVersion. These two fields are
        required in a file, but optional in a Python mapping.
        """
        if isinstance(self._tree, dict):
            defaults = (kind, versions[0]) if self._data is None else ("", "")
            given, version = (
                self._tree.get("kind") or defaults[0],
                self._tree.get("apiVersion") or defaults[1],
            )
            expected = f"expected {versions[0]} {kind}"
            if not given:
                raise self.error_at((), f"Object 'Kind' is missing: {expected}")
            if given != kind or version not in versions:
                why = f'no kind "{given}" is registered for version "{version}": {expected}'
                raise self.error_at(("kind" if given != kind else "apiVersion",), why)
        return self.decode(form)

    def decode_subtree[F](self, tree: Any, at: Path, form: type[F], decode: Decode | None = None) -> F:
        """Decodes the subtree at path ``at``. Use it when the subtree's type depends on other fields."""
        tree = self._drop_null_fields(tree, at, form)
        try:
            return msgspec.convert(tree, ensure_decoder(form), str_keys=True, dec_hook=decode)
        except msgspec.ValidationError as error:
            steps, why = _locate_and_describe_error(error, form, tree, decode)
            raise self.error_at((*at, *steps), why) from None

    def raise_for_errors(self, errors: Iterable[validation.FieldError]) -> None:
        """Raises a single ConfigFileError for all of the validation errors, if there are any."""
        if located := [self.error_at(parse_path(error.field), error.body, error.field) for error in errors]:
            raise ConfigFileError("", 0, "", validation.aggregate_error_messages(located))

    def error_at(self, steps: Path, why: str, field: str = "") -> ConfigFileError:
        """Returns the error for the value at a path. ``field`` overrides the field name in the message."""
        return ConfigFileError(
            self._source, find_line(self._data or b"", steps), field or _format_field_path(steps), why
        )

    def _parse_document(self, data: bytes) -> Any:
        repeated: list[str] = []
        try:
            found = yaml_to_json(data, repeated)
            if repeated and not self._lenient:
                raise YamlError(repeated[0])
            return msgspec.json.decode(found)
        except (YamlError, msgspec.DecodeError) as error:
            place = _YAML_ERROR_LINE_RE.match(str(error))
            line, why = (int(place[1]), str(error)[place.end() :]) if place else (0, str(error))
            why = why.partition("\n")[0]
            raise ConfigFileError(
                self._source,
                line,
                "",
                why + syntax_error_hint(f"line {line}: {why}" if line else why, data.decode()),
            ) from None

    def _drop_null_fields(self, tree: Any, at: Path, form: Any) -> Any:
        """Returns the tree without null fields. A field is null, for example, if all entries of its YAML
        section are commented out.
        """
        form = _unwrap_type_annotation(form)
        if self._verbatim and form is str and isinstance(tree, int | float):
            return _locate_value(self._data or b"", at)[1] or tree
        if isinstance(tree, list | tuple) and get_origin(form) in (list, tuple):
            return [
                self._drop_null_fields(item, (*at, index), _field_or_item_type(form, index))
                for index, item in enumerate(tree)
            ]
        if isinstance(tree, dict) and get_origin(form) in (dict, Mapping):
            return {
                key: self._drop_null_fields(item, (*at, key), _field_or_item_type(form, key))
                for key, item in tree.items()
            }
        if not isinstance(tree, dict) or not (fields := _struct_field_types(form)):
            return tree
        given = {}
        for name, item in tree.items():
            if name in fields and _is_unset_zero(item, fields[name]):
                continue
            if item is not None and name in fields:
                given[name] = self._drop_null_fields(item, (*at, name), fields[name])
            elif item is not None and not self._lenient:
                raise self.error_at(
                    (*at, name), f"there is no such field: {suggest_name(name, [*fields], 'fields here')}"
                )
        return given


def _is_unset_zero(value: Any, form: Any) -> bool:
    if get_origin(form) is not ZeroIsUnset or not isinstance(value, str):
        return False
    return _ZERO_VALUE.fullmatch(value) is not None if get_args(form)[0] is Duration else not value


def decode_file[F](data: bytes, source: str, form: type[F], decode: Decode | None = None) -> F:
    """Decodes the document in ``data``. Raises ConfigFileError."""
    return ConfigFile(data, source).decode(form, decode)


def decode_config_text(data: bytes, source: str) -> str:
    """Decodes a file's bytes to a string, or raises ConfigFileError."""
    try:
        return texts.decode_and_normalize_text(data)
    except texts.EncodingError as error:
        raise ConfigFileError(source, error.line, "", error.why) from None


def format_with_location(source: str, line: int, field: str, why: str) -> str:
    """Formats ``file:line: field: why``, omitting unknown parts."""
    place = source if not line else f"{source}:{line}" if source else f"line {line}"
    return ": ".join(part for part in (place, field, why) if part)


def parse_path(text: str) -> Path:
    """Parses a field path such as ``nodes[0].count``."""
    return tuple(int(index) if index else key for key, index in _PATH_SEGMENT_RE.findall(text))


def build_error_at_field_path(data: bytes, source: str, steps: Path, why: str) -> ConfigFileError:
    """Returns a ConfigFileError that points to the line of the field path ``steps``. ``data`` is the file's
    content, and must be valid YAML.
    """
    return ConfigFileError(source, find_line(data, steps), _format_field_path(steps), why)


def _locate_and_describe_error(
    error: msgspec.ValidationError, form: Any, tree: Any, decode: Decode | None
) -> tuple[Path, str]:
    """Returns the path of the invalid value in the parsed configuration ``tree``, and a readable error message."""
    parts = _MESSAGE_AND_PATH.fullmatch(str(error))
    assert parts is not None
    place, dots, _ = (parts[2] or "").partition("[...]")
    why, steps = parts[1], parse_path(place)
    for step in steps:
        form, tree = _field_or_item_type(form, step), tree[step]
    if dots:  # msgspec omits mapping keys from error paths, so try each key to find the invalid one.
        for key, value in tree.items():
            try:
                msgspec.convert(value, type=ensure_decoder(_field_or_item_type(form, key)), dec_hook=decode)
            except msgspec.ValidationError as inner:
                rest, why = _locate_and_describe_error(inner, _field_or_item_type(form, key), value, decode)
                return (*steps, key, *rest), why
    if isinstance(cause := error.__cause__, ConfigFieldError):
        return (*steps, *cause.path), cause.why
    if missing := _MISSING_FIELD_ERROR_RE.fullmatch(why):
        return steps, f"{missing[1]} is missing"
    if wrong := _WRONG_TYPE.fullmatch(why):
        wanted, given = (_TYPE_DESCRIPTIONS.get(each, each) for each in wrong.groups())
        remedy = ": write it in quotes" if wrong[1] == "str" and wrong[2] in ("int", "float", "bool") else ""
        return steps, f"{wanted} is expected, not {given}{remedy}"
    if limit := _LIMIT_ERROR_RE.fullmatch(why):
        entries = " entries" if limit[1] == "array" else ""
        bound = f"{limit[3]} or more" if limit[2] == ">" else f"at most {limit[3]}"
        return steps, f"{_TYPE_DESCRIPTIONS[limit[1]]} of {bound}{entries} is expected"
    if why.startswith(_INVALID_ENUM_ERROR_PREFIX):
        return (
            steps,
            f"there is no such value: {suggest_name(str(tree), get_args(_unwrap_type_annotation(form)), 'values')}",
        )
    return steps, f"{why[:1].lower()}{why[1:]}"


def suggest_name(given: str, allowed: Sequence[str], what: str) -> str:
    """Suggests the closest allowed name, or lists all of them if none is close."""
    near = find_nearest_name(str(given).lower().replace("_", "-"), allowed)
    return f"did you mean {near}?" if near else f"the {what} are {', '.join(allowed)}"


def _unwrap_type_annotation(form: Any) -> Any:
    """Returns ``T`` for ``T | None`` and ``Annotated[T, ...]``."""
    while get_origin(form) in (Annotated, Union, UnionType, ZeroIsUnset):
        form = next(each for each in get_args(form) if each is not NoneType)
    return form


def _struct_field_types(form: Any) -> dict[str, Any]:
    """Maps a Struct's serialized field names to their types. Returns an empty dict for other types."""
    is_struct = isinstance(form, type) and issubclass(form, msgspec.Struct)
    return {each.encode_name: each.type for each in msgspec.structs.fields(form)} if is_struct else {}


def _field_or_item_type(form: Any, step: str | int) -> Any:
    """Returns the type of a struct field, or the item type of a list or mapping."""
    form = _unwrap_type_annotation(form)
    if isinstance(step, str) and (fields := _struct_field_types(form)):
        return fields[step]
    arguments = get_args(form)
    return (arguments[0] if isinstance(step, int) else arguments[-1]) if arguments else Any


def _format_field_path(steps: Path) -> str:
    """Formats a path as in ``nodes[0].count``."""
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in steps).lstrip(".")


def find_line(data: bytes, steps: Path) -> int:
    """Returns the line number of a value in the first YAML document. For a missing value, the nearest
    existing parent is used. Returns 0 if the line is unknown.
    """
    return _locate_value(data, steps)[0] if data else 0


def _locate_value(data: bytes, steps: Path) -> tuple[int, str]:
    """Returns the line of a value, and its source text if it is a scalar."""
    loader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        node: Any = next(iter(yaml.compose_all(texts.decode_and_normalize_text(data), Loader=loader)), None)
    except yaml.YAMLError:  # some JSON is not YAML
        return 0, ""
    found = 0 if node is None else node.start_mark.line
    for step in steps:
        entries: list[tuple[Any, int, Any]] = []
        if isinstance(node, yaml.MappingNode):
            entries = [(key.value, key.start_mark.line, value) for key, value in node.value]
        elif isinstance(node, yaml.SequenceNode):
            entries = [(index, value.start_mark.line, value) for index, value in enumerate(node.value)]
        inner = next((entry for entry in entries if entry[0] == step), None)
        if inner is None:
            return found + 1, ""
        _, found, node = inner
    return found + 1, node.value if isinstance(node, yaml.ScalarNode) else ""
