"""Storage errors, which the registry converts to API errors.

The codes and messages come from k8s.io/apiserver/pkg/storage/errors.go and etcd3/corrupt_obj_deleter.go.
"""

from collections.abc import Sequence
from typing import ClassVar, Final

MAX_REPORTED_CORRUPT_OBJECTS: Final = 100
"""The maximum number of corrupt values that a list reports before it stops reading."""


def format_key(key: bytes) -> str:
    return key.decode(errors="backslashreplace")


class StorageError(Exception):
    """The base class of storage errors. ``key`` is the object's key in the store."""

    code: ClassVar[int]
    text: ClassVar[str]

    def __init__(self, key: bytes, detail: str = "") -> None:
        super().__init__(
            f"StorageError: {self.text}, Code: {self.code}, Key: {format_key(key)}, "
            f"ResourceVersion: 0, AdditionalErrorMsg: {detail}"
        )
        self.key = key
        self.detail = detail


class StorageKeyNotFoundError(StorageError):
    code = 1
    text = "key not found"


class KeyExistsError(StorageError):
    code = 2
    text = "key exists"


class WriteConflictError(StorageError):
    """A concurrent write changed the key first."""

    code = 3
    text = "resource version conflicts"


class PreconditionError(StorageError):
    """The uid or resourceVersion in the caller's precondition does not match the object."""

    code = 4
    text = "invalid object"


class CorruptObjectError(StorageError):
    """The value of ``key`` at ``revision`` cannot be decoded. It can only be replaced or deleted."""

    code = 7
    text = "corrupt object"

    def __init__(self, key: bytes, revision: int, why: object) -> None:
        super().__init__(key, f"object not decodable revision={revision}: {why}")
        self.revision = revision


class CorruptListError(Exception):
    """Some objects in a list cannot be decoded. If ``truncated`` is true, ``corrupt`` may be incomplete."""

    def __init__(self, corrupt: Sequence[CorruptObjectError], *, truncated: bool = False) -> None:
        lines = "".join(f"\t{each}\n" for each in corrupt)
        super().__init__(f"unable to transform or decode {len(corrupt)} objects: {{\n{lines}}}")
        self.corrupt = tuple(corrupt)
        self.truncated = truncated
