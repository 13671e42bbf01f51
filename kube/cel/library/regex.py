"""Regular expression functions: `'abc 123'.find('[0-9]+')` and `findAll`.

The behavior follows k8s.io/apiserver/pkg/cel/library/regex.go.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.patterns import compile_pattern
from kube.cel.types import INT, STRING, list_of


def _iter_matches(text: str, pattern: str) -> Iterator[str]:
    try:
        return compile_pattern(pattern).find_all(text)
    except EvaluationError as error:
        raise EvaluationError(f"Illegal regex: {error}") from None


def _find_first_match(text: str, pattern: str) -> str:
    return next(_iter_matches(text, pattern), "")


def _find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
    return [*islice(_iter_matches(text, pattern), limit if limit >= 0 else None)]


_TWO_STRINGS: Final = (STRING, STRING)
_STRING_LIST: Final = list_of(STRING)

FUNCTIONS: Final = (
    Overload(
        "find",
        "string_find_string",
        _TWO_STRINGS,
        STRING,
        _find_first_match,
        member=True,
        **costs.REGEX_SEARCH_COST,
    ),
    Overload(
        "findAll",
        "string_find_all_string",
        _TWO_STRINGS,
        _STRING_LIST,
        _find_all,
        member=True,
        **costs.REGEX_SEARCH_COST,
    ),
    Overload(
        "findAll",
        "string_find_all_string_int",
        (*_TWO_STRINGS, INT),
        _STRING_LIST,
        _find_all,
        member=True,
        **costs.REGEX_SEARCH_COST,
    ),
)
