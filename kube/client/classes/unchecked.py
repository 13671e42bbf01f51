"""Decodes objects that don't fit their class, because they are older than it or only a part of an object."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, date, datetime
from typing import Any, Final, NamedTuple, get_type_hints
from uuid import UUID

import msgspec
from msgspec import UNSET, inspect

from kube.client.classes import codec

_COLLECTIONS: Final[Mapping[type, type]] = frozendict(
    {
        inspect.FrozenSetType: frozenset,
        inspect.SetType: set,
        inspect.VarTupleType: tuple,
    }
)
SCALAR_EXAMPLES: Final[Mapping[type, tuple[object, object]]] = frozendict(
    {
        inspect.BoolType: (False, True),
        inspect.BytesType: (b"", b"1"),
        inspect.CustomType: ("", "1"),
        inspect.DateTimeType: (datetime(1970, 1, 1, tzinfo=UTC), datetime(2222, 2, 2, 2, 2, 2, tzinfo=UTC)),
        inspect.DateType: (date(1970, 1, 1), date(2222, 2, 2)),
        inspect.FloatType: (0.0, 9999.5),
        inspect.IntType: (0, 9999),
        inspect.StrType: ("", "1"),
        inspect.UUIDType: (UUID(int=0), UUID(int=1)),
    }
)
"""The zero value of each type, and one that is far from it."""


class Misfit(NamedTuple):
    path: str
    """The path has no list indexes, because an item may move."""
    value: Any
    """UNSET for a required field that is missing."""
    has_wrong_type: bool = False


class UncheckedDecoder:
    """Passes on the values that the class rejects, and lists them in ``misfits``. ``fill`` returns the value of a
    missing required field.
    """

    def __init__(self, fill: Callable[[inspect.Type], object] = lambda _: UNSET) -> None:
        self._fill = fill
        self.misfits: list[Misfit] = []

    def decode(self, cls: type, tree: Mapping[str, Any]) -> Any:
        """Raises only what the class's ``__post_init__`` raises."""
        info = codec.inspect_class(cls)
        return self._decode_record(info, codec.with_required_status(info, tree), "")

    def _decode_record(self, info: Any, tree: Mapping[str, Any], path: str) -> Any:
        values = {}
        for field in info.fields:
            value = tree.get(field.encode_name, UNSET)
            inner = f"{path}.{field.encode_name}"
            if value is UNSET:
                if field.required:
                    self.misfits.append(Misfit(inner, UNSET))
                    values[field.name] = self._fill(field.type)
            elif value is not None or field.required or codec.is_nullable(field.type):
                annotation = _get_annotations(info.cls)[field.name]
                values[field.name] = self._decode_field(annotation, field.type, value, inner)
        return info.cls(**values)

    def _decode_field(self, annotation: Any, info: inspect.Type, value: Any, path: str) -> Any:
        try:
            return codec.decode_value(annotation, value)
        except msgspec.ValidationError as error:
            known = len(self.misfits)
            decoded = self._decode_value(info, value, path)
            if len(self.misfits) == known:
                self.misfits.append(Misfit(path, value, has_wrong_type="`, got `" in str(error)))
            return self._fill(info) if value is None else decoded

    def _decode_value(self, info: inspect.Type, value: Any, path: str) -> Any:
        info = codec.unwrap(info)
        if isinstance(info, codec.RECORD_TYPES) and isinstance(value, dict):
            return self._decode_record(info, value, path)
        if isinstance(info, inspect.CollectionType) and isinstance(value, list):
            return build_collection(info, [self._decode_value(info.item_type, each, path) for each in value])
        if isinstance(info, codec.MAP_TYPES) and isinstance(value, dict):
            items = {key: self._decode_value(info.value_type, each, path) for key, each in value.items()}
            return build_map(info, items)
        with suppress(msgspec.ValidationError, KeyError):
            plain = getattr(info, "cls", None) or type(SCALAR_EXAMPLES[type(info)][0])
            return codec.decode_value(plain, value)
        return value


def build_collection(info: inspect.CollectionType, items: list[Any]) -> Any:
    return _COLLECTIONS.get(type(info), list)(items)


def build_map(info: inspect.Type, items: dict[str, Any]) -> Mapping[str, Any]:
    return frozendict(items) if isinstance(info, inspect.FrozenDictType) else items


@codec.cache_by_class
def _get_annotations(cls: Any) -> dict[str, Any]:
    origin = getattr(cls, "__origin__", cls)
    if issubclass(origin, msgspec.Struct):
        return {each.name: each.type for each in codec.get_fields(cls)}
    return get_type_hints(origin, include_extras=True)
