"""Generates changes to a custom resource from its CRD schema, as Acto does (Gu et al., SOSP 2023)."""

import re
from base64 import b64decode, b64encode
from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct

from kube.apimachinery.patch.merge import apply_merge_patch, create_merge_patch
from kube.operators.deployment import Json
from kube.shake.core.records import ObjectRef

_PLACEHOLDER: Final = "shake"
_NON_CONTENT_FIELDS: Final = ("apiVersion", "kind", "metadata", "status")
_IMMUTABLE_CEL_RULE: Final = re.compile(r"\s*(?:self\s*==\s*oldSelf|oldSelf\s*==\s*self)\s*")
_IMMUTABLE_DESCRIPTION: Final = re.compile(
    r"(?:^|[.\n] ?|\bis |\bare )immutable\b|\b(?:cannot|can't|may not|must not) be (?:changed|updated|modified)",
    re.IGNORECASE,
)
_NUMBER_WITH_UNIT_PATTERN: Final = re.compile(r"([0-9]+)((?:[a-zA-Z]{1,2}|%)?)")
_SIZE_FIELD_NAME_PATTERN: Final = re.compile(r"replicas|size|count|instances|members", re.IGNORECASE)
_STORAGE_CLASS: Final = re.compile(r"\w*[sS]torageClass(?:Name)?=[a-z0-9](?:[-.a-z0-9]*[a-z0-9])?")
_BASE64: Final = re.compile(r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_MAX_DEPTH: Final = 8

FieldPath = tuple[str | int, ...]


class SampleCustomResource(Struct, frozen=True):
    """A sample custom resource. ``schema`` is the OpenAPI schema of the API version that ``manifest`` uses."""

    ref: ObjectRef
    manifest: Json
    schema: Json


class SampleFieldChange(Struct, frozen=True, kw_only=True):
    """A change to one field of a sample custom resource. ``patch`` is a merge patch. Changes with a lower
    ``rank`` are more likely to find bugs.
    """

    sample: SampleCustomResource
    words: str
    """A description of the change, such as ``set spec.size to 2``."""
    patch: Json
    rank: int
    is_immutable: bool

    def __str__(self) -> str:
        return f"{self.sample.ref} {self.words}"


def without_metadata_and_status(obj: Json) -> Json:
    """Returns the object without apiVersion, kind, metadata and status."""
    return {key: value for key, value in obj.items() if key not in _NON_CONTENT_FIELDS}


def partition_sample_custom_resources(
    objects: Sequence[Json], crds: Sequence[Json], namespace: str
) -> tuple[list[SampleCustomResource], list[Json]]:
    """Splits the objects into custom resource samples and other objects. ``namespace`` is the default for
    namespaced samples. Raises ValueError if there is no sample or a sample has no name.
    """
    schemas = {
        (f"{spec['group']}/{version['name']}", spec["names"]["kind"]): (spec["scope"], version)
        for spec in (each["spec"] for each in crds)
        for version in spec["versions"]
    }
    samples, others = [], []
    for obj in objects:
        if (found := schemas.get((obj["apiVersion"], obj["kind"]))) is None:
            others.append(obj)
            continue
        # kubebuilder's sample manifests end with an empty "spec:", which parses as null. Turn it into {}.
        # Applying the manifest as a merge patch then removes all other nulls.
        manifest = apply_merge_patch({}, obj | {"spec": {}} if obj.get("spec", {}) is None else obj)
        if not isinstance(metadata := manifest.get("metadata"), dict) or not metadata.get("name"):
            raise ValueError(f"a sample of the kind {obj['kind']} has no metadata.name")
        if found[0] == "Namespaced":
            metadata.setdefault("namespace", namespace)
        ref = ObjectRef(
            obj["kind"], metadata["namespace"] if found[0] == "Namespaced" else "", metadata["name"]
        )
        samples.append(SampleCustomResource(ref, manifest, found[1]["schema"]["openAPIV3Schema"]))
    if not samples:
        raise ValueError(
            "no sample is a custom resource whose CRD is in the set-up: give the CRDs with --setup"
        )
    return samples, others


def iter_storage_class_names(value: Any, field: str = "") -> Iterator[str]:
    """Yields the values of fields such as ``storageClassName`` and ``dataStorageClass``, at any depth."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from iter_storage_class_names(item, key)
    elif isinstance(value, list):
        for item in value:
            yield from iter_storage_class_names(item)
    elif isinstance(value, str) and _STORAGE_CLASS.fullmatch(f"{field}={value}"):
        yield value


def generate_single_field_changes(sample: SampleCustomResource) -> list[SampleFieldChange]:
    """Returns changes that each modify one field of the sample custom resource, in the order in which to try them."""
    old = {"spec": {}, **without_metadata_and_status(sample.manifest)}
    schema = {
        "properties": without_metadata_and_status(sample.schema.get("properties", {})),
        "required": ["spec"],
    }
    changes = []
    for steps, value, is_immutable in _iter_field_changes(old, schema, ()):
        field, before = ".".join(map(str, steps)), _get_at_path(old, steps)
        if value is None:
            words, rank = f"remove {field}", 2
        elif before is None:
            words, rank = f"add {field}", 3 if len(steps) == 2 else 4
        else:
            words, rank = f"set {field} to {msgspec.json.encode(value).decode()}", 1
        if type(value) is int and value > (before or 0) and _SIZE_FIELD_NAME_PATTERN.search(str(steps[-1])):
            rank = 0
        patch = create_merge_patch(old, _replace_at_path(old, steps, value))
        changes.append(
            SampleFieldChange(sample=sample, words=words, patch=patch, rank=rank, is_immutable=is_immutable)
        )
    return sorted(changes, key=lambda each: each.rank)


def _get_at_path(value: Any, steps: FieldPath) -> Any:
    try:
        return _get_at_path(value[steps[0]], steps[1:]) if steps else value
    except LookupError:
        return None


def _replace_at_path(whole: Any, steps: FieldPath, value: Any) -> Any:
    """Returns a copy of ``whole`` with ``value`` at the path. A value of None removes the field or list item."""
    step = steps[0]
    inner = _replace_at_path(whole[step], steps[1:], value) if steps[1:] else value
    if isinstance(step, int):
        return [*whole[:step], *([] if inner is None else [inner]), *whole[step + 1 :]]
    return {key: each for key, each in {**whole, step: inner}.items() if each is not None}


def _iter_field_changes(value: Any, schema: Json, steps: FieldPath) -> Iterator[tuple[FieldPath, Any, bool]]:
    """Yields (path, new value, is immutable) for each possible field change. A new value of None removes the field."""
    if not isinstance(value, dict | list):
        yield from (
            (steps, each, False) for each in _generate_alternative_values(value, schema, str(steps[-1]))
        )
        return
    is_encoded = _is_like_secret_data(value, steps)
    for step, declared, is_optional in _iter_child_fields(value, schema):
        inner = {**declared, "format": "byte"} if is_encoded else declared
        place, present, is_fixed = (*steps, step), _get_at_path(value, (step,)), _is_immutable(inner)
        if present is not None:
            yield from (
                (at, new, is_fixed or fixed) for at, new, fixed in _iter_field_changes(present, inner, place)
            )
            if is_optional and present != inner.get("default"):
                yield place, None, is_fixed
        elif (
            added := _generate_list_item(value, inner)
            if isinstance(value, list)
            else _generate_non_default_value(inner, str(step))
        ) is not None:
            yield place, added, is_fixed


def _is_like_secret_data(value: Json | list[Any], steps: FieldPath) -> bool:
    """The schema of such a map seldom says that its values are base64."""
    if not isinstance(value, dict) or not value or steps[-1:] not in (("data",), ("binaryData",)):
        return False
    return all(isinstance(each, str) and _BASE64.fullmatch(each) for each in value.values())


def _iter_child_fields(value: Json | list[Any], schema: Json) -> Iterator[tuple[str | int, Json, bool]]:
    """Yields (key or index, schema, is optional) for each field or item that a test may change or add."""
    # For a list or a map, yield only the last entry and one new entry.
    if isinstance(value, list):
        if value:
            yield len(value) - 1, schema.get("items", {}), len(value) > schema.get("minItems", 0)
        if len(value) < schema.get("maxItems", len(value) + 1):
            yield len(value), schema.get("items", {}), True
    elif isinstance(inner := schema.get("additionalProperties"), dict):
        for key in dict.fromkeys([*[*value][-1:], _example_map_key(inner)]):
            yield key, inner, True
    else:
        free: Json = {key: {} for key in value} if schema.get("x-kubernetes-preserve-unknown-fields") else {}
        for key, inner in {**free, **schema.get("properties", {})}.items():
            yield key, inner, key not in schema.get("required", ())


def _is_immutable(schema: Json) -> bool:
    rules = (each.get("rule", "") for each in schema.get("x-kubernetes-validations", ()))
    # Trust the word "immutable" in a description only if the schema has no properties. For an object, the
    # word may refer to just one of its fields.
    is_said = "properties" not in schema and _IMMUTABLE_DESCRIPTION.search(schema.get("description", ""))
    return bool(is_said) or any(map(_IMMUTABLE_CEL_RULE.fullmatch, rules))


def _generate_alternative_values(value: Any, schema: Json, name: str) -> list[Any]:
    if members := _get_enum(schema):
        return [each for each in members if each not in (value, None)]
    if isinstance(value, bool):
        return [not value]
    if isinstance(value, int | float):
        near = (value + schema.get("multipleOf", 1), value - schema.get("multipleOf", 1))
        lowest = schema.get("minimum", min(value, 0))
        return [each for each in near if lowest <= each <= schema.get("maximum", each)]
    if schema.get("format") == "byte" and _BASE64.fullmatch(value):
        return [b64encode(b64decode(value) + _PLACEHOLDER.encode()).decode()]
    if amount := _NUMBER_WITH_UNIT_PATTERN.fullmatch(value):  # a quantity, a duration or a percentage
        number = int(amount[1])
        return [f"{each}{amount[2]}" for each in (2 * number or 1, number // 2) if each]
    # For image fields, also try an invalid image name, to test how the operator recovers from a bad change.
    return [f"{value}-{_PLACEHOLDER}", *(["Invalid/Image"] if name.lower().endswith("image") else [])]


def _example_map_key(schema: Json) -> str:
    """Returns a key for a map whose values have this schema. A map of quantities is assumed to be a ResourceList."""
    return "memory" if schema.get("x-kubernetes-int-or-string") else _PLACEHOLDER


def _generate_list_item(items: Sequence[Any], schema: Json) -> Any:
    """Returns an item to append. Prefers a variation of the last item, which is more likely to be valid than
    a generated example.
    """
    last = items[-1] if items else None
    if isinstance(last, dict) and isinstance(last.get("name"), str):
        return {**last, "name": f"{last['name']}-{_PLACEHOLDER}"}
    if last is None or isinstance(last, dict | list):
        return _generate_non_default_value(schema, "")
    return next((each for each in _generate_alternative_values(last, schema, "") if each not in items), None)


def _generate_non_default_value(schema: Json, name: str, depth: int = _MAX_DEPTH) -> Any:
    """Returns a small example value that differs from the schema's default, or None if there is no such value."""
    kind, default = schema.get("type"), schema.get("default")
    if default is not None and not isinstance(default, dict | list):
        return next(iter(_generate_alternative_values(default, schema, name)), None)
    if members := _get_enum(schema):
        return members[-1]
    if schema.get("x-kubernetes-int-or-string"):
        return "1Gi" if name in ("memory", "storage") else 1
    if schema.get("format") == "byte":
        return b64encode(_PLACEHOLDER.encode()).decode()
    if kind in ("integer", "number"):
        return min(max(2, schema.get("minimum", 2)), schema.get("maximum", 2**31))
    if kind not in ("array", "object") or not depth:
        return {"boolean": True, "string": _PLACEHOLDER}.get(kind or "")
    if kind == "array":
        item = _generate_non_default_value(schema.get("items", {}), name, depth - 1)
        return None if item is None else [item]
    inner, fields = schema.get("additionalProperties"), schema.get("properties", {})
    if isinstance(inner, dict):
        fields = {_example_map_key(inner): inner}
    wanted = [key for key in fields if key in schema.get("required", ()) or key in ("enable", "enabled")]
    examples = {
        key: _generate_non_default_value(fields[key], key, depth - 1) for key in wanted or [*fields][-1:]
    }
    return {key: each for key, each in examples.items() if each is not None} or None


def _get_enum(schema: Any) -> list[Any]:
    """The CRD of a class has the values of a nullable enum in ``allOf``."""
    return next((each["enum"] for each in (schema, *schema.get("allOf", ())) if each.get("enum")), [])
