"""Parses literal tokens into values."""

import re

from kube.cel.values import Uint

_ESCAPE = re.compile(r"\\(?:([xX])(..)|u(.{4})|U(.{8})|([0-3]..)|(.))", re.DOTALL)
_CHARACTERS = {"a": 7, "b": 8, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11}


def parse_number(text: str) -> int:
    return int(text, 16 if text.startswith(("0x", "-0x")) else 10)


def parse_int(text: str) -> int | None:
    """Returns None if the number doesn't fit into 64 bits."""
    value = parse_number(text) if len(text) < 25 else 1 << 64
    return value if -(1 << 63) <= value < 1 << 63 else None


def parse_uint(text: str) -> Uint | None:
    value = parse_number(text[:-1]) if len(text) < 25 else 1 << 64
    return Uint(value) if value < 1 << 64 else None


def parse_string(text: str) -> str | None:
    """Parses a string literal. Returns None if an escape sequence is not a valid code point."""
    body, raw = _unquote(text)
    if raw or "\\" not in body:
        return body
    codes = [_escape_code_point(match) for match in _ESCAPE.finditer(body)]
    if any(0xD800 <= code < 0xE000 or code > 0x10FFFF for code in codes):
        return None
    return _ESCAPE.sub(lambda match: chr(_escape_code_point(match)), body)


def parse_bytes(text: str) -> bytes | None:
    """Parses a bytes literal. Returns None if it contains a Unicode escape, which is not allowed in bytes."""
    body, raw = _unquote(text[1:])
    if raw or "\\" not in body:
        return body.encode()
    parts = []
    end = 0
    for match in _ESCAPE.finditer(body):
        if match[3] or match[4]:
            return None
        parts += [body[end : match.start()].encode(), bytes([_escape_code_point(match) & 0xFF])]
        end = match.end()
    return b"".join([*parts, body[end:].encode()])


def _unquote(text: str) -> tuple[str, bool]:
    raw = text[0] in "rR"
    text = text[raw:].replace("\r\n", "\n").replace("\r", "\n")
    width = 3 if len(text) >= 6 and text.startswith(('"""', "'''")) else 1
    return text[width:-width], raw


def _escape_code_point(match: re.Match[str]) -> int:
    if octal := match[5]:
        return int(octal, 8)
    if character := match[6]:
        return _CHARACTERS.get(character, ord(character))
    return int(match[2] or match[3] or match[4], 16)
