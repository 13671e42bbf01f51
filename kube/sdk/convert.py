"""Converts typed objects to and from dicts and YAML, without any I/O."""

from collections.abc import Iterable, Mapping
from typing import Any, Final, cast

from msgspec import Struct

from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.resources import ObjectHandler, build_builtin_resource_table
from kube.api.resources.objects import StructType
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery import serializer
from kube.apimachinery.errors import bad_request
from kube.apimachinery.meta.struct import non_default_fields
from kube.client import models
from kube.client.classes import codec
from kube.client.classes.model import CustomResource, Model
from kube.client.interface import ObjectList
from kube.client.keys import HasMetadata
from kube.client.kinds import is_user_class, resource_for_kind
from kube.client.mistakes import explain_invalid_object
lazy from kube.apimachinery.yaml import writer
lazy from kube.sdk.crd.definition import decode_like_server

_PRESERVE_UNKNOWN_SCHEMA: Final = JSONSchemaProps(x_kubernetes_preserve_unknown_fields=True)


def to_dict(obj: Struct) -> dict[str, Any]:
    """Returns an object in its wire format, as plain dicts and lists with Kubernetes field names. The result
    of ``Client.list`` becomes a ``List``. Raises ApiError (400) for a field of the wrong type.
    """
    if isinstance(cast("object", obj), str | bytes | int):
        raise TypeError(f"pass an object such as a Pod, or a list of them, not {type(obj).__name__}")
    if isinstance(obj, ObjectList):
        return {"apiVersion": "v1", "kind": "List", "items": [to_dict(item) for item in obj]}
    if models.is_kubernetes_client_model(obj):
        return models.to_manifest(obj)
    if is_user_class(type(obj)):
        return codec.to_checked_tree(obj)
    try:
        return cast("dict[str, Any]", codec.to_tree(obj))
    except TypeError as error:
        models.reject_foreign_object(obj)
        raise explain_invalid_object(obj, type(obj)) or error from None


def to_yaml(obj: Struct | Iterable[Struct]) -> str:
    """Returns one YAML document per object. As in ``kubectl get -o yaml``, managed fields are omitted."""
    # A dict or a pydantic model is one object, though iterable.
    if not isinstance(obj, Struct) and (hasattr(obj, "keys") or hasattr(obj, "model_dump")):
        return to_yaml([cast("Any", obj)])
    objects = obj if isinstance(obj, Iterable) else (obj,)
    trees = [to_dict(each) for each in objects]
    for tree in trees:
        tree.get("metadata", {}).pop("managedFields", None)
    return "---\n".join(map(writer.write, trees))


def from_dict[T: HasMetadata = Any](data: Mapping[str, Any], kind: type[T] | None = None) -> T:
    """Converts a dict with Kubernetes field names to a typed object. If ``kind`` is given, the dict may omit
    ``apiVersion`` and ``kind``.

    Raises ApiError (400) with the path of an unknown field or invalid value, and LookupError for an unknown
    kind in a built-in group. A ``CustomResource`` class checks the values as a server with its CRD would, apart
    from CEL rules, and raises InvalidError.
    """
    if isinstance(data, Struct) or not hasattr(data, "keys"):
        raise TypeError(
            f"pass a dict, not {type(data).__name__}: Client.apply takes strings, paths and lists"
        )
    if not isinstance(cast("object", kind), type | None):
        raise TypeError(f"kind is a type such as Pod, not {kind!r}: leave it out if the dict names its kind")
    if kind is not None and issubclass(kind, CustomResource):
        return decode_like_server(data, kind)
    if kind is not None and not hasattr(kind, "__struct_fields__"):
        raise TypeError(
            f"kind is a type such as Pod, or a subclass of kube.CustomResource, not {kind.__name__}"
        )
    # A Model ignores unknown fields when it is decoded, as it must for stored objects.
    if issubclass(given := cast("type", kind or object), Model) and (
        error := explain_invalid_object(data, given)
    ):
        raise error
    if kind is not None:
        objects = ObjectHandler(cast("StructType", kind))
    else:
        table, (api_version, name) = build_builtin_resource_table(), get_type_meta(data)
        if table.has_builtin_group(api_version.rpartition("/")[0]):
            objects = resource_for_kind(table, api_version, name).objects
        else:
            objects = CustomObjectHandler(api_version, name, _PRESERVE_UNKNOWN_SCHEMA)
    return cast("T", decode_dict(data, objects))


def get_type_meta(data: Mapping[str, Any]) -> tuple[str, str]:
    """Returns the apiVersion and kind. Raises ApiError (400) if either is missing."""
    api_version, kind = data.get("apiVersion"), data.get("kind")
    if not (isinstance(api_version, str) and isinstance(kind, str) and api_version and kind):
        raise bad_request("apiVersion or kind not set")
    return api_version, kind


def decode_dict(data: Mapping[str, Any], objects: ObjectHandler) -> Any:
    """Decodes a dict strictly. Raises ApiError (400) for unknown fields and invalid values."""
    try:
        decoded = objects.decode_strict(serializer.encode_input(data), serializer.STRICT, encoded=True)
        if not decoded.problems:
            return decoded.object
        why = serializer.strict_decoding_message(decoded.problems)
    except (TypeError, serializer.DecodeError) as error:
        why = str(error)
    if isinstance(objects, CustomObjectHandler):  # only the metadata of a custom resource is typed
        data = {name: data[name] for name in ("kind", "metadata") if name in data}
    raise explain_invalid_object(data, objects.type) or bad_request(why)


def to_apply_configuration(obj: Any) -> dict[str, Any]:
    """Returns the server-side apply configuration for a typed object. Unset fields are omitted, so that
    applying it does not take them over from other field managers.
    """
    return {"apiVersion": obj.api_version, "kind": obj.kind, **_to_dict_of_non_default_fields(obj)}


def _to_dict_of_non_default_fields(value: Any) -> Any:
    if isinstance(value, Struct):
        names = dict(zip(value.__struct_fields__, value.__struct_encode_fields__, strict=True))
        return {names[name]: _to_dict_of_non_default_fields(item) for name, item in non_default_fields(value)}
    return (
        [_to_dict_of_non_default_fields(item) for item in value] if isinstance(value, list | tuple) else value
    )
