"""Looks up the protobuf message type for each kind."""

from importlib import import_module
from typing import Any, Final

from kube.api.resources import FOLDERS
from kube.api.schema import protobuf_fields
from kube.base.cache import memoize

MAGIC: Final = b"k8s\x00"
"""The magic bytes at the start of every protobuf-encoded object."""

_META: Final = "kube.apimachinery.meta.v1"
_KINDS_IN_EVERY_GROUP: Final = frozenset({"DeleteOptions", "WatchEvent"})
_META_KINDS: Final = frozenset({"Status", "APIVersions", "APIGroupList", "APIGroup", "APIResourceList"})
"""Kinds with apiVersion v1 whose types are not in the core group's package."""


def go_type_for_kind(api_version: str, kind: str) -> tuple[str, str]:
    """Returns the package and name under which ``fields.tsv`` lists a kind's Go type."""
    group, slash, version = api_version.partition("/")
    group, version = (group, version) if slash else ("", group)
    if kind in _KINDS_IN_EVERY_GROUP or (not group and kind in _META_KINDS) or group == "meta.k8s.io":
        return ("meta/v1", kind)
    return (f"{FOLDERS.get(group, group)}/{version}", kind)


def struct_class_for_kind(api_version: str, kind: str) -> type[Any]:
    """Returns the Struct class for a kind that supports protobuf."""
    package, name = go_type_for_kind(api_version, kind)
    module = _META if package == "meta/v1" else f"kube.api.types.{package.replace('/', '_')}"
    found: type[Any] = getattr(import_module(module), name)
    return found


def go_package_of_struct(cls: type[Any]) -> str:
    """Returns the package under which ``fields.tsv`` lists a Struct class."""
    module = cls.__module__
    return "meta/v1" if module == _META else "/".join(module.rpartition(".")[2].rsplit("_", 1))


@memoize(1024)
def supports_protobuf(api_version: str, kind: str) -> bool:
    """Returns whether the kind can be encoded as protobuf. Custom resources can't."""
    return bool(protobuf_fields(*go_type_for_kind(api_version, kind)))
