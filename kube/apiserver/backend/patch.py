"""Applies JSON, merge and strategic merge patches, and validates the result as upstream does.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers/patch.go; field validation: KEP-2885.
"""

from itertools import chain, repeat
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.api.go_types import format_expected_go_type
from kube.api.releases import gated_fields
from kube.api.releases.features import LATEST
from kube.api.resources import ObjectHandler, build_builtin_resource_table
from kube.apimachinery import errors, field, serializer
from kube.apimachinery.field import Path
from kube.apimachinery.gofmt import format_value
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.body_limits import COUNT_THRESHOLD_BYTES, enforce_limits_after_patch
from kube.apimachinery.json.depth import is_too_deep
from kube.apimachinery.json.text import JsonTree, json_type_name
from kube.apimachinery.meta.accessor import ApiObject
from kube.apimachinery.patch import json_patch, merge, strategic
from kube.apimachinery.patch.errors import PatchError
from kube.apiserver.backend.apply import APPLY_PATCH
from kube.apiserver.backend.typed_patch import TypedPatcher
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.errors import (
    format_wrong_kind_message,
    kind_mismatch_error,
    missing_kind_message,
    split_api_version,
)
from kube.apiserver.registry.given_lists import mark_explicit_empty_lists
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.client.interface import Patch

JSON_PATCH: Final = "application/json-patch+json"
MERGE_PATCH: Final = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH: Final = "application/strategic-merge-patch+json"

_SCHEMALESS_PATCH_TYPES: Final = (JSON_PATCH, MERGE_PATCH)

_GO_SCALAR_TYPES: Final = ("string", "bool", "int32", "int64", "float64")


