"""Converts API values to the form in which upstream prints them in error messages.

Upstream validates its internal types, and prints their values as JSON in error messages. These types differ
from the served ones: fields have Go names, unset fields are null, and nesting may differ.
``kube/api/types/internal.tsv`` lists the internal fields that cannot be derived from the served types.
"""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.api.types.core_v1 import PodSecurityContext, PodSpec
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.struct import NO_RAW, ApiStruct
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import ZERO_TIME

_INTERNAL_TSV_PATH: Final = Path(__file__).parent.parent / "types" / "internal.tsv"


def prepare_value_for_error_message(value: object) -> object:
    """Returns the value as Kubernetes prints it in error messages. API structs, including those in a list or
    map, become JSON with Go field names.
    """
    one = value
    if isinstance(value, (tuple, Mapping)):
        if not value:
            return None  # Upstream prints an empty list or map as nil.
        one = next(iter(value.values() if isinstance(value, Mapping) else value))
    return (
        msgspec.Raw(msgspec.json.encode(to_go_internal_field_names(value)))
        if isinstance(one, ApiStruct)
        else value
    )


def to_go_internal_field_names(value: Any) -> Any:
    """Converts an API value to nested dicts with upstream's internal field names and order."""
    if isinstance(value, ApiStruct):
        package = type(value).__module__.rpartition(".")[2].rpartition("_")[0]
        return _convert_struct(value, package) if package else parse_json(encode(value))
    if isinstance(value, Mapping):
        return {key: to_go_internal_field_names(value[key]) for key in sorted(value)} or None
    if isinstance(value, tuple):
        return [to_go_internal_field_names(each) for each in value] or None
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return None if value == b"" or value is NO_RAW or value is ZERO_TIME else value


def _convert_struct(value: ApiStruct, package: str) -> dict[str, Any]:
    if isinstance(value, PodSpec) and value.security_context is None:
        value = msgspec.structs.replace(value, security_context=PodSecurityContext())
    tree: dict[str, Any] = {}
    for name, attribute in _internal_field_names(type(value), package):
        if name == "Metadata":
            tree |= to_go_internal_field_names(getattr(value, attribute))
        elif package == "apiextensions" and name in _UNION_FIELDS:
            tree[name] = _schema_union_to_internal_form(name, getattr(value, attribute))
        else:
            tree[name] = to_go_internal_field_names(getattr(value, attribute))
    if isinstance(value, PodSpec):
        tree["SecurityContext"] = _host_namespace_fields(value) | tree["SecurityContext"]
    return tree


_UNION_FIELDS: Final = ("Items", "AdditionalProperties", "AdditionalItems")
"""The JSONSchemaProps fields with several possible types, such as a schema or a bool. In Go, each is a struct
with one field per type.
"""


def _schema_union_to_internal_form(name: str, value: Any) -> dict[str, Any] | None:
    if value is None:
        return None
    schema = to_go_internal_field_names(value) if isinstance(value, ApiStruct) else None
    if name == "Items":
        return {
            "Schema": schema,
            "JSONSchemas": to_go_internal_field_names(value) if schema is None else None,
        }
    return {"Allows": value is not False, "Schema": schema}


def _host_namespace_fields(spec: PodSpec) -> dict[str, Any]:
    """Returns the PodSpec fields that upstream's internal version keeps in the security context."""
    return {
        "HostNetwork": spec.host_network,
        "HostPID": spec.host_pid,
        "HostIPC": spec.host_ipc,
        "ShareProcessNamespace": spec.share_process_namespace,
        "HostUsers": spec.host_users,
    }


@cache
def _internal_field_names(of: type[ApiStruct], package: str) -> tuple[tuple[str, str], ...]:
    """Returns the Go name and the Python attribute of each field, in upstream's order."""
    attributes = {field.encode_name: field.name for field in msgspec.structs.fields(of)}
    listed = _load_internal_field_names().get((package, of.__name__))
    if listed is None:
        return tuple((f"{name[:1].upper()}{name[1:]}", attribute) for name, attribute in attributes.items())
    lower = {name.lower(): attribute for name, attribute in attributes.items()}
    found = []
    for cell in listed.split(" "):
        name, _, served = cell.partition("=")
        found.append((name, lower[(served or name).lower()]))
    return tuple(found)


@cache
def _load_internal_field_names() -> dict[tuple[str, str], str]:
    rows = (line.split("\t") for line in _INTERNAL_TSV_PATH.read_text(encoding="utf-8").splitlines()[1:])
    return {(package, name): fields for package, name, fields in rows}
