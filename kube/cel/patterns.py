"""RE2 regular expressions, which run in linear time and bounded memory."""

from typing import Any

from kube.apimachinery.regexp import Regexp, RegexpError, compile_regexp
from kube.cel.errors import EvaluationError


def compile_pattern(pattern: str) -> Regexp:
    """Compiles a pattern. Raises EvaluationError if it is invalid."""
    try:
        return compile_regexp(pattern)
    except RegexpError as error:
        raise EvaluationError(str(error)) from None


def regex_match_cost(subject: str, pattern: str, _: Any = None) -> int:
    """Returns the cost of a search with a regular expression."""
    return -(-(len(subject) + 1) // 10) * -(-len(pattern) // 4)
