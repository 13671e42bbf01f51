"""String functions: `'a-b'.split('-')`, and `jsonpatch.escapeKey`.

The behavior follows cel-go's `ext/strings.go` (version 2) and k8s.io/apiserver/pkg/cel/library/jsonpatch.go.
"""

from string import ascii_lowercase, ascii_uppercase
from typing import Any, Final

from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.growth import enforce_work_limit
from kube.cel.library import costs
from kube.cel.library.formatting import format_cel_string
from kube.cel.types import DYN, INT, STRING, list_of

_SPACE: Final = "\t\n\v\f\r \x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000"
_LOWER: Final = str.maketrans(ascii_uppercase, ascii_lowercase)
_UPPER: Final = str.maketrans(ascii_lowercase, ascii_uppercase)
_ESCAPES: Final = str.maketrans(
    {
        "\a": r"\a",
        "\b": r"\b",
        "\f": r"\f",
        "\n": r"\n",
        "\r": r"\r",
        "\t": r"\t",
        "\v": r"\v",
        "\\": r"\\",
        '"': r"\"",
    }
)
_POINTER_ESCAPES: Final = str.maketrans({"/": "~1", "~": "~0"})


def _check_index(index: int, length: int | None = None) -> None:
    if index < 0 or (length is not None and index > length):
        raise EvaluationError(f"index out of range: {index}")


def _char_at(text: str, index: int) -> str:
    _check_index(index, len(text))
    return text[index : index + 1]


def _index_of(text: str, wanted: str, start: int = 0) -> int:
    if not wanted:
        return start
    _check_index(start)
    return text.find(wanted, start)


def _last_index_of(text: str, wanted: str, start: int | None = None) -> int:
    if not wanted:
        return len(text) if start is None else start
    if start is None:
        return text.rfind(wanted)
    _check_index(start)
    return text.rfind(wanted, 0, start + len(wanted)) if start < len(text) else -1


def _split(text: str, separator: str, limit: int = -1) -> list[str]:
    if limit == 0:
        return []
    if separator:
        return text.split(separator, limit - 1 if limit > 0 else -1)
    if limit < 0 or limit >= len(text):
        return list(text)
    return [*text[: limit - 1], text[limit - 1 :]]


def _substring(text: str, start: int, end: int | None = None) -> str:
    if end is None:
        _check_index(start, len(text))
    elif start > end:
        raise EvaluationError(f"invalid substring range. start: {start}, end: {end}")
    else:
        _check_index(start, len(text))
        _check_index(end, len(text))
    return text[start:end]


def _join(texts: Any, separator: str = "") -> str:
    for text in texts:
        if type(text) is not str:
            raise EvaluationError(f"join: invalid input: {format_cel_string('%s', [text])}")
    enforce_work_limit(sum(map(len, texts)) + len(separator) * len(texts))
    return separator.join(texts)


def _replace(text: str, old: str, new: str, most: int = -1) -> str:
    count = text.count(old)
    enforce_work_limit(len(text) + len(new) * (count if most < 0 else min(count, most)))
    return text.replace(old, new, most)


_STRING_ARGUMENT: Final = (STRING,)
_TWO_STRINGS: Final = (STRING, STRING)
_STRING_LIST: Final = list_of(STRING)

FUNCTIONS: Final = (
    Overload("charAt", "string_char_at_int", (STRING, INT), STRING, _char_at, member=True),
    Overload(
        "indexOf",
        "string_index_of_string",
        _TWO_STRINGS,
        INT,
        _index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload(
        "indexOf",
        "string_index_of_string_int",
        (*_TWO_STRINGS, INT),
        INT,
        _index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload(
        "lastIndexOf",
        "string_last_index_of_string",
        _TWO_STRINGS,
        INT,
        _last_index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload(
        "lastIndexOf",
        "string_last_index_of_string_int",
        (*_TWO_STRINGS, INT),
        INT,
        _last_index_of,
        member=True,
        **costs.VALUE_TRAVERSAL_COST,
    ),
    Overload(
        "lowerAscii",
        "string_lower_ascii",
        _STRING_ARGUMENT,
        STRING,
        lambda text: text.translate(_LOWER),
        member=True,
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
    Overload(
        "upperAscii",
        "string_upper_ascii",
        _STRING_ARGUMENT,
        STRING,
        lambda text: text.translate(_UPPER),
        member=True,
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
    Overload(
        "trim",
        "string_trim",
        _STRING_ARGUMENT,
        STRING,
        lambda text: text.strip(_SPACE),
        member=True,
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
    Overload(
        "replace",
        "string_replace_string_string",
        (STRING, *_TWO_STRINGS),
        STRING,
        _replace,
        member=True,
        **costs.REPLACE,
    ),
    Overload(
        "replace",
        "string_replace_string_string_int",
        (STRING, *_TWO_STRINGS, INT),
        STRING,
        _replace,
        member=True,
        **costs.REPLACE,
    ),
    Overload("split", "string_split_string", _TWO_STRINGS, _STRING_LIST, _split, member=True, **costs.SPLIT),
    Overload(
        "split",
        "string_split_string_int",
        (*_TWO_STRINGS, INT),
        _STRING_LIST,
        _split,
        member=True,
        **costs.SPLIT,
    ),
    Overload(
        "substring",
        "string_substring_int",
        (STRING, INT),
        STRING,
        _substring,
        member=True,
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
    Overload(
        "substring",
        "string_substring_int_int",
        (STRING, INT, INT),
        STRING,
        _substring,
        member=True,
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
    Overload("join", "list_join", (_STRING_LIST,), STRING, _join, member=True, **costs.JOIN),
    Overload("join", "list_join_string", (_STRING_LIST, STRING), STRING, _join, member=True, **costs.JOIN),
    Overload(
        "format",
        "string_format",
        (STRING, list_of(DYN)),
        STRING,
        format_cel_string,
        member=True,
        **costs.STRING_SCAN_COST,
    ),
    Overload(
        "strings.quote",
        "strings_quote",
        _STRING_ARGUMENT,
        STRING,
        lambda text: f'"{text.translate(_ESCAPES)}"',
        **costs.QUOTE,
    ),
)

JSON_PATCH: Final = (
    Overload(
        "jsonpatch.escapeKey",
        "string_jsonpatch_escapeKey_string",
        _STRING_ARGUMENT,
        STRING,
        lambda key: key.translate(_POINTER_ESCAPES),
        **costs.SAME_LENGTH_TRANSFORM_COST,
    ),
)
"""`jsonpatch.escapeKey`, which is available only in expressions that build JSON patches."""
