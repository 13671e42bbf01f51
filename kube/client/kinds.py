"""Looks up a kind in the resource table, given its Python type, its kubectl name or its group, version and plural."""

from collections.abc import Iterator
from typing import Any, TypeGuard

from msgspec import StructMeta

from kube.api.resources import Resource, ResourceTable
from kube.base.spelling import find_nearest_name
from kube.client.keys import HasMetadata

type Kind[T: HasMetadata = Any] = type[T] | str | Resource | tuple[str, str, str]
"""The ways to specify a kind. A Python type gives typed results. A kubectl name (``deploy``,
``sites.example.com``), a ``Resource`` or a (group, version, plural) tuple gives untyped results.
"""


def is_user_class(value: object) -> TypeGuard[type[Any]]:
    """Returns whether the value is a class for API objects that is not one of this project's."""
    return (
        isinstance(value, StructMeta)
        and not value.__module__.startswith("kube.")
        and {"api_version", "metadata"}.issubset(value.__struct_fields__)
    )


def get_user_class(target: object) -> type[Any] | None:
    """Returns the user's class if the target is one, or an instance of one."""
    cls = target if isinstance(target, type) else type(target)
    return cls if is_user_class(cls) else None


def get_api_version_and_kind(kind: type[Any]) -> tuple[str, str]:
    """Returns the apiVersion and kind of a top-level type. Raises TypeError for any other type."""
    values = dict(_type_meta_defaults(kind))
    api_version, name = values.get("api_version"), values.get("kind")
    if not (isinstance(api_version, str) and isinstance(name, str) and api_version and name):
        given = getattr(kind, "__name__", f"a value of type {type(kind).__name__}")
        if is_user_class(kind):
            raise TypeError(
                f'{given} has no API group: write class {given}(CustomResource, group="example.com")'
            )
        raise TypeError(
            f'{given} is not a top-level kind of the API: pass a type such as Pod, or a name such as "pods"'
        )
    return api_version, name


def _type_meta_defaults(kind: type[Any]) -> Iterator[tuple[str, Any]]:
    """Yields the default values of a Struct's ``api_version`` and ``kind`` fields. ``msgspec.structs.fields``
    would be slower, because it takes 0.2 ms per kind to resolve all annotations.
    """
    names = getattr(kind, "__struct_fields__", ())
    defaults = getattr(kind, "__struct_defaults__", ())
    # Only trailing fields have defaults.
    for name, default in zip(reversed(names), reversed(defaults), strict=False):
        if name in ("api_version", "kind"):
            factory = getattr(default, "factory", None)
            yield name, default if factory is None else factory()


def resolve_resource(resources: ResourceTable, kind: Kind[Any]) -> Resource:
    """Returns the resource for a kind. Raises LookupError if it is not in the table."""
    if isinstance(kind, Resource):
        return kind
    if isinstance(kind, str):
        return _resolve_resource_name(resources, kind)
    if not isinstance(kind, tuple):
        return resource_for_kind(resources, *get_api_version_and_kind(kind))
    if len(kind) != 3:
        raise TypeError(
            f'pass a group, a version and a plural, as in ("apps", "v1", "deployments"), not {kind!r}'
        )
    resource = resources.get(*kind)
    if resource is None:
        raise LookupError(f"the resource table has no {'/'.join(part for part in kind if part)}")
    return resource


def resource_for_kind(resources: ResourceTable, api_version: str, kind: str) -> Resource:
    """Returns the resource for an apiVersion and kind. Raises LookupError if the table does not have it."""
    resource = resources.by_api_version(api_version, kind)
    if resource is None:
        near = find_nearest_name(kind.lower(), [each.kind.lower() for each in resources])
        meant = resources.resolve(near)[:1] if near else ()
        hint = "".join(f": did you mean {each.kind} of {each.api_version}?" for each in meant)
        raise LookupError(f"the resource table has no kind {kind} of {api_version}{hint}")
    return resource


def _resolve_resource_name(resources: ResourceTable, name: str) -> Resource:
    """Looks up a plural, singular, short name or kind, ignoring case. The name may be followed by ``.GROUP``
    or ``.VERSION.GROUP``.
    """
    word, _, place = name.lower().partition(".")
    for resource in resources.resolve(word):
        if place in ("", resource.group, f"{resource.version}.{resource.group}"):
            return resource
    names = [
        each
        for resource in resources
        for each in (resource.plural, resource.kind.lower(), resource.group_resource)
    ]
    near = find_nearest_name(name.lower(), names)
    hint = near and f': did you mean "{near}"?'
    raise LookupError(f'the server doesn\'t have a resource type "{name}"{hint}')
