"""Reads the type declarations of a Go package. It relies on gofmt's layout, and keeps no comments except markers."""

import re
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

_MARKER = re.compile(r"\s*// ?\+([\w:-]+)(?:=(.*))?")
_TYPE = re.compile(r"type (\w+) (?:= )?(\S+)( \{)?")
_FIELD = re.compile(r"\t(?:(\w+) +)?(\S+) +`(.*)`")
_CONSTANT = re.compile(
    r'^(?:\t|const )(\w+) +(?:(\w+) +)?= (?:(\w+)\()?(?:"(.*?)"|(?:\w+\.)?(\w+))', re.MULTILINE
)
_TAG = re.compile(r'(\w+):"(.*?)"')

Markers = dict[str, list[str]]
"""The values of comments such as ``+listMapKey=name``, which may be repeated."""


@dataclass
class StructField:
    name: str
    """Empty for an embedded struct."""
    type: str
    tags: dict[str, str]
    markers: Markers


@dataclass
class Declaration:
    underlying: str
    markers: Markers
    fields: list[StructField] = field(default_factory=list)
    enum: list[str] = field(default_factory=list)


def read_package(directory: Path, imported: Path) -> dict[str, Declaration]:
    """``imported`` is a package to whose constants this one may refer."""
    source = _read_source(directory)
    declarations = _parse_types(source)
    constants = _CONSTANT.findall(source)
    visible = (*_CONSTANT.findall(_read_source(imported)), *constants)
    values = {name: text for name, _, _, text, reference in visible if not reference}
    for _, declared_type, converted_type, text, reference in constants:
        declaration = declarations.get(declared_type or converted_type)
        if declaration and "enum" in declaration.markers:
            declaration.enum.append(values[reference] if reference else text)
    return declarations


def _read_source(directory: Path) -> str:
    paths = [path for path in sorted(directory.glob("*.go")) if not re.search("_test|generated", path.name)]
    paths.sort(key=lambda path: not path.name.startswith("types"))
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


def _parse_types(source: str) -> dict[str, Declaration]:
    declarations = {}
    struct: Declaration | None = None
    markers: Markers = defaultdict(list)
    for line in source.splitlines():
        if match := _MARKER.match(line):
            markers[match[1]].append((match[2] or "").strip())
        if line.lstrip().startswith("//"):
            continue
        if match := _TYPE.match(line):
            declaration = declarations[match[1]] = Declaration(match[2].removesuffix("{}"), dict(markers))
            struct = declaration if match[3] else None
        elif line == "}":
            struct = None
        elif struct and (match := _FIELD.match(line)):
            tags = dict(_TAG.findall(match[3]))
            struct.fields.append(
                StructField(match[1] or "", match[2].removesuffix("{}"), tags, dict(markers))
            )
        markers.clear()
    return declarations
