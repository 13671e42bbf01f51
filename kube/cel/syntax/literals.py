"""Parses literal tokens into values."""

import re

from kube.cel.values import Uint

_ESCAPE = re.compile(r"\\(?:([xX])(..)|u(.{4})|U(.{8})|([0-3]..)|(.))", re.DOTALL)
_CHARACTERS = {"a": 7, "b": 8, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11}


def number(text: str) -> int:
    return int(text, 16 if text.startswith(("0x", "-0x")) else 10)


def integer(text: str) -> int | None:
    """Returns None if the number doesn't fit into 64 bits."""
    value = number(text) if len(text) < 25 else 1 << 64
    return value if -(1 << 63) <= value < 1 << 63 else None


def unsigned(text: str) -> Uint | None:
    value = number(text[:-1]) if len(text) < 25 else 1 << 64
    return Uint(value) if value < 1 << 64 else None


def string(text: str) -> str | None:
    """Parses a string literal. Returns None if an escape sequence is not a valid code point."""
    body, raw = _unquote(text)
    if raw or "\\" not in body:
        return body
    codes = [_code(match) for match in _ESCAPE.finditer(body)]
    if any(0xD800 <= code < 0xE000 or code > 0x10FFFF for code in codes):
        return None
    return _ESCAPE.sub(lambda match: chr(_code(match)), body)


def octets(text: str) -> bytes | None:
    """Parses a bytes literal. Returns None if it contains a Unicode escape, which is not allowed in bytes."""
    body, raw = _unquote(text[1:])
    if raw or "\\" not in body:
        return body.encode()
    parts = []
    end = 0
    for match in _ESCAPE.finditer(body):
        if match[3] or match[4]:
            return None
        parts += [body[end : match.start()].encode(), bytes([_code(match) & 0xFF])]
        end = match.end()
    return b"".join([*parts, body[end:].encode()])


def _unquote(text: str) -> tuple[str, bool]:
    raw = text[0] in "rR"
    text = text[raw:].replace("\r\n", "\n").replace("\r", "\n")
    width = 3 if len(text) >= 6 and text.startswith(('"""', "'''")) else 1
    return text[width:-width], raw


def _code(match: re.Match[str]) -> int:
    if octal := match[5]:
        return int(octal, 8)
    if character := match[6]:
        return _CHARACTERS.get(character, ord(character))
    return int(match[2] or match[3] or match[4], 16)
