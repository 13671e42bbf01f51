"""Reads ``fields.tsv``, which describes each field of the API types: JSON name, Go type, presence, protobuf
number and merge rules.

The type generator reads ``fields.tsv``. Strategic merge patch, OpenAPI and protobuf also read the file at run
time, because it has information that the Structs lack. The lines for a type are parsed on first use.
"""

import re
from functools import cache
from pathlib import Path

from msgspec import Struct

from kube.base.cache import memoize

_CACHE_SIZE = 4096
"""The cache size, larger than the number of types. The caches are bounded because clients can request
arbitrary type names.
"""

GROUPS = {
    "admission": "admission.k8s.io",
    "admissionregistration": "admissionregistration.k8s.io",
    "apidiscovery": "apidiscovery.k8s.io",
    "apiextensions": "apiextensions.k8s.io",
    "apiregistration": "apiregistration.k8s.io",
    "apps": "apps",
    "authentication": "authentication.k8s.io",
    "authorization": "authorization.k8s.io",
    "autoscaling": "autoscaling",
    "batch": "batch",
    "certificates": "certificates.k8s.io",
    "coordination": "coordination.k8s.io",
    "core": "",
    "custom_metrics": "custom.metrics.k8s.io",
    "discovery": "discovery.k8s.io",
    "events": "events.k8s.io",
    "external_metrics": "external.metrics.k8s.io",
    "flowcontrol": "flowcontrol.apiserver.k8s.io",
    "meta": "meta.k8s.io",
    "metrics": "metrics.k8s.io",
    "networking": "networking.k8s.io",
    "node": "node.k8s.io",
    "policy": "policy",
    "rbac": "rbac.authorization.k8s.io",
    "resource": "resource.k8s.io",
    "scheduling": "scheduling.k8s.io",
    "storage": "storage.k8s.io",
    "storagemigration": "storagemigration.k8s.io",
}
"""Maps each Go package directory to its API group."""

SCALARS = {"string", "bool", "int", "int32", "int64", "float64", "byte", "interface"}

SPECIAL = {
    "resource.Quantity": "Quantity",
    "metav1.Time": "Time",
    "metav1.MicroTime": "MicroTime",
    "metav1.Duration": "Duration",
    "meta/v1.Time": "Time",
    "meta/v1.MicroTime": "MicroTime",
    "meta/v1.FieldsV1": "Raw",
    "intstr.IntOrString": "IntOrString",
    "runtime.RawExtension": "Raw",
    "apiextensions/v1.JSON": "Raw",
}
"""Maps each Go type that has a custom JSON encoding to the short name used in ``GoType.name``."""

ALIASES = {
    "authentication/v1.ExtraValue": "[]string",
    "authentication/v1.AttestationValue": "[]string",
    "authorization/v1.ExtraValue": "[]string",
    "certificates/v1.ExtraValue": "[]string",
    "core/v1.ClaimResourceStatus": "string",
}
"""The underlying types of the named Go types that ``fields.tsv`` uses but does not define."""

_PREFIX = re.compile(r"(\*|\[\]|map\[[^\]]*\])")
_QUALIFIER = {
    "metav1": "meta/v1",
    "corev1": "core/v1",
    "apiv1": "core/v1",
    "authenticationv1": "authentication/v1",
    "schedulingv1alpha3": "scheduling/v1alpha3",
}
_V1 = {"apidiscovery/v2": "meta/v1"}
"""What the Go import name ``v1`` refers to in each upstream package. The default is core/v1."""
_NAMED_STRINGS = {"UID", "NodeName", "ResourceName", "ConditionStatus", "Protocol", "StatusReason",
                  "ReinvocationPolicyType", "CoordinatedLeaseStrategy", "PreemptionPolicy",
                  "PersistentVolumeReclaimPolicy", "PersistentVolumeMode", "PersistentVolumeAccessMode",
                  "PodConditionType"}  # fmt: skip


class GoType(Struct, frozen=True):
    """A parsed Go type expression.

    ``wrappers`` lists ``*``, ``[]`` and ``map``, outermost first. ``name`` is a Go scalar, a type in
    ``package``, or one of ``Quantity``, ``Time``, ``MicroTime``, ``Duration``, ``IntOrString`` and ``Raw``.
    """

    wrappers: tuple[str, ...]
    name: str
    package: str = ""

    @property
    def is_struct(self) -> bool:
        return self.package != ""


class SchemaField(Struct, frozen=True, kw_only=True):
    """One field of an API type. The fields of inlined structs, except ``TypeMeta``, count as fields of the
    outer type.
    """

    json: str
    go_type: str
    type: GoType
    presence: str
    proto: int
    proto_kind: str
    patch_strategy: str = ""
    merge_key: str = ""
    list_type: str = ""
    list_keys: tuple[str, ...] = ()
    map_type: str = ""
    default: str = ""
    enum: tuple[str, ...] = ()

    @property
    def is_list_wrapped_in_message(self) -> bool:
        """Whether protobuf wraps this list in a message of its own, instead of encoding it as a repeated field."""
        return "=[]" in self.go_type and self.proto_kind == "bytes"


