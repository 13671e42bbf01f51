"""Regular expressions of users, in Go's syntax. They can't take more than linear time.

Upstream: Go's package regexp, whose errors are RE2's in other words.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final
from weakref import WeakValueDictionary

from kube.apimachinery.regexp_classes import Alphabet, TooLargeError, reduced, tokens
from kube.base.cache import memoize
from kube.base.cost import SHORT, spend

_BUDGETS: Final = (256 << 10, 2 << 20, 16 << 20)
"""RE2's budgets for one expression. It fills what the program leaves with a cache of states, as strings are matched."""
_TOO_LARGE: Final = "expression too large"
_MAX_JOINED: Final = 2_000
"""The most optional repetitions that RE2 may join into one."""
_OPTIONAL: Final = re.compile(r"\?|,([0-9]{1,4})\}")
_REPETITION: Final = re.compile(r"[*+?]|\{[0-9]+(?:,[0-9]*)?\}")
_NAMED_GROUP: Final = re.compile(r"\(\?P?<\w+>", re.ASCII)
_IN_GOS_WORDS: Final[Mapping[str, str]] = {
    "bad repetition operator": "invalid nested repetition operator",
    "invalid named capture group": "invalid named capture",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid repetition size": "invalid repeat count",
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "no argument for repetition operator": "missing argument to repetition operator",
    "trailing \\": "trailing backslash at end of expression",
}


class RegexpError(ValueError):
    """The text is no regular expression. The message is Go's."""

    def __init__(self, problem: str, where: str) -> None:
        super().__init__(f"error parsing regexp: {problem}: `{where}`")
        self.problem = problem
        self.where = where


class Regexp:
    """A compiled pattern. ``size`` is the number of its instructions, and ``max_bytes`` the memory that it may take."""

    def __init__(self, program: Any, alphabet: Alphabet | None) -> None:
        self._program = program
        self._alphabet = alphabet
        self.size: int = program.programsize
        self.max_bytes: int = program.options.max_mem

    def matches(self, text: str) -> bool:
        """Whether any part of the string matches."""
        if text.isascii():
            return self._program.search(text.encode()) is not None
        return next(self.find_all(text), None) is not None  # RE2 finds \B between the bytes of a character

    def find_all(self, text: str) -> Iterator[str]:
        """All matches from left to right. An empty match directly after another match doesn't count."""
        octets, end = self._subject(text), -1
        offset = index = 0
        for match in self._program.finditer(octets):
            start, stop = match.span()
            is_within_character = octets[start : start + 1] and octets[start] & 0xC0 == 0x80
            if start < stop or not (start == end or is_within_character):
                first = index + len(octets[offset:start].decode())
                index = first + len(octets[start:stop].decode())
                offset = end = stop
                yield text[first:index]

    def _subject(self, text: str) -> bytes:
        """With bytes, RE2's wrapper need not convert offsets to characters."""
        if self._alphabet is not None and not text.isascii():
            spend(5 * len(text))
            text = self._alphabet.reduce(text)
        return text.encode()


_IN_USE: Final[WeakValueDictionary[str, Regexp]] = WeakValueDictionary()


@memoize(512, 512 * _BUDGETS[0] + (1 << 20), lambda compiled: compiled.max_bytes)
def compile_regexp(text: str) -> Regexp:
    """Raises RegexpError. A pattern is not compiled again as long as anything holds the result."""
    found = _IN_USE.get(text)
    if found is None:
        found = _IN_USE[text] = _compile(text)
    return found


def _compile(text: str) -> Regexp:
    spend(10 * len(text))
    pattern, alphabet = text, None
    if "\\C" in text or "<" in text:
        spend(30 * len(text))
        pattern = "".join(_as_in_go(part) for part, _ in tokens(text))
    try:
        if "\\p" in text or "\\P" in text:
            spend(SHORT)
            pattern, alphabet = reduced(pattern, _program)
        if sum(int(count or 1) for count in _OPTIONAL.findall(text)) > _MAX_JOINED:
            spend(SHORT)
            pattern = _with_repetitions_apart(pattern)
        return Regexp(_program(pattern), alphabet)
    except TooLargeError:
        raise RegexpError(_TOO_LARGE, text) from None
    except RegexpError as error:  # it may quote the rewritten pattern
        raise RegexpError(error.problem, error.where if error.where in text else text) from None


def _as_in_go(part: str) -> str:
    """Raises RegexpError for syntax that only RE2 has. Groups lose their names, which would make them capture."""
    if part == "\\C":
        raise RegexpError("invalid escape sequence", part)
    if part[0] == "(" and not part.isascii():
        raise RegexpError("invalid named capture", part)
    return "(?:" if _NAMED_GROUP.fullmatch(part) else part


def _with_repetitions_apart(pattern: str) -> str:
    """RE2 joins ``a{0,9}a{0,9}`` to ``a{0,18}``, and compiles that in quadratic time. An empty group prevents it."""
    parts, is_repeated = [], False
    for part, _ in tokens(pattern):
        is_operator = _REPETITION.fullmatch(part) is not None
        parts.append("()" + part if is_repeated and not is_operator else part)
        is_repeated = is_operator
    return "".join(parts)


def _program(pattern: str) -> Any:
    """RE2's program. Raises RegexpError and TooLargeError."""
    import re2  # noqa: PLC0415  # 2 MB, which most clusters don't need

    for max_bytes in _BUDGETS:
        options = re2.Options()
        options.log_errors = False
        options.never_capture = True  # a search keeps each group for each state
        options.max_mem = max_bytes
        try:
            return re2.compile(pattern, options)
        except re2.error as error:
            detail = error.args[0].decode(errors="replace") if error.args else ""
        finally:
            re2.purge()  # its own cache would keep 128 programs of any size
        problem, _, where = detail.partition(": ")
        if not problem.startswith("pattern too large"):
            raise RegexpError(_IN_GOS_WORDS.get(problem, problem), where)
        spend(SHORT)
    raise TooLargeError
