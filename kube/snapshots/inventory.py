"""Holds a dump's objects while they are converted to a snapshot, with notes on what was changed. This module
does no I/O.
"""

from collections.abc import Iterator
from typing import Any, Final, cast

from kube.api.resources import Resource, build_builtin_resource_table
from kube.apimachinery.meta.v1 import ObjectMeta

_MAX_NAMES_PER_NOTE: Final = 10
_MAX_PATH_LENGTH: Final = 80


class DumpInventory:
    def __init__(self) -> None:
        self.table = build_builtin_resource_table()
        self.stored: dict[bytes, tuple[Resource, Any]] = {}
        """Maps each storage key to the object's resource and the object."""
        self.unread: dict[str, None] = {}
        """See ``DumpGaps.unread``."""
        self._notes: dict[str, dict[str, None]] = {}

    def put(self, obj: Any) -> None:
        """Applies defaults to an object and adds it, replacing any object of the same kind and name."""
        resource = self._resource_for(obj)
        self.stored[self._storage_key(obj)] = resource, resource.objects.default(obj)

    def remove(self, obj: Any) -> None:
        del self.stored[self._storage_key(obj)]

    def get[T](self, kind: type[T], namespace: str, name: str) -> T | None:
        """Returns the object of a built-in kind, or None if the dump lacks it."""
        build: Any = kind
        found = self.stored.get(self._storage_key(build(metadata=ObjectMeta(name=name, namespace=namespace))))
        return None if found is None else cast("T", found[1])

    def all(self) -> list[Any]:
        return [obj for _, obj in self.stored.values()]

    def list_by_kind[T](self, kind: type[T]) -> list[T]:
        return [obj for _, obj in self.stored.values() if type(obj) is kind]

    def add_user_note(self, sentence: str, name: str) -> None:
        """Records a note for the user about the named object. Notes with the same sentence are merged."""
        self._notes.setdefault(sentence, {})[name] = None

    def add_file_note(self, sentence: str, path: str) -> None:
        """Records a note about a file of the dump. Of a long path, it keeps the end."""
        is_long = len(path) > _MAX_PATH_LENGTH and path.count("/") > 2
        self.add_user_note(sentence, "/".join(("…", *path.split("/")[-2:])) if is_long else path)

    def format_notes(self) -> Iterator[str]:
        for sentence, found in self._notes.items():
            more = f" and {len(found) - _MAX_NAMES_PER_NOTE} more" if len(found) > _MAX_NAMES_PER_NOTE else ""
            yield f"{sentence}: {', '.join(list(found)[:_MAX_NAMES_PER_NOTE])}{more}"

    def _resource_for(self, obj: Any) -> Resource:
        resource = self.table.by_api_version(obj.api_version, obj.kind)
        assert resource is not None
        return resource

    def _storage_key(self, obj: Any) -> bytes:
        return f"{self._resource_for(obj).prefix()}{namespaced_name(obj)}".encode()


def namespaced_name(obj: Any) -> str:
    """Returns ``NAMESPACE/NAME``, or just the name for a cluster-scoped object."""
    return f"{obj.metadata.namespace}/{obj.metadata.name}".removeprefix("/")
