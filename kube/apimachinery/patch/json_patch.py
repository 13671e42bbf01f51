"""JSON patch (RFC 6902) over JSON pointers (RFC 6901).

Error messages and deviations from the RFC follow evanphx/json-patch, which upstream uses:
- Negative indices count from the end.
- ``replace`` sets an absent member.
- ``copy`` treats an absent member as null.
- Only ``replace`` and ``test`` can target the whole document.
- Anything before a pointer's first slash is ignored.
"""

import re
from collections.abc import Callable
from typing import Any, Final

import msgspec

from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.text import MAX_DEPTH_EXCEEDED, JsonTree, Number, json_type_name
from kube.apimachinery.patch.errors import (
    PatchConflictError,
    PatchFormatError,
    PatchTestError,
    PatchTooLargeError,
)

MAX_OPERATIONS: Final = 10_000
MAX_COPIED_BYTES: Final = 3 * 1024 * 1024
"""The maximum number of JSON bytes that `copy` operations may add to a document."""

_MISSING_VALUE_MESSAGE: Final = "missing value"
_BAD_INDEX: Final = "invalid index referenced"
_INDEX: Final = re.compile(r"[+-]?[0-9]{1,18}", re.ASCII)
_NO_PARENT: Final = sentinel("_NO_PARENT")
_OPERATION_FIELDS: Final = frozenset({"op", "path", "from", "value"})


def apply_json_patch(document: JsonTree, patch: JsonTree) -> JsonTree:
    """Returns the patched document. The arguments are not mutated, but the result may share parts with them.

    Raises PatchFormatError for a malformed patch, PatchTooLargeError for more than MAX_OPERATIONS operations,
    and PatchConflictError for an operation that does not apply.
    """
    if patch is None:
        return document
    if not isinstance(patch, list):
        raise _unmarshal_error(patch, "jsonpatch.Patch")
    if len(patch) > MAX_OPERATIONS:
        raise PatchTooLargeError(
            f"The allowed maximum operations in a JSON patch is {MAX_OPERATIONS}, got {len(patch)}"
        )
    for operation in patch:
        if not isinstance(operation, dict | None):
            raise _unmarshal_error(operation, "jsonpatch.Operation")
    run = _PatchApplier(document)
    try:
        for operation in patch:
            run.apply_operation(operation or {})
    except RecursionError:
        raise PatchFormatError(MAX_DEPTH_EXCEEDED) from None
    return run.document


def describe_unknown_patch_fields(patch: JsonTree) -> tuple[str, ...]:
    """Returns a message for each unknown field in the patch. Raises PatchFormatError for a malformed operation."""
    if not isinstance(patch, list | None):
        raise _unmarshal_error(patch, "[]handlers.jsonPatchOp")
    problems = []
    for index, operation in enumerate(patch or ()):
        if not isinstance(operation, dict | None):
            raise _unmarshal_error(operation, "handlers.jsonPatchOp")
        for name, value in (operation or {}).items():
            if name not in _OPERATION_FIELDS:
                problems.append(f"unknown field {quote(f'[{index}].{name}')}")
            elif name != "value" and not isinstance(value, str | None):
                held = "object" if isinstance(value, dict) else json_type_name(value)
                raise PatchFormatError(
                    f"json: cannot unmarshal {held} into Go struct field jsonPatchOp.{name} of type string"
                )
    return tuple(problems)


def _unmarshal_error(value: object, go_type: str) -> PatchFormatError:
    held = "object" if isinstance(value, dict) else json_type_name(value)
    return PatchFormatError(f"json: cannot unmarshal {held} into Go value of type {go_type}")


def json_values_equal(left: JsonTree, right: JsonTree) -> bool:
    """Compares two JSON values. Unlike in Python, true does not equal 1."""
    if isinstance(left, dict):
        return (
            isinstance(right, dict)
            and left.keys() == right.keys()
            and all(json_values_equal(value, right[name]) for name, value in left.items())
        )
    if isinstance(left, list):
        return (
            isinstance(right, list) and len(left) == len(right) and all(map(json_values_equal, left, right))
        )
    if isinstance(right, Number):  # upstream compares the text of numbers, not their values
        return msgspec.json.encode(left) == bytes(right)
    return isinstance(left, bool) is isinstance(right, bool) and bool(left == right)


