"""Formats a diff of two API values for error messages about immutable specs.

Upstream prints the values as indented JSON and compares the lines (k8s.io/apimachinery/pkg/util/diff).
"""

import re
from difflib import unified_diff
from itertools import islice
from typing import Any, Final

import msgspec

from kube.api.validation_base.internal_form import to_go_internal_field_names
from kube.apimachinery.gofmt import escape_json_like_go

_CONTEXT_LINES: Final = 3
_MAX_LINES: Final = 2_000
"""The maximum number of lines to compare, because diffing can take quadratic time."""

_HUNK_START_LINE_RE: Final = re.compile(r"([-+])(\d+)")


def format_object_diff(old: Any, new: Any) -> str:
    """Returns a unified diff with three lines of context, or an empty string if the values are equal.

    For long values, only a limited number of lines are compared, starting at the first difference.
    """
    before, after, start = _to_json_lines(old), _to_json_lines(new), 0
    if len(before) + len(after) > _MAX_LINES:
        pairs = enumerate(zip(before, after, strict=False))
        start = max(next((at for at, (one, other) in pairs if one != other), 0) - _CONTEXT_LINES, 0)
        before, after = before[start : start + _MAX_LINES // 2], after[start : start + _MAX_LINES // 2]
    headers = 2
    lines = islice(unified_diff(before, after, n=_CONTEXT_LINES), headers, None)
    return "".join(
        _shift_hunk_header(line, start) if start and line.startswith("@@") else line for line in lines
    )


def _shift_hunk_header(header: str, by: int) -> str:
    """Adds ``by`` to the line numbers in a hunk header such as ``@@ -1,7 +1,7 @@``."""
    return _HUNK_START_LINE_RE.sub(lambda match: f"{match[1]}{int(match[2]) + by}", header)


def _to_json_lines(value: Any) -> list[str]:
    text = escape_json_like_go(
        msgspec.json.format(msgspec.json.encode(to_go_internal_field_names(value)), indent=1).decode()
    )
    return [f"{line}\n" for line in text.split("\n")]
