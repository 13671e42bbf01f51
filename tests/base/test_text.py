"""Text as people save it."""

import pytest

from kube.base import text

LINES = "first\nzweite Größe\n"


@pytest.mark.parametrize(
    "data",
    [
        LINES,
        LINES.encode(),
        LINES.encode("utf-8-sig"),
        LINES.encode("utf-16"),
        LINES.encode("utf-16-le"),
        LINES.encode("utf-16-be"),
        LINES.encode("utf-32"),
        LINES.encode("utf-32-be"),
        LINES.replace("\n", "\r\n").encode(),
        LINES.replace("\n", "\r").encode("utf-16"),
        LINES.replace("\n", "\n\ufeff").encode(),
    ],
)
def test_every_unicode_encoding_and_line_end_gives_the_same_text(data):
    assert text.decode_and_normalize_text(data) == LINES


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (
            LINES.encode("cp1252"),
            "line 2: byte 0xF6 is not UTF-8: save the file as UTF-8",
        ),
        (LINES.encode("utf-16")[:-1], "line 2: byte 0x0A is not UTF-16-LE: save the file as UTF-8"),
        (LINES.encode("utf-8-sig").decode("cp1252"), "line 1: the file was read with the wrong encoding"),
        (
            LINES.encode("cp1252").decode(errors="surrogateescape"),
            "line 2: the file was read with the wrong encoding",
        ),
    ],
    ids=["code page", "cut off", "mark misread", "escaped"],
)
def test_invalid_unicode_is_reported_with_its_line(data, message):
    with pytest.raises(text.EncodingError, match=message):
        text.decode_and_normalize_text(data)


def test_empty_input_gives_an_empty_string():
    assert text.decode_and_normalize_text(b"") == ""