def _split_pointer(pointer: str) -> list[str] | None:
    """Splits a JSON pointer into tokens. Returns [] for the whole document, and None if it is malformed."""
    if not pointer:
        return []
    parts = pointer.split("/")[1:]
    return [part.replace("~1", "/").replace("~0", "~") for part in parts] if parts else None


def _parse_index(token: str, length: int) -> int:
    """Parses a list index and checks it against the length. Raises PatchConflictError."""
    if not _INDEX.fullmatch(token):
        raise PatchConflictError(f'strconv.Atoi: parsing "{token}": invalid syntax')
    index = int(token)
    if not -length <= index < length:
        raise PatchConflictError(f"Unable to access invalid index: {index}: {_BAD_INDEX}")
    return index + length if index < 0 else index


class _PatchApplier:
    """Applies one JSON patch. Each list or dict is copied before its first change, so the input is not
    modified.
    """

    def __init__(self, document: JsonTree) -> None:
        self.document = document
        self._copied = 0
        self._own: dict[int, Any] = {}
        self._steps: Final[dict[str, Callable[[dict[str, Any]], None]]] = {
            "add": self._apply_add,
            "remove": self._apply_remove,
            "replace": self._replace,
            "move": self._move,
            "copy": self._apply_copy,
            "test": self._apply_test,
        }

    def apply_operation(self, operation: dict[str, Any]) -> None:
        kind = operation.get("op")
        known = self._steps.get(kind) if isinstance(kind, str) else None
        if known is None:
            raise PatchConflictError(f"Unexpected kind: {kind if isinstance(kind, str) else 'unknown'}")
        known(operation)

    # Pointer resolution

    def _find_parent(self, tokens: list[str] | None, *, change: bool) -> Any:
        """Returns the list or dict that contains the pointer's target, or None. If `change` is true, the
        containers along the path are copied first, so that the result can be modified.
        """
        if not tokens:
            return None
        if change:
            self.document = self._copy_on_write(self.document)
        node = self.document
        for token in tokens[:-1]:
            key = self._resolve_key(node, token)
            if key is None:
                return None
            if change:
                node[key] = self._copy_on_write(node[key])
            node = node[key]
        return node if isinstance(node, dict | list) else None

    def _resolve_key(self, node: Any, token: str) -> Any:
        if isinstance(node, dict):
            return token if token in node else None
        if isinstance(node, list):
            try:
                return _parse_index(token, len(node))
            except PatchConflictError:
                return None
        return None

    def _copy_on_write(self, node: Any) -> Any:
        if not isinstance(node, dict | list) or id(node) in self._own:
            return node
        copy: Any = node.copy()
        self._own[id(copy)] = copy
        return copy

    def _get_value(self, tokens: list[str] | None) -> Any:
        """Returns the value at the pointer, None for an absent member, or ``_NO_PARENT`` if the parent does
        not exist.
        """
        container = self._find_parent(tokens, change=False)
        if container is None or not tokens:
            return _NO_PARENT
        if isinstance(container, dict):
            return container.get(tokens[-1])
        return container[_parse_index(tokens[-1], len(container))]

    # Patch operations

    def _get_operation_path(self, operation: dict[str, Any], member: str = "path") -> str:
        path = operation.get(member)
        if not isinstance(path, str):
            kind = operation["op"]
            raise PatchConflictError(f"{kind} operation failed to decode {member}: {_MISSING_VALUE_MESSAGE}")
        return path

    def _get_operation_value(self, operation: dict[str, Any]) -> Any:
        return operation.get("value")

    def _apply_add(self, operation: dict[str, Any]) -> None:
        self._insert("add", self._get_operation_path(operation), self._get_operation_value(operation))

    def _insert(self, kind: str, path: str, value: Any) -> None:
        tokens = _split_pointer(path)
        container = self._find_parent(tokens, change=True)
        if container is None or not tokens:
            missing = f'path: "{path}"' if kind == "add" else f"destination path: {path}"
            raise PatchConflictError(
                f"{kind} operation does not apply: doc is missing {missing}: {_MISSING_VALUE_MESSAGE}"
            )
        if isinstance(container, dict):
            container[tokens[-1]] = value
        elif tokens[-1] == "-":
            container.append(value)
        else:
            try:
                container.insert(_parse_index(tokens[-1], len(container) + 1), value)
            except PatchConflictError as error:
                raise PatchConflictError(f"error in {kind} for path: '{path}': {error}") from None

    def _apply_remove(self, operation: dict[str, Any]) -> None:
        path = self._get_operation_path(operation)
        tokens = _split_pointer(path)
        container = self._find_parent(tokens, change=True)
        if container is None or not tokens:
            raise PatchConflictError(
                f'remove operation does not apply: doc is missing path: "{path}": {_MISSING_VALUE_MESSAGE}'
            )
        self._pop_value("remove", path, container, tokens[-1])

    def _pop_value(self, kind: str, path: str, container: Any, token: str) -> Any:
        if isinstance(container, dict):
            if token not in container:
                raise PatchConflictError(
                    f"error in {kind} for path: '{path}': Unable to remove nonexistent key: {token}: {_MISSING_VALUE_MESSAGE}"
                )
            return container.pop(token)
        try:
            return container.pop(_parse_index(token, len(container)))
        except PatchConflictError as error:
            raise PatchConflictError(f"error in {kind} for path: '{path}': {error}") from None

    def _replace(self, operation: dict[str, Any]) -> None:
        path = self._get_operation_path(operation)
        tokens = _split_pointer(path)
        if tokens == []:
            self.document = self._get_operation_value(operation)
            return
        container = self._find_parent(tokens, change=True)
        if container is None or tokens is None:
            raise PatchConflictError(
                f"replace operation does not apply: doc is missing path: {path}: {_MISSING_VALUE_MESSAGE}"
            )
        key = tokens[-1] if isinstance(container, dict) else self._resolve_key(container, tokens[-1])
        if key is None:
            raise PatchConflictError(
                f"replace operation does not apply: doc is missing key: {path}: {_MISSING_VALUE_MESSAGE}"
            )
        container[key] = self._get_operation_value(operation)

    def _move(self, operation: dict[str, Any]) -> None:
        source, path = self._get_operation_path(operation, "from"), self._get_operation_path(operation)
        tokens = _split_pointer(source)
        container = self._find_parent(tokens, change=True)
        if container is None or not tokens:
            raise PatchConflictError(
                f"move operation does not apply: doc is missing from path: {source}: {_MISSING_VALUE_MESSAGE}"
            )
        self._insert("move", path, self._pop_value("move", tokens[-1], container, tokens[-1]))

    def _apply_copy(self, operation: dict[str, Any]) -> None:
        source, path = self._get_operation_path(operation, "from"), self._get_operation_path(operation)
        try:
            value = self._get_value(_split_pointer(source))
        except PatchConflictError as error:
            raise PatchConflictError(f"error in copy for from: '{source}': {error}") from None
        if value is _NO_PARENT:
            raise PatchConflictError(
                f"copy operation does not apply: doc is missing from path: {source}: {_MISSING_VALUE_MESSAGE}"
            )
        self._insert("copy", path, self._deep_copy(value))

    def _deep_copy(self, value: Any) -> Any:
        """Returns a deep copy. Raises PatchConflictError if all copies together exceed MAX_COPIED_BYTES."""
        text = msgspec.json.encode(value)
        self._copied += len(text)
        if self._copied > MAX_COPIED_BYTES:
            raise PatchConflictError(
                "Unable to complete the copy, the accumulated size increase of copy operation is"
                f" {self._copied}, exceeding the limit {MAX_COPIED_BYTES}"
            )
        return msgspec.json.decode(text)

    def _apply_test(self, operation: dict[str, Any]) -> None:
        path = self._get_operation_path(operation)
        try:
            held = self._get_value(_split_pointer(path)) if path else self.document
        except PatchConflictError as error:
            raise PatchConflictError(f"error in test for path: '{path}': {error}") from None
        if held is _NO_PARENT:
            raise PatchConflictError(
                f"test operation does not apply: is missing path: {path}: {_MISSING_VALUE_MESSAGE}"
            )
        if not json_values_equal(held, self._get_operation_value(operation)):
            raise PatchTestError(f"testing value {path} failed: test failed")
