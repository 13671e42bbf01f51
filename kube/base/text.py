"""Decodes text files in UTF-8, UTF-16 or UTF-32, with or without a byte order mark, and with any line endings."""

import codecs
import re
from typing import Final


class EncodingError(ValueError):
    """The bytes are not valid Unicode text. The message gives the line, the byte and a suggested fix."""

    def __init__(self, line: int, why: str) -> None:
        super().__init__(f"line {line}: {why}")
        self.line = line
        self.why = why


_BOM_ENCODINGS: Final = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),  # check before UTF-16, whose BOM is a prefix of this one
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_NO_BOM_ENCODING_PATTERNS: Final = (
    (re.compile(rb"[^\0]\0\0\0"), "utf-32-le"),
    (re.compile(rb"\0\0\0[^\0]"), "utf-32-be"),
    (re.compile(rb"[^\0]\0"), "utf-16-le"),
    (re.compile(rb"\0[^\0]"), "utf-16-be"),
)
"""Detects UTF-16 and UTF-32 without a byte order mark, from the zero bytes around a leading ASCII character
(YAML 1.2, §5.2).
"""

_BOM: Final = "\ufeff"
_UTF8_BOM_AS_CP1252: Final = codecs.BOM_UTF8.decode("cp1252")
_BOM_AT_LINE_START: Final = re.compile(f"^{_BOM}", re.MULTILINE)


def decode_and_normalize_text(data: bytes | str) -> str:
    r"""Returns the text with byte order marks removed and line endings normalized to ``\n``. Raises
    EncodingError.

    A byte order mark is removed from the start of every line, because concatenated files contain several.
    """
    text = _reject_misdecoded_text(data) if isinstance(data, str) else _decode_text_bytes(data)
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    return _BOM_AT_LINE_START.sub("", text) if _BOM in text else text


def decode_csv(data: bytes) -> tuple[str, int]:
    """Decodes a CSV file, falling back to Windows-1252, which Excel uses. Returns the normalized text and the
    number of the first line that is not valid UTF-8, or 0.
    """
    try:
        return decode_and_normalize_text(data), 0
    except EncodingError as error:
        if detect_encoding(data) != "utf-8" or data.startswith(codecs.BOM_UTF8):
            raise
        return decode_and_normalize_text(data.decode("cp1252", "replace")), error.line


def _reject_misdecoded_text(text: str) -> str:
    """Raises EncodingError if the caller decoded the string with the wrong encoding."""
    place = text.find(_UTF8_BOM_AS_CP1252, 0, len(_UTF8_BOM_AS_CP1252))
    if place < 0:
        try:
            text.encode()
        except UnicodeEncodeError as error:
            place = error.start
    if place >= 0:
        line = text.count("\n", 0, place) + 1
        raise EncodingError(
            line, "the file was read with the wrong encoding: open the file with encoding='utf-8-sig'"
        )
    return text


def detect_encoding(data: bytes) -> str:
    """Detects the encoding from the first bytes of the data."""
    marked = next((name for mark, name in _BOM_ENCODINGS if data.startswith(mark)), "")
    return marked or next(
        (name for pattern, name in _NO_BOM_ENCODING_PATTERNS if pattern.match(data)), "utf-8"
    )


def _decode_text_bytes(data: bytes) -> str:
    encoding = detect_encoding(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding).count("\n") + 1
        if encoding != "utf-8":
            raise EncodingError(line, f"the text is not valid {encoding.upper()}: {error.reason}") from None
        wrong = data[error.start : error.start + 1]
        shown = wrong.decode("cp1252", "ignore")
        meant = f" (in Windows-1252 it is {shown!r})" if shown.isprintable() and shown else ""
        raise EncodingError(
            line, f"byte 0x{wrong.hex().upper()} is not UTF-8{meant}: save the file as UTF-8"
        ) from None


def escape_for_terminal(text: str) -> str:
    """Writes unprintable characters as Python's escapes, so that text can't move the cursor or forge a line."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