def parse_go_type(package: str, text: str) -> GoType:
    """Parses a Go type as written in ``package``, such as ``*metav1.Time``, ``[]Container`` or ``T=string``."""
    wrappers: list[str] = []
    name = text
    while True:
        while match := _PREFIX.match(name):
            token = match.group(1)
            wrappers.append("map" if token.startswith("map") else token)
            name = name[match.end() :]
        if "=" in name:
            name = name.partition("=")[2]
            continue
        home, _, short = name.rpartition(".")
        where = _QUALIFIER.get(home, home)
        if home == "v1":
            where = _V1.get(package, "core/v1")
        if (special := SPECIAL.get(name) or SPECIAL.get(f"{where or package}.{short}")) is not None:
            return GoType(tuple(wrappers), special)
        if name in SCALARS:
            return GoType(tuple(wrappers), name)
        if home and short in _NAMED_STRINGS:
            return GoType(tuple(wrappers), "string")
        if short == "ResourceList":
            return GoType((*wrappers, "map"), "Quantity")
        if (alias := ALIASES.get(f"{where or package}.{short}")) is not None:
            name = alias
            continue
        return GoType(tuple(wrappers), short, where or package)


@cache
def _read_fields_tsv() -> str:
    """Reads ``fields.tsv``, which has one line per field, grouped by type."""
    return Path(__file__).with_name("types").joinpath("fields.tsv").read_text(encoding="utf-8")


@cache
def _all_type_keys() -> tuple[tuple[str, str], ...]:
    """Returns the (package, name) of every type, in the order of ``fields.tsv``."""
    found: dict[tuple[str, str], None] = {}
    for line in _read_fields_tsv().splitlines()[1:]:
        package, name, _ = line.split("\t", 2)
        found[package, name] = None
    return tuple(found)


@memoize(_CACHE_SIZE, keep=True)
def _tsv_lines_for_package(package: str) -> str:
    """Returns the lines of ``fields.tsv`` for one package, each preceded by a newline."""
    text, start = _read_fields_tsv(), f"\n{package}\t"
    first, last = text.find(start), text.rfind(start)
    return text[first : text.find("\n", last + 1)] if first >= 0 else ""


@memoize(_CACHE_SIZE, keep=True)
def _read_field_rows_for_type(package: str, name: str) -> tuple[list[str], ...]:
    """Returns a type's lines in ``fields.tsv`` without the package and name columns, or an empty tuple for an
    unknown type.
    """
    lines, start = _tsv_lines_for_package(package), f"\n{package}\t{name}\t"
    rows = []
    at = lines.find(start)
    while at >= 0 and lines.startswith(start, at):
        end = lines.find("\n", at + 1)
        rows.append(lines[at + len(start) : end if end >= 0 else None].split("\t"))
        at = end
    return tuple(rows)


def type_names_in_package(package: str) -> tuple[str, ...]:
    """Returns the names of the types declared in ``package``, in the order of ``fields.tsv``."""
    return tuple(name for where, name in _all_type_keys() if where == package)


def has_type_meta(package: str, name: str) -> bool:
    """Whether the type has ``kind`` and ``apiVersion``."""
    return any(
        row[0] == "(inline)" and row[1].endswith("TypeMeta")
        for row in _read_field_rows_for_type(package, name)
    )


@memoize(_CACHE_SIZE, keep=True)
def fields_of(package: str, name: str) -> tuple[SchemaField, ...]:
    """The fields of one type, with inlined structs flattened in place, without kind and apiVersion.

    Returns an empty tuple for a type that has no fields, or that ``fields.tsv`` does not declare.
    """
    fields: list[SchemaField] = []
    for row in _read_field_rows_for_type(package, name):
        if row[0] != "(inline)":
            fields.append(_parse_field_row(package, row))
        elif not row[1].endswith("TypeMeta"):
            inlined = parse_go_type(package, row[1])
            fields.extend(fields_of(inlined.package, inlined.name))
    return tuple(fields)


@memoize(_CACHE_SIZE, keep=True)
def protobuf_fields(package: str, name: str) -> tuple[SchemaField, ...]:
    """Returns the fields of a type's protobuf message. An inlined struct is a single field with an empty name."""
    return tuple(
        _parse_field_row(package, ["" if row[0] == "(inline)" else row[0], *row[1:]])
        for row in _read_field_rows_for_type(package, name)
        if row[4]
    )


def _parse_field_row(package: str, row: list[str]) -> SchemaField:
    json, go_type, presence, proto, proto_kind, patch, list_, default, enum = row
    strategy, _, merge_key = patch.partition(":")
    list_type, _, keys = list_.partition(":")
    map_type = ""
    if "=" in list_:
        list_type, map_type = "", list_.partition("=")[2]
    elif presence == "pointer" and list_type:
        list_type, map_type = "", list_type
    return SchemaField(
        json=json,
        go_type=go_type,
        type=parse_go_type(package, go_type),
        presence=presence,
        proto=int(proto) if proto else 0,
        proto_kind=proto_kind,
        patch_strategy=strategy,
        merge_key=merge_key,
        list_type=list_type,
        list_keys=tuple(keys.split("+")) if keys else (),
        map_type=map_type,
        default=default,
        enum=tuple(enum.split("|")) if enum else (),
    )
