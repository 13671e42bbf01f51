"""Semantic versions: `semver('1.2.3').isGreaterThan(semver('1.2.0-rc.1'))`.

The behavior follows k8s.io/apiserver/pkg/cel/library/semverlib.go and github.com/blang/semver/v4.
"""

import re
from dataclasses import dataclass
from typing import ClassVar, Final

from kube.apimachinery.gofmt import quote
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import BOOL, INT, STRING, Type, opaque_type

SEMVER: Final = opaque_type("kubernetes.Semver")
_IDENTIFIER_PATTERN: Final = re.compile("[0-9A-Za-z-]*")
_MAX_UINT64: Final = (1 << 64) - 1
_VERSION_PART_NAMES: Final = ("major", "minor", "patch")


@dataclass(frozen=True, slots=True)
class Semver:
    """A semantic version. The `order` field is its comparison key, which excludes the build metadata (the
    part after `+`).
    """

    cel_type: ClassVar[Type] = SEMVER
    numbers: tuple[int, ...]
    order: tuple[object, ...]


def parse_semver(text: str, normalize: bool = False) -> Semver:
    if normalize:
        text = _normalize_version(text)
    if not text:
        raise EvaluationError("Version string empty")
    parts = text.split(".", 2)
    if len(parts) != 3:
        raise EvaluationError("No Major.Minor.Patch elements found")
    major, minor = _parse_version_number(parts[0], "major"), _parse_version_number(parts[1], "minor")
    rest, plus, build = parts[2].partition("+")
    patch_text, dash, prerelease = rest.partition("-")
    patch = _parse_version_number(patch_text, "patch")
    identifiers = [_prerelease_sort_key(part) for part in prerelease.split(".")] if dash else []
    if plus:
        for part in build.split("."):
            if not part:
                raise EvaluationError("Build meta data is empty")
            _validate_identifier(part, "build meta data")
    # A release sorts after all of its prereleases.
    return Semver((major, minor, patch), (major, minor, patch, not identifiers, tuple(identifiers)))


def _parse_version_number(text: str, part: str) -> int:
    if not text.isdecimal() or not text.isascii():
        raise EvaluationError(f"Invalid character(s) found in {part} number {quote(text)}")
    if text != "0" and text[0] == "0":
        raise EvaluationError(f"{part.capitalize()} number must not contain leading zeroes {quote(text)}")
    return _parse_uint64(text)


def _parse_uint64(text: str) -> int:
    if len(text) > 20 or int(text) > _MAX_UINT64:
        raise EvaluationError(f"strconv.ParseUint: parsing {quote(text)}: value out of range")
    return int(text)


def _prerelease_sort_key(text: str) -> tuple[bool, int, str]:
    """Returns the sort key of a prerelease identifier. Numeric identifiers sort before alphanumeric ones."""
    if not text:
        raise EvaluationError("Prerelease is empty")
    if text.isdecimal() and text.isascii():
        if text != "0" and text[0] == "0":
            raise EvaluationError(f"Numeric PreRelease version must not contain leading zeroes {quote(text)}")
        return False, _parse_uint64(text), ""
    _validate_identifier(text, "prerelease")
    return True, 0, text


def _validate_identifier(text: str, part: str) -> None:
    if not _IDENTIFIER_PATTERN.fullmatch(text):
        raise EvaluationError(f"Invalid character(s) found in {part} {quote(text)}")


def _normalize_version(text: str) -> str:
    """Removes a leading `v` and leading zeros, and adds missing numbers."""
    parts = [_strip_leading_zeros(part) for part in text.removeprefix("v").split(".", 2)]
    if len(parts) < 3 and re.search("[+-]", parts[-1]):
        raise EvaluationError("short version cannot contain PreRelease/Build meta data")
    return ".".join([*parts, "0", "0"][:3])


def _strip_leading_zeros(part: str) -> str:
    if len(part) < 2:
        return part
    rest = part.lstrip("0")
    return rest if rest and rest[0] in "0123456789" else f"0{rest}"


def _is_semver(text: str, normalize: bool = False) -> bool:
    try:
        parse_semver(text, normalize)
    except EvaluationError:
        return False
    return True


def _compare_versions(left: Semver, right: Semver) -> int:
    return (left.order > right.order) - (left.order < right.order)


def _build_version_part_overload(index: int) -> Overload:
    name = _VERSION_PART_NAMES[index]
    return Overload(
        name, f"semver_{name}", (SEMVER,), INT, lambda version: version.numbers[index], member=True
    )


_TWO_VERSIONS: Final = (SEMVER, SEMVER)

FUNCTIONS: Final = (
    Overload("semver", "string_to_semver", (STRING,), SEMVER, parse_semver, **costs.STRING_SCAN_COST),
    Overload(
        "semver", "string_bool_to_semver", (STRING, BOOL), SEMVER, parse_semver, **costs.STRING_SCAN_COST
    ),
    Overload("isSemver", "is_semver_string", (STRING,), BOOL, _is_semver, **costs.STRING_SCAN_COST),
    Overload("isSemver", "is_semver_string_bool", (STRING, BOOL), BOOL, _is_semver, **costs.STRING_SCAN_COST),
    Overload(
        "isGreaterThan",
        "semver_is_greater_than",
        _TWO_VERSIONS,
        BOOL,
        lambda a, b: a.order > b.order,
        member=True,
    ),
    Overload(
        "isLessThan", "semver_is_less_than", _TWO_VERSIONS, BOOL, lambda a, b: a.order < b.order, member=True
    ),
    Overload("compareTo", "semver_compare_to", _TWO_VERSIONS, INT, _compare_versions, member=True),
    *map(_build_version_part_overload, range(3)),
)
