"""Parses the env files that ``fileKeyRef`` reads. Does no I/O.

Semantics: pkg/kubelet/util/env. Each entry is ``NAME='value'``, without escapes, and the value may have several lines.
"""

from typing import Final

MAX_SIZE: Final = 1 << 20
_WHITESPACE_CHARS: Final = " \t"


def lookup_env_value(content: bytes, key: str) -> str:
    """Returns the first value of ``key``, or an empty string. Raises ValueError for a syntax error in or
    before that entry.
    """
    if len(content) > MAX_SIZE:
        raise ValueError(f"it has more than {MAX_SIZE} bytes")
    text = content.decode("utf-8", "surrogateescape")
    lines = enumerate((line.removesuffix("\r") for line in text.split("\n")), 1)
    for number, line in lines:
        entry = line.lstrip(_WHITESPACE_CHARS)
        if not entry or entry.startswith("#"):
            continue
        name, equals, rest = entry.partition("=")
        mistake = ValueError(f"line {number} is not of the form NAME='value'")
        if not equals or not name or name[-1] in _WHITESPACE_CHARS:
            raise mistake
        if rest.startswith(tuple(_WHITESPACE_CHARS)):  # as in a shell, a space after "=" means an empty value
            rest = "''"
        if not rest.startswith("'"):
            raise mistake
        parts = [rest[1:]]
        while "'" not in parts[-1] and (following := next(lines, None)) is not None:
            parts.append(following[1])
        value, quote, after = "\n".join(parts).partition("'")
        if not quote or after.lstrip(_WHITESPACE_CHARS)[:1] not in ("", "#"):
            raise mistake
        if name == key:
            return value
    return ""
