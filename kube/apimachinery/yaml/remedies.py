"""Adds hints to YAML syntax errors for common mistakes, such as a tab, a typographic quote or a colon in a value."""

import re
import unicodedata
from typing import Final

_LINE: Final = re.compile(r"\bline (\d+)")
_COLON_IN_VALUE: Final = re.compile(r"\s*(?:- )*[^\s:]+:\s+[^\s\"'{\[].*:\s")
_ASCII_LOOKALIKES: Final = re.compile(
    "[\u00a0\u1680\u2000-\u200b\u2018-\u201f\u202f\u205f\u2060\u3000\uff01-\uff5e]"
)
"""Spaces, quotes and full-width characters that look like ASCII characters."""
_CONTROL: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]")
_MISSING_SEPARATOR_ERRORS: Final = ('key "apiVersion" already set', "did not find expected <document start>")


def find_ascii_lookalike(text: str) -> str:
    """Return the Unicode name of the first character that only looks like ASCII, or ""."""
    found = _ASCII_LOOKALIKES.search(text)
    return f"a {unicodedata.name(found[0]).lower()} (U+{ord(found[0]):04X})" if found else ""


def syntax_error_hint(complaint: str, text: str) -> str:
    """Returns a hint to append to the parser's error message, or an empty string."""
    place = _LINE.search(complaint)
    if place is None:
        control = _CONTROL.search(text)
        return (
            f": line {len(text[: control.end()].splitlines())} has U+{ord(control[0]):04X}" if control else ""
        )
    if any(sign in complaint for sign in _MISSING_SEPARATOR_ERRORS):
        return ': two objects need a line "---" between them'
    lines = text.split("\n")
    for number in (int(place[1]), int(place[1]) - 1):  # the parser reports some errors one line late
        line = lines[number - 1] if 0 < number <= len(lines) else ""
        if line.startswith("```"):
            return f": line {number} is a Markdown code fence, remove it"
        if "\t" in line[: len(line) - len(line.lstrip())]:
            return f": line {number} is indented with a tab, but YAML requires spaces"
        if sign := find_ascii_lookalike(line):
            return f": line {number} has {sign} where YAML needs plain ASCII"
        if "mapping values" in complaint and _COLON_IN_VALUE.match(line):
            return ": write the value in quotes, because it has a colon before a space"
    return ""
