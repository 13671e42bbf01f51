"""Decodes text files in UTF-8, UTF-16 or UTF-32, with or without a byte order mark, and with any line endings."""

import io
import json
import re
from typing import Final

_BOM_AT_LINE_START: Final = re.compile("^\ufeff", re.MULTILINE)
_MISREAD_TEXT: Final = re.compile("\\A\xef\xbb\xbf|[\ud800-\udfff]")
"""What `open` makes of a byte order mark on Windows, and of invalid bytes with ``surrogateescape``."""


class EncodingError(ValueError):
    """The bytes are not valid Unicode text. The message gives the line, the byte and a suggested fix."""

    def __init__(self, line: int, why: str) -> None:
        super().__init__(f"line {line}: {why}")
        self.line = line
        self.why = why


def decode_and_normalize_text(data: bytes | str) -> str:
    r"""Returns the text with byte order marks removed and line endings normalized to ``\n``. Raises
    EncodingError.

    A byte order mark is removed from the start of every line, because concatenated files contain several.
    """
    if isinstance(data, str):
        if not data.isascii() and (wrong := _MISREAD_TEXT.search(data)):
            why = "the file was read with the wrong encoding: open the file with encoding='utf-8-sig'"
            raise EncodingError(data.count("\n", 0, wrong.start()) + 1, why)
        data = data.encode()
    try:
        text = io.TextIOWrapper(io.BytesIO(data), json.detect_encoding(data)).read()
    except UnicodeDecodeError as error:
        why = (
            f"byte 0x{error.object[error.start]:02X} is not {error.encoding.upper()}: save the file as UTF-8"
        )
        raise EncodingError(error.object.count(b"\n", 0, error.start) + 1, why) from None
    return _BOM_AT_LINE_START.sub("", text) if "\ufeff" in text else text


def escape_for_terminal(text: str) -> str:
    """Writes unprintable characters as Python's escapes, so that text can't move the cursor or forge a line."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
