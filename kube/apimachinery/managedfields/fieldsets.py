"""Sets of fields, and their encoding as ``fieldsV1``.

A field is identified by its path, a tuple of elements. An element is a field name (``f:spec``), or identifies
a list item by key (``k:{"name":"a"}``), value (``v:"a"``) or index (``i:0``). Encoding and decoding are
cached, because many objects have the same set of fields.
"""

from collections.abc import Collection, Iterable
from typing import Any, Final

import msgspec

from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.text import MAX_DEPTH_EXCEEDED, JsonTree
from kube.apimachinery.serializer import encode
from kube.base.cache import memoize
from kube.base.concurrency.cost import charge_loop_work_budget, sort_in_chunks

Path = tuple[str, ...]
FieldSet = frozenset[Path]
FieldTree = dict[str, Any]
"""A set of fields as nested dicts, as in ``fieldsV1``."""

EMPTY: Final[FieldSet] = frozenset()
_SORT_ORDER_BY_PREFIX: Final = frozendict({"f": 0, "k": 1, "v": 2, "i": 3})
SELF_MEMBER_KEY: Final = "."
_CACHE_SIZE: Final = 1024
_DECODE_FIELD_TREE: Final = msgspec.json.Decoder(FieldTree).decode
_MEMORY_PER_ENCODED_BYTE: Final = 8
"""The approximate bytes of memory that a decoded field set takes per byte of ``fieldsV1`` JSON."""


def encode_list_key_path_element(values: dict[str, Any]) -> str:
    """Returns the path element for a list item with this key. ``values`` must be sorted by field name."""
    return f"k:{encode(values).decode()}"


def path_element_for_set_value(value: Any) -> str:
    """Returns the path element for an item of a set."""
    return f"v:{encode(value).decode()}"


@memoize(_CACHE_SIZE)
def _get_field_set_cache_slot(data: bytes) -> list[FieldSet]:  # noqa: ARG001  # the argument only serves as the cache key
    """Returns the cached list for a ``fieldsV1`` value. The list starts empty, and the caller adds the
    decoded value.
    """
    return []


@memoize(_CACHE_SIZE, 8 << 20, lambda text: _MEMORY_PER_ENCODED_BYTE * len(text))
def encode_fields_v1(fields: FieldSet) -> msgspec.Raw:
    data = _ENCODE(_sort_fields_tree(to_field_tree(fields)))
    if not (known := _get_field_set_cache_slot(data)):
        known.append(fields)
    return msgspec.Raw(data)


_ENCODE: Final = msgspec.json.Encoder().encode
"""A JSON encoder that keeps dict keys in insertion order instead of sorting them."""


def to_field_tree(fields: Iterable[Path]) -> dict[str, Any]:
    """Converts field paths to nested dicts, as in ``fieldsV1``. If both a path and paths below it are given,
    its dict gets the extra key ``.``.
    """
    root: dict[str, Any] = {}
    for path in fields:
        node = root
        for element in path[:-1]:
            below = node.get(element)
            if not below:
                below = node[element] = {} if below is None else {SELF_MEMBER_KEY: LEAF}
            node = below
        if below := node.setdefault(path[-1], LEAF):
            below[SELF_MEMBER_KEY] = LEAF
    return root


LEAF: Final[dict[str, Any]] = {}
"""The empty dict shared by all leaves of a ``fieldsV1`` tree."""
_ONLY_SELF: Final[FieldTree] = {SELF_MEMBER_KEY: LEAF}
"""The long form of a leaf."""


def _sort_fields_tree(tree: dict[str, Any]) -> dict[str, Any]:
    """Returns the tree with its keys sorted in upstream's order."""
    return {key: _sort_fields_tree(below) if (below := tree[key]) else LEAF for key in sort_elements(tree)}


def sort_elements(elements: Collection[str]) -> Collection[str]:
    """Returns path elements in upstream's order."""
    if len(elements) < 2:
        return elements
    keys = sort_in_chunks(tuple(elements))
    # List items (`i:`, `k:`, `v:`) come after `.` and the field names (`f:`), and have a special order among themselves.
    return sort_in_chunks(keys, _element_sort_key) if keys[-2][0] in "ikv" else keys


def encode_field_tree(tree: FieldTree) -> msgspec.Raw:
    """Encodes a sorted tree. Equal results share their memory."""
    return _intern_raw(_ENCODE(tree))


@memoize(_CACHE_SIZE)
def _intern_raw(data: bytes) -> msgspec.Raw:
    return msgspec.Raw(data)


@memoize(_CACHE_SIZE, 8 << 20, lambda tree: _MEMORY_PER_ENCODED_BYTE * len(_ENCODE(tree)))
def decode_field_tree(data: bytes) -> FieldTree:
    """The result is shared, so it must not be changed. Raises DecodeError."""
    return _DECODE_FIELD_TREE(data)


