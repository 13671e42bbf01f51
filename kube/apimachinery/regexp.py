"""User-supplied regular expressions in Go's syntax, matched in linear time.

Upstream uses Go's regexp package, which reports the same errors as RE2 with different wording.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import accumulate, chain
from typing import Any, Final
from weakref import WeakValueDictionary

lazy import re2

from kube.apimachinery import regexp_interpreter as interpreter
from kube.apimachinery.regexp_classes import (
    REPETITION,
    PatternTooLargeError,
    UnicodeClassPartition,
    reduce_pattern_alphabet,
    tokenize_pattern,
    translate_unicode_classes_to_re2,
)
from kube.base.cache import memoize
from kube.base.concurrency.cost import LOOP_BUDGET, charge_loop_work_budget

_MEMORY_LIMITS: Final = (256 << 10, 4 << 20)
"""The RE2 memory limits in bytes. The small one is tried first, because RE2's state cache grows to fill
whatever limit it gets.
"""
_MAX_LENGTH: Final = 250_000
"""The limit on a pattern's length plus its repeat counts. For example, `a{9}` counts as 4 + 9."""
_REPEAT_COUNT_RE: Final = re.compile(r"([0-9]{1,4}),?\}")
_UNCLOSED_GROUP_MESSAGE: Final = "missing closing )"
_MAX_OPTIONAL_REPETITIONS: Final = 2_000
"""The most optional repetitions that RE2 is given unchanged. `?` counts as 1, and `{0,9}` as 9."""
_OPTIONAL_REPETITION_RE: Final = re.compile(r"\?|,([0-9]{1,4})\}")
_NAMED_GROUP: Final = re.compile(r"\(\?P?<\w+>", re.ASCII)
_GO_ERROR_MESSAGES: Final[Mapping[str, str]] = frozendict(
    {
        "bad repetition operator": "invalid nested repetition operator",
        "invalid named capture group": "invalid named capture",
        "invalid perl operator": "invalid or unsupported Perl syntax",
        "invalid repetition size": "invalid repeat count",
        "missing )": _UNCLOSED_GROUP_MESSAGE,
        "missing ]": "missing closing ]",
        "no argument for repetition operator": "missing argument to repetition operator",
        "trailing \\": "trailing backslash at end of expression",
    }
)


class RegexpError(ValueError):
    """Raised for an invalid regular expression. The message matches Go's."""

    def __init__(self, problem: str, where: str) -> None:
        super().__init__(f"error parsing regexp: {problem}: `{where}`")
        self.problem = problem
        self.where = where


class Regexp:
    """A compiled pattern. ``size`` is its instruction count, and ``max_bytes`` is the most memory that it can use."""

    def __init__(self, program: Any, alphabet: UnicodeClassPartition | None) -> None:
        self._program = program
        self._alphabet = alphabet
        self.size: int = program.programsize
        self.max_bytes: int = program.options.max_mem

    def matches(self, text: str) -> bool:
        """Returns whether the pattern matches anywhere in the string."""
        if text.isascii():
            return self._program.search(text.encode()) is not None
        # RE2 can wrongly match \B inside a multibyte character. find_all skips such matches.
        return next(self.find_all(text), None) is not None

    def find_all(self, text: str) -> Iterator[str]:
        """Yields all matches from left to right, skipping an empty match that directly follows another match."""
        octets, end = self._encode_input(text), -1
        offset = index = 0
        for start, stop in self._match_spans(octets):
            is_within_character = octets[start : start + 1] and octets[start] & 0xC0 == 0x80
            if start < stop or not (start == end or is_within_character):
                first = index + len(octets[offset:start].decode())
                index = first + len(octets[start:stop].decode())
                offset = end = stop
                yield text[first:index]

    def _match_spans(self, octets: bytes) -> Iterator[tuple[int, int]]:
        return (match.span() for match in self._program.finditer(octets))

    def _encode_input(self, text: str) -> bytes:
        """Encodes the input as bytes. With a string, the RE2 wrapper would spend time converting byte offsets
        to character offsets.
        """
        if self._alphabet is not None and not text.isascii():
            charge_loop_work_budget(5 * len(text))
            text = self._alphabet.map_chars_to_representatives(text)
        return text.encode()


class _InterpretedRegexp(Regexp):
    def __init__(self, pattern: str) -> None:
        """Raises RegexpError and PatternTooLargeError."""
        parts = list(tokenize_pattern(pattern))
        _check_pattern_syntax(parts)
        self._program, self._alphabet = interpreter.compile_tokens(parts), None
        self.size = len(self._program)
        self.max_bytes = 100 * self.size

    def matches(self, text: str) -> bool:
        return next(self.find_all(text), None) is not None

    def _match_spans(self, octets: bytes) -> Iterator[tuple[int, int]]:
        charge_loop_work_budget(LOOP_BUDGET)
        return interpreter.find_match_spans(self._program, octets, _compile_token)


@memoize(512, 512 * _MEMORY_LIMITS[0], lambda program: program.options.max_mem)
def _compile_token(step: str) -> Any:
    flags, _, token = step.partition(":")
    return _compile_re2_program(translate_unicode_classes_to_re2(token, flags, _compile_char_class))


