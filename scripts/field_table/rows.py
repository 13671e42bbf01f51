"""Converts Go declarations to the rows of ``fields.tsv``, which ``kube.api.schema`` reads."""

from collections.abc import Iterator
from typing import NamedTuple

from kube.api import schema
from scripts.field_table.go_package import Declaration, StructField


class Row(NamedTuple):
    package: str
    type: str
    json: str
    go_type: str
    presence: str
    proto: str
    proto_kind: str
    patch: str
    list: str
    default: str
    enum: str

    @property
    def path(self) -> str:
        """The field as ``releases.tsv`` names it."""
        name = f"({self.go_type})" if self.presence == "inline" else self.json
        return f"{self.package}.{self.type}.{name}"


def build_rows(package: str, declarations: dict[str, Declaration]) -> Iterator[Row]:
    for type_name, declaration in declarations.items():
        for field in declaration.fields:
            name, *options = field.tags.get("json", "-").split(",")
            if name == "-":
                continue
            go_type = field.type
            named = declarations.get(go_type.lstrip("*[]"))
            if named and named.underlying != "struct":
                go_type += f"={named.underlying}"
            wire_type, number, label, *_ = *field.tags.get("protobuf", "").strip("-").split(","), "", ""
            yield Row(
                package=package,
                type=type_name,
                json=name or "(inline)",
                go_type=go_type,
                presence=_classify_presence(schema.parse_go_type(package, go_type), options)
                if name
                else "inline",
                proto=number,
                proto_kind=f"rep {wire_type}" if label == "rep" else wire_type,
                patch=":".join(filter(None, map(field.tags.get, ("patchStrategy", "patchMergeKey")))),
                list=_format_topology(field),
                default="".join(field.markers.get("default", ())),
                enum="|".join(named.enum) if named else "",
            )


def _classify_presence(go_type: schema.GoType, options: list[str]) -> str:
    """Returns when Go's encoding/json writes the field."""
    omits_empty = "omitempty" in options
    outer = go_type.wrappers[0] if go_type.wrappers else ""
    if outer == "*":
        return "pointer" if omits_empty else "pointer-or-null"
    if not outer and go_type.name not in schema.SCALARS:
        return "struct-omitzero" if "omitzero" in options else "struct-always"
    shape = {"": "scalar", "[]": "slice", "map": "map"}[outer]
    return f"{shape}-omitempty" if omits_empty else f"{shape}-always"


def _format_topology(field: StructField) -> str:
    """Returns how server-side apply merges the field."""
    for marker in ("mapType", "structType"):
        if marker in field.markers:
            return f"{marker}={field.markers[marker][0]}"
    list_type = field.markers.get("listType", [""])[0]
    return f"map:{'+'.join(field.markers['listMapKey'])}" if list_type == "map" else list_type
