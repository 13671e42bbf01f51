"""Drops the fields of disabled features, like the dropDisabledFields functions in pkg/registry."""

from collections.abc import Collection, Iterator
from functools import cache
from importlib import import_module
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api import schema
from kube.api.releases.features import EnabledFeatureGates, fields_added_after_version
from kube.apimachinery.gofmt import quote
from kube.apimachinery.managedfields.schema import ListSchema, MapSchema, SchemaNode
from kube.apimachinery.serializer import DecodeResult
from kube.base.cache import memoize

_IMAGE_VOLUME_FIELD: Final = "core/v1.Volume.image"
_RESTART_POLICY: Final = "core/v1.Container.restartPolicy"
_POD_GROUP_CLAIMS_FIELD: Final = "scheduling/v1beta1.PodGroupSpec.resourceClaims"
_SKIPPED_RECURSIVE_TYPE: Final = "JSONSchemaProps"
_MAX_NESTING: Final = 2
"""How deep to search a recursive type for feature-gated fields. Valid CompositePodGroup templates nest no
deeper.
"""
_UNGATED_VALUES: Final = frozendict({"core/v1.SecurityContext.procMount": "Default"})
"""Maps a feature-gated field to the value that it is reset to, instead of being cleared, when its gate is off."""


class _FieldNode(Struct, frozen=True):
    """A field that is feature-gated or that contains feature-gated fields. These form a tree, in which
    ``inner`` holds the children and the leaves are the gated fields.
    """

    name: str
    attribute: str
    default: Any
    container: str
    """The container type of the field: ``[]`` for a list, ``map`` for a map, or "" for a single struct."""
    inner: tuple[_FieldNode, ...]


def _build_field_tree(
    package: str,
    name: str,
    wanted: Collection[str],
    known: dict[tuple[str, int], tuple[_FieldNode, ...]],
    depth: int = 0,
) -> tuple[_FieldNode, ...]:
    """Returns the tree of paths from a Go type to the fields in ``wanted``. For a recursive type, ``depth``
    is the current recursion depth.
    """
    key = f"{package}.{name}", depth
    if key not in known:
        known[key] = ()
        found = []
        if package != "meta/v1" and name != _SKIPPED_RECURSIVE_TYPE:
            for field in schema.fields_of(package, name):
                full, kind = f"{key[0]}.{field.json}", field.type
                nested = min(depth + 1, _MAX_NESTING) if kind.name == name else 0
                inner = (
                    _build_field_tree(kind.package, kind.name, wanted, known, nested)
                    if kind.is_struct and full not in wanted
                    else ()
                )
                if inner or full in wanted:
                    cls = getattr(import_module(f"kube.api.types.{package.replace('/', '_')}"), name)
                    attribute = cls.__struct_fields__[cls.__struct_encode_fields__.index(field.json)]
                    container = "".join(kind.wrappers).replace("*", "")
                    found.append(_FieldNode(full, attribute, getattr(cls(), attribute), container, inner))
        known[key] = tuple(found)
    return known[key]


def _has_set_field(obj: Any, steps: Collection[_FieldNode]) -> bool:
    for step in steps:
        value = getattr(obj, step.attribute)
        if value is None or value == step.default:
            continue
        if not step.inner:
            return True
        if step.container == "map":
            value = value.values()
        elif not step.container:
            value = (value,)
        for each in value:
            if _has_set_field(each, step.inner):
                return True
    return False


def _find_set_fields(obj: Any, steps: tuple[_FieldNode, ...], path: str) -> Iterator[tuple[str, str]]:
    """Yields the qualified name and path of each gated field that is set in ``obj``. ``steps`` is the tree of
    paths to check.
    """
    for step in steps:
        value, at = getattr(obj, step.attribute), f"{path}.{step.name.rpartition('.')[2]}"
        if value in (step.default, _UNGATED_VALUES.get(step.name)):
            continue
        if not step.inner:
            yield step.name, at[1:]
        elif step.container == "[]":
            for index, each in enumerate(value):
                yield from _find_set_fields(each, step.inner, f"{at}[{index}]")
        elif step.container:
            for key, each in value.items():
                yield from _find_set_fields(each, step.inner, f"{at}.{key}")
        else:
            yield from _find_set_fields(value, step.inner, at)


def _drop_gated_fields(obj: Any, steps: tuple[_FieldNode, ...], names: Collection[str]) -> Any:
    if _IMAGE_VOLUME_FIELD in names and hasattr(obj, "ephemeral_containers"):
        obj = _without_image_volumes(obj)
    if _RESTART_POLICY in names and hasattr(obj, "ephemeral_containers"):
        obj, names = _drop_container_restart_policies(obj), {*names} - {_RESTART_POLICY}
    changes = {}
    for step in steps:
        value = getattr(obj, step.attribute)
        if value == step.default:
            continue
        if not step.inner:
            new = _UNGATED_VALUES.get(step.name, step.default) if step.name in names else value
        elif step.container == "[]":
            new = tuple(_drop_gated_fields(each, step.inner, names) for each in value)
        elif step.container:
            new = {key: _drop_gated_fields(each, step.inner, names) for key, each in value.items()}
        else:
            new = _drop_gated_fields(value, step.inner, names)
        if new != value:
            is_emptied = step.attribute == "lifecycle" and new == new.__class__()
            changes[step.attribute] = None if is_emptied else new
    return replace(obj, **changes) if changes else obj