@memoize(64)
def _compile_char_class(pattern: str) -> Any:
    return _compile_re2_program(pattern)


def _check_pattern_syntax(parts: list[tuple[str, str]]) -> None:
    """Raises RegexpError if the pattern has invalid syntax."""
    classes = {key: "a" for key in parts if key[0][0] in "[\\" and "\\p" in key[0].lower()}
    rest = "".join(classes.get(key, key[0]) for key in parts)
    for pattern in chain(
        [rest], (translate_unicode_classes_to_re2(*key, _compile_char_class) for key in classes)
    ):
        try:
            # The unclosed "(" makes RE2 parse the whole pattern, but fail before the expensive compilation.
            _compile_re2_program(f"(?:{pattern}")
        except RegexpError as error:
            if error.problem != _UNCLOSED_GROUP_MESSAGE:
                raise
    depths = [0, *accumulate((part[0] == "(") - (part[-1] == ")" and part[0] in "()") for part, _ in parts)]
    if min(depths) or depths[-1]:
        raise RegexpError(
            "unexpected )" if min(depths) else _UNCLOSED_GROUP_MESSAGE, "".join(part for part, _ in parts)
        )


_LIVE_REGEXP_CACHE: Final[WeakValueDictionary[str, Regexp]] = WeakValueDictionary()


@memoize(512, 512 * _MEMORY_LIMITS[0] + (1 << 20), lambda compiled: compiled.max_bytes)
def compile_regexp(text: str) -> Regexp:
    """Compiles a pattern. A compiled pattern that is still in use is returned without compiling it again.
    Raises RegexpError.
    """
    found = _LIVE_REGEXP_CACHE.get(text)
    if found is None:
        found = _LIVE_REGEXP_CACHE[text] = _compile(text)
    return found


def _compile(text: str) -> Regexp:
    charge_loop_work_budget(10 * len(text))
    pattern = text
    if "\\C" in text or "<" in text:
        charge_loop_work_budget(30 * len(text))
        pattern = "".join(_restrict_to_go_syntax(part) for part, _ in tokenize_pattern(text))
    try:
        # RE2 checks its own memory limit too late, after expanding repetitions.
        if len(text) + sum(map(int, _REPEAT_COUNT_RE.findall(text))) <= _MAX_LENGTH:
            with suppress(PatternTooLargeError):
                return _compile_with_re2(pattern)
        charge_loop_work_budget(LOOP_BUDGET)
        return _InterpretedRegexp(pattern)
    except PatternTooLargeError:
        raise RegexpError("expression too large", text) from None
    except RegexpError as error:  # quote the user's pattern in the error, not the rewritten one
        raise RegexpError(error.problem, error.where if error.where in text else text) from None


def _compile_with_re2(text: str) -> Regexp:
    pattern, alphabet = text, None
    if "\\p" in text or "\\P" in text:
        charge_loop_work_budget(LOOP_BUDGET)
        pattern, alphabet = reduce_pattern_alphabet(pattern, _compile_re2_program)
    if sum(int(count or 1) for count in _OPTIONAL_REPETITION_RE.findall(text)) > _MAX_OPTIONAL_REPETITIONS:
        charge_loop_work_budget(LOOP_BUDGET)
        # RE2 would take quadratic time to compile the original.
        pattern = _separate_adjacent_repetitions(pattern)
    return Regexp(_compile_re2_program(pattern), alphabet)


def _restrict_to_go_syntax(part: str) -> str:
    """Raises RegexpError for RE2 syntax that Go lacks, and makes named groups non-capturing."""
    if part == "\\C":
        raise RegexpError("invalid escape sequence", part)
    if part[0] == "(" and not part.isascii():
        raise RegexpError("invalid named capture", part)
    return "(?:" if _NAMED_GROUP.fullmatch(part) else part


def _separate_adjacent_repetitions(pattern: str) -> str:
    """Inserts empty groups so that RE2 does not merge ``a{0,9}a{0,9}`` into ``a{0,18}``, which compiles in
    quadratic time.
    """
    parts, is_repeated = [], False
    for part, _ in tokenize_pattern(pattern):
        is_operator = REPETITION.fullmatch(part) is not None
        parts.append("()" + part if is_repeated and not is_operator else part)
        is_repeated = is_operator
    return "".join(parts)


def _compile_re2_program(pattern: str) -> Any:
    """Compiles the pattern with RE2. Raises RegexpError or PatternTooLargeError."""
    for max_bytes in _MEMORY_LIMITS:
        options = re2.Options()
        options.log_errors = False
        options.never_capture = True  # groups are not needed, and tracking them is expensive
        options.max_mem = max_bytes
        try:
            return re2.compile(pattern, options)
        except re2.error as error:
            detail = error.args[0].decode(errors="replace") if error.args else ""
        finally:
            re2.purge()  # free re2's internal cache, which has no limit on its memory
        problem, _, where = detail.partition(": ")
        if not problem.startswith("pattern too large"):
            raise RegexpError(_GO_ERROR_MESSAGES.get(problem, problem), where)
        charge_loop_work_budget(LOOP_BUDGET)
    raise PatternTooLargeError