class Patcher:
    """Applies the patch of one request. After a write conflict, ``apply`` is called again with the latest
    object.

    The constructor and ``apply`` can be slow, so run both with ``offload``, which moves slow calls to a
    thread.
    """

    def __init__(
        self, patch: Patch, objects: ObjectHandler, field_validation: str, is_custom: bool = False
    ) -> None:
        """``objects`` describes the kind being patched. Raises ApiError (400, 415).

        Set ``is_custom`` for a custom resource or its scale subresource, which do not accept strategic merge
        patches.
        """
        accepted = (
            _SCHEMALESS_PATCH_TYPES
            if is_custom or objects.patch_schema is None
            else (*_SCHEMALESS_PATCH_TYPES, STRATEGIC_MERGE_PATCH)
        )
        if patch.type not in accepted:
            raise errors.unsupported_media_type((*accepted, APPLY_PATCH))
        self._objects = objects
        self._mode = field_validation or serializer.WARN
        self._type = patch.type
        self._size = len(patch.data)
        self._patch, problems = _parse_patch(patch, self._mode)
        prefix = "json patch " if patch.type == JSON_PATCH else ""
        self._problems = tuple(f"{prefix}{problem}" for problem in problems)
        self._schema = objects.patch_schema if patch.type == STRATEGIC_MERGE_PATCH else None
        is_typed = patch.type != JSON_PATCH and not problems
        self._typed = TypedPatcher(patch.data, objects, self._mode, _merge) if is_typed else None

    def apply(self, current: StoredObjectVersion, ctx: RequestContext) -> ApiObject:
        """Returns the patched object, without applying defaults. Raises ApiError (400, 413, 422)."""
        size = self._size + (current.size or len(current.encoded))
        if self._typed is not None and size <= COUNT_THRESHOLD_BYTES:
            new = self._typed.try_apply(current.object, self._patch, self._schema)
            if new is not None and not _has_fields_of_later_version(new, ctx):
                return new
        return self._apply_to_json(current.encoded, ctx)

    def _apply_to_json(self, current: bytes, ctx: RequestContext) -> ApiObject:
        charge_loop_work_budget(2 * (self._size + len(current)))
        converts = self._type == STRATEGIC_MERGE_PATCH
        document = jsontext.parse_json(current, verbatim=True)
        try:
            if self._type == JSON_PATCH:
                data = _encode_patched(json_patch.apply_json_patch(document, self._patch), document)
            else:
                data = _merge(document, self._patch, self._schema)
        except PatchError as error:
            raise error.to_api_error() from None
        except RecursionError:
            raise errors.bad_request(jsontext.MAX_DEPTH_EXCEEDED) from None
        enforce_limits_after_patch(data, current, self._objects.max_nested_json_objects)
        try:
            decoded = self._objects.decode_strict(data, self._mode, encoded=True, converts=converts)
        except serializer.DecodeError as error:
            why = format_type_mismatch_like_go(error) if converts else str(error)
            raise self._invalid_patch_error(data, why) from None
        if ctx.features is not LATEST and not ctx.resource.is_custom:
            decoded = gated_fields.drop_fields_unknown_to_version(ctx.features.version, decoded)
        problems = (*self._problems, *decoded.problems)
        if problems and self._mode == serializer.STRICT:
            raise self._invalid_patch_error(data, serializer.strict_decoding_message(problems))
        if self._mode == serializer.WARN:
            ctx.warn(*problems)
        new: ApiObject = mark_explicit_empty_lists(self._restore_type_meta(decoded.object, data), data)
        return new

    def _restore_type_meta(self, obj: Any, data: bytes) -> Any:
        """Returns the patched object with its original kind and apiVersion.

        If the patch changed either field, raises ApiError. For a strategic merge patch on a built-in kind,
        the change is ignored instead.
        """
        own = self._objects.zero
        if obj.kind == own.kind and obj.api_version == own.api_version:
            return obj
        if self._objects.must_name_kind:
            raise self._type_meta_error(obj, data)
        kind, api_version = obj.kind or own.kind, obj.api_version or own.api_version
        is_same = kind == own.kind and split_api_version(api_version) == split_api_version(own.api_version)
        if self._type in _SCHEMALESS_PATCH_TYPES and not is_same:
            known = build_builtin_resource_table().by_api_version(api_version, kind) is not None
            group, _ = split_api_version(own.api_version)
            raise self._invalid_patch_error(
                data, format_wrong_kind_message(api_version, kind, group, own.kind, known=known)
            )
        return replace(obj, kind=own.kind, api_version=own.api_version)

    def _type_meta_error(self, obj: Any, data: bytes) -> errors.ApiError:
        """Returns the error for a patch that removed or changed a custom resource's kind or apiVersion."""
        if not obj.kind:
            return self._invalid_patch_error(data, missing_kind_message(data))
        if not obj.api_version:
            return errors.internal_error("Object 'apiVersion' is missing in 'object has no apiVersion field'")
        own = self._objects.zero
        return kind_mismatch_error(obj, own.kind, own.api_version)

    def _invalid_patch_error(self, data: bytes, why: str) -> errors.ApiError:
        """Returns a 422 error that quotes the patched object, or the patch itself for a strategic merge patch."""
        if self._type == STRATEGIC_MERGE_PATCH:
            shown = format_value(self._patch)
        else:
            shown = data.decode()
        return errors.invalid("", "", [field.invalid(Path("patch"), shown, why)])


def _has_fields_of_later_version(obj: ApiObject, ctx: RequestContext) -> bool:
    if ctx.features is LATEST or ctx.resource.is_custom:
        return False
    return gated_fields.unknown_field_matcher(obj.__class__, ctx.features.version).occur_in(obj)


def _merge(document: JsonTree, patch: JsonTree, schema: strategic.PatchSchema | None) -> bytes:
    """Applies a strategic merge patch, or without ``schema`` a JSON merge patch. Raises PatchError."""
    if schema is None:
        return _encode_patched(merge.apply_merge_patch(document, patch), document)
    return _encode_patched(strategic.apply_strategic_merge_patch(document, patch, schema), document)


