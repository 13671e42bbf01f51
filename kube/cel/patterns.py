"""Regular expressions in RE2's syntax, which need linear time and bounded memory."""

from typing import Any

from kube.apimachinery.regexp import Regexp, RegexpError, compile_regexp
from kube.cel.errors import EvaluationError


def compiled(pattern: str) -> Regexp:
    """Compile a pattern. Raises EvaluationError if it is wrong."""
    try:
        return compile_regexp(pattern)
    except RegexpError as error:
        raise EvaluationError(str(error)) from None


def matching(subject: str, pattern: str, _: Any = None) -> int:
    """Returns the cost of a search with a regular expression."""
    return -(-(len(subject) + 1) // 10) * -(-len(pattern) // 4)
