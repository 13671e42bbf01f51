"""Prepares users' strings for the report."""

from typing import Final

MAX_BYTES: Final = 200


def shorten(text: str) -> str:
    """Limits the size of a string, and escapes lone surrogates, which UTF-8 can't encode."""
    encoded = text.encode(errors="backslashreplace")
    if len(encoded) <= MAX_BYTES:
        return encoded.decode()
    return encoded[:MAX_BYTES].decode(errors="ignore") + "…"