def add_to_field_tree(tree: FieldTree, added: FieldTree) -> FieldTree:
    """Returns the union of two sorted trees, which is ``tree`` itself if it has all the fields already."""
    union = tree
    for element, below in added.items():
        held = tree.get(element)
        if held == below:
            continue
        merged = below if held is None else add_to_field_tree(held or _ONLY_SELF, below or _ONLY_SELF)
        if merged is not held:
            union = dict(tree) if union is tree else union
            union[element] = merged
    return union if len(union) == len(tree) else {key: union[key] for key in sort_elements(union)}


def remove_from_field_tree(tree: FieldTree, removed: FieldTree) -> FieldTree:
    """Returns the difference of two trees, which is ``tree`` itself if they have no field in common."""
    rest = tree
    for element, below in removed.items():
        if element not in tree:
            continue
        held = tree[element] or _ONLY_SELF
        left = LEAF if tree[element] == below else remove_from_field_tree(held, below or _ONLY_SELF)
        if left is not held:
            rest = dict(tree) if rest is tree else rest
            if left:
                rest[element] = LEAF if left == _ONLY_SELF else left
            else:
                del rest[element]
    return rest


@memoize(_CACHE_SIZE)
def _element_sort_key(element: str) -> tuple[Any, ...]:
    """Returns the sort key of a path element. The key is a flat tuple, because many nested tuples would cause
    long garbage collection pauses.
    """
    kind, text = element[0], element[2:]
    if kind == "k":
        values = sorted(msgspec.json.decode(text).items())
        return (1, *(part for name, value in values for part in (name, *_value_sort_key(value))))
    if kind in "vi":
        return (_SORT_ORDER_BY_PREFIX[kind], *_value_sort_key(msgspec.json.decode(text)))
    return (0, text, kind)  # `.` comes before all names, even the empty one


def path_sort_key(path: Path) -> list[tuple[Any, ...]]:
    """Returns the sort key for field paths in error messages. An object's own fields come before the fields
    nested inside them.
    """
    return [(1, *_element_sort_key(element)) for element in path[:-1]] + [(0, *_element_sort_key(path[-1]))]


def _value_sort_key(value: Any) -> tuple[int, Any]:
    """Numbers come before strings, and strings before booleans."""
    if isinstance(value, bool):
        return (2, value)
    if isinstance(value, int | float):
        return (0, value)
    return (1, value) if isinstance(value, str) else (3, encode(value))


def decode_fields_v1(data: bytes) -> FieldSet:
    """Decodes a ``fieldsV1``, skipping elements with an unknown prefix. Raises ValueError."""
    known = _get_field_set_cache_slot(data)
    if known:
        return known[0]
    charge_loop_work_budget(5 * len(data))
    found: list[Path] = []
    try:
        tree = msgspec.json.decode(data)
        if tree is not None:
            _collect_field_paths(tree, (), found)
    except RecursionError:
        raise ValueError(MAX_DEPTH_EXCEEDED) from None
    known.append(frozenset(found))
    return known[0]


def _collect_field_paths(tree: JsonTree, path: Path, found: list[Path]) -> None:
    if not isinstance(tree, dict):
        raise ValueError(f"expected an object at {format_path(path)}")  # noqa: TRY004  # bad data, not a bug
    for key, below in tree.items():
        if key == SELF_MEMBER_KEY:
            continue
        element = _canonicalize_path_element(key)
        if element is None:
            continue
        at = (*path, element)
        _collect_field_paths(below, at, found)
        if not below or SELF_MEMBER_KEY in below:
            found.append(at)


@memoize(_CACHE_SIZE)
def _canonicalize_path_element(element: str) -> str | None:
    """Returns the element in canonical form, or None if its prefix is unknown. Raises ValueError."""
    if len(element) < 2 or element[1] != ":":
        raise ValueError(f"missing colon: {element}")
    kind = element[0]
    if kind not in _SORT_ORDER_BY_PREFIX:
        return None
    if kind == "f":
        return element
    value = msgspec.json.decode(element[2:])
    if kind == "k":
        return encode_list_key_path_element(dict(sorted(value.items())))
    return path_element_for_set_value(value) if kind == "v" else f"i:{value}"


def format_path(path: Path) -> str:
    """Formats a path for messages: ``.spec.containers[name="a"].image``."""
    return "".join(map(_format_path_element, path))


def _format_path_element(element: str) -> str:
    kind, text = element[0], element[2:]
    if kind == "f":
        return f".{text}"
    if kind == "i":
        return f"[{text}]"
    value = msgspec.json.decode(text)
    if kind == "v":
        return f"[={_format_value(value)}]"
    return f"[{','.join(f'{name}={_format_value(part)}' for name, part in value.items())}]"


def _format_value(value: Any) -> str:
    return quote(value) if isinstance(value, str) else encode(value).decode()


def exclude_fields(fields: FieldSet, excluded: FieldSet) -> FieldSet:
    """Returns the set without the excluded fields and their descendants."""
    if not fields:
        return fields
    kept = list(fields)
    for depth in {len(path) for path in excluded}:
        kept = [path for path in kept if path[:depth] not in excluded]
    return fields if len(kept) == len(fields) else frozenset(kept)