def _without_image_volumes(spec: Any) -> Any:
    """Removes image volumes and their mounts from a pod spec, as upstream does when the feature is disabled."""
    gone = {volume.name for volume in spec.volumes if volume.image is not None}
    containers = {
        attribute: tuple(
            replace(
                each, volume_mounts=tuple(mount for mount in each.volume_mounts if mount.name not in gone)
            )
            for each in getattr(spec, attribute)
        )
        for attribute in ("containers", "init_containers", "ephemeral_containers")
    }
    return replace(spec, volumes=tuple(each for each in spec.volumes if each.image is None), **containers)


def _drop_container_restart_policies(spec: Any) -> Any:
    return replace(
        spec,
        containers=tuple(replace(each, restart_policy=None) for each in spec.containers),
        init_containers=tuple(
            each if each.restart_policy == "Always" else replace(each, restart_policy=None)
            for each in spec.init_containers
        ),
    )


def _prune_schema(node: SchemaNode, steps: tuple[_FieldNode, ...], container: str = "") -> SchemaNode:
    """Returns a copy of the merge schema of a struct, or of a ``container`` of them, without the leaves of ``steps``."""
    if container == "[]" and node.list is not None:
        element = _prune_schema(node.list.element, steps)
        return SchemaNode(list=ListSchema(element, node.list.relation, node.list.keys))
    if node.map is None:
        return node
    if container and node.map.element is not None:
        return SchemaNode(map=MapSchema(element=_prune_schema(node.map.element, steps)))
    fields = dict(node.map.fields)
    for step in steps:
        key = step.name.rpartition(".")[2]
        if not step.inner:
            fields.pop(key, None)
        elif key in fields:
            fields[key] = _prune_schema(fields[key], step.inner, step.container)
    return SchemaNode(map=MapSchema(fields, node.map.element))


class FieldMatcher:
    """Finds or drops a given set of fields wherever they occur in objects of one kind."""

    def __init__(self, kind: type, wanted: Collection[str]) -> None:
        package = "/".join(kind.__module__.rpartition(".")[2].rsplit("_", 1))
        self._steps = _build_field_tree(package, kind.__name__, wanted, {})

    def occur_in(self, obj: Any, old: Any = None) -> bool:
        """Skips the top-level fields that ``obj`` shares with ``old``."""
        if old is None:
            return _has_set_field(obj, self._steps)
        return _has_set_field(
            obj,
            [
                step
                for step in self._steps
                if getattr(obj, step.attribute) is not getattr(old, step.attribute)
            ],
        )

    def find_paths(self, obj: Any) -> list[str]:
        return [path for _, path in _find_set_fields(obj, self._steps, "")]

    def remove_from_schema(self, schema: SchemaNode) -> SchemaNode:
        """Returns a merge schema that does not declare the fields. It is fit only for validation."""
        return _prune_schema(schema, self._steps)

    def drop_from(self, obj: Any, old: Any = None) -> Any:
        """Returns ``obj`` without the fields that this matcher selects. A field that is already set in
        ``old`` is kept.
        """
        kept = set() if old is None else {name for name, _ in _find_set_fields(old, self._steps, "")}
        # If a PodGroup keeps its ResourceClaims, keep their statuses too.
        if _POD_GROUP_CLAIMS_FIELD in kept:
            kept.add("scheduling/v1beta1.PodGroupStatus.resourceClaimStatuses")
        return _drop_gated_fields(
            obj, self._steps, {name for name, _ in _find_set_fields(obj, self._steps, "")}.difference(kept)
        )


@memoize(512, keep=True)
def disabled_field_matcher(kind: type, features: EnabledFeatureGates) -> FieldMatcher:
    names = {name for change in features.disabled_features() for name in change.fields}
    # If ContainerRestartRules is off, Kubernetes 1.34 and later drop a container's restartPolicy. Kubernetes
    # 1.33 reports a validation error instead.
    if "1.34" in features and "ContainerRestartRules" not in features:
        names.add(_RESTART_POLICY)
    return FieldMatcher(kind, names)


@cache
def unknown_field_matcher(kind: type, version: str) -> FieldMatcher:
    """Returns a matcher for the fields that don't exist in this Kubernetes version."""
    return FieldMatcher(kind, fields_added_after_version(version))


def drop_fields_unknown_to_version(version: str, decoded: DecodeResult[Any]) -> DecodeResult[Any]:
    """Drops the fields that this Kubernetes version lacks from a decoded built-in object, and reports them as
    unknown.
    """
    fields = unknown_field_matcher(decoded.object.__class__, version)
    problems = (f"unknown field {quote(path)}" for path in fields.find_paths(decoded.object))
    return DecodeResult(fields.drop_from(decoded.object), (*decoded.problems, *problems))