def _encode_patched(patched: JsonTree, before: JsonTree) -> bytes:
    return msgspec.json.encode(_sort_keys_of_patched_objects(patched, before))


def _sort_keys_of_patched_objects(patched: JsonTree, before: JsonTree) -> JsonTree:
    """Sorts the keys of every JSON object that the patch changed, so that error messages match upstream's."""
    if patched is before:
        return patched
    if isinstance(patched, dict):
        held = before if isinstance(before, dict) else {}
        return {
            name: _sort_keys_of_patched_objects(patched[name], held.get(name)) for name in sorted(patched)
        }
    if isinstance(patched, list):
        elements = chain(before if isinstance(before, list) else (), repeat(None))
        return list(map(_sort_keys_of_patched_objects, patched, elements))
    return patched


def format_type_mismatch_like_go(error: serializer.DecodeError) -> str:
    """Returns the type mismatch message of upstream's unstructured converter, which differs from the JSON
    decoder's.

    Source: k8s.io/apimachinery/pkg/runtime/converter.go.
    """
    if (mismatch := error.mismatch) is None:
        return str(error)
    held, wanted = mismatch.held, mismatch.wanted
    if mismatch.is_apart:
        return f"json: cannot unmarshal {mismatch.shown} into Go value of type {wanted}"
    if wanted.startswith(("[]", "map[")):
        return f"cannot restore {'slice' if wanted.startswith('[]') else 'map'} from {held}"
    if wanted not in _GO_SCALAR_TYPES:
        return f"cannot restore struct from: {held}"
    if (held, wanted) == ("int64", "string"):
        return f"cannot convert {held} to {format_expected_go_type(mismatch)}"
    if held == "float64" and wanted.startswith("int"):
        return f"cannot convert {held} to {wanted}"
    return f"unrecognized type: {wanted}"


def _operation_index(problem: str) -> int:
    """Returns the index in a message about a JSON patch, such as ``unknown field "[0].foo"``."""
    return int(problem.partition("[")[2].partition("]")[0])


def _parse_patch(patch: Patch, mode: str) -> tuple[JsonTree, tuple[str, ...]]:
    """Returns the parsed patch and messages about its duplicate and unknown fields. Raises ApiError (400)."""
    charge_loop_work_budget(2 * len(patch.data))
    if is_too_deep(patch.data):  # a patch from this process has not passed the limits of HTTP bodies
        raise errors.bad_request(jsontext.MAX_DEPTH_EXCEEDED)
    strict = mode != serializer.IGNORE
    prefix = "error decoding patch: " if strict and patch.type in _SCHEMALESS_PATCH_TYPES else ""
    try:
        decoded = serializer.decode_json_tree(
            patch.data, mode, verbatim=patch.type in _SCHEMALESS_PATCH_TYPES
        )
    except serializer.DecodeError as error:
        is_json = isinstance(error.__cause__, jsontext.JsonLimitError)
        raise errors.bad_request(f"{prefix}{error}" if is_json else "invalid JSON patch") from None
    tree = decoded.object
    if patch.type == JSON_PATCH:
        try:
            unknown = json_patch.describe_unknown_patch_fields(tree) if strict else ()
        except PatchError as error:
            raise errors.bad_request(f"{prefix}{error}") from None
        return tree, tuple(sorted((*decoded.problems, *unknown), key=_operation_index))
    if patch.type == MERGE_PATCH and tree is None:
        raise errors.bad_request("Invalid JSON Patch")
    if tree is not None and not isinstance(tree, dict):
        if patch.type == MERGE_PATCH and not strict:
            raise errors.bad_request("Invalid JSON Patch")
        go_type = "map[string]interface {}"
        raise errors.bad_request(
            f"{prefix}json: cannot unmarshal {json_type_name(tree)} into Go value of type {go_type}"
        )
    return tree if tree is not None else {}, decoded.problems
