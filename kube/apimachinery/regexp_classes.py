r"""Rewrites the Unicode classes in a pattern, to support classes that RE2 lacks and to keep the compiled
pattern small.

RE2 needs 1,200 instructions for each repetition of ``\pL``, where Go needs one. To shrink such patterns,
characters that the pattern treats alike are grouped, and one character represents each group. Both the
pattern and the input are rewritten to use these representatives. ASCII characters are left unchanged.
"""

import re
from array import array
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from sys import byteorder
from typing import Any, Final

from kube.base.cache import memoize

MAX_CLASSES: Final = 32
r"""The most distinct character classes and non-ASCII characters in a regex with a Unicode class such as
``\pL``.
"""
_MAX_REWRITTEN_PATTERN_LENGTH: Final = 2 << 20

_Bounds = tuple[int, ...]
"""A set of code points, as a sorted sequence of alternating range starts and exclusive ends."""
_Compile = Callable[[str], Any]

_CODE_POINT_LIMIT: Final = 0x110000
_SURROGATES: Final = range(0xD800, 0xE000)
_UNICODE_CLASS_PATTERN: Final = r"\\[pP](?:\{[^}]*+\}?|.)"
_ESCAPE: Final = r"\\(?:x\{[^}]*+\}?|x..|[0-7]{1,3}|.|\Z)"
REPETITION: Final = re.compile(r"[*+?]|\{(0|[1-9][0-9]{0,7})(,(0|[1-9][0-9]{0,7})?)?\}")
_TOKEN: Final = re.compile(
    rf"\\Q(?P<quoted>.*?)(?:\\E|\Z)|\(\?(?P<flags>[imsU-]*+)[:)]|\(\?P?<[^>]*+>?|{_UNICODE_CLASS_PATTERN}|{_ESCAPE}"
    rf"|\[\^?+\]?+(?:\[:\^?[a-z]++:\]|{_ESCAPE}|[^\]])*+\]?|{REPETITION.pattern}|.",
    re.DOTALL,
)
_UNICODE_CLASS_OR_ESCAPE_RE: Final = re.compile(rf"(?P<named>{_UNICODE_CLASS_PATTERN})|{_ESCAPE}", re.DOTALL)
_NON_ASCII: Final = re.compile(r"[^\0-\x7f]")
_UNICODE_SENSITIVE_TOKEN: Final = re.compile(r"[^\0-\x7f]|\\[pPx0-7]")
r"""Finds tokens that can tell non-ASCII characters apart, such as ``é`` or ``\pL``."""
_FOLD_TO_ASCII: Final = ((0x17F, 0x180), (0x212A, 0x212B))
"""The non-ASCII characters that match ``s`` and ``k`` when case is ignored."""

_ALIASES: Final = dict(
    pair.split("=")
    for pair in """
    casedletter=Lc closepunctuation=Pe cntrl=Cc combiningmark=M connectorpunctuation=Pc control=Cc currencysymbol=Sc
    dashpunctuation=Pd decimalnumber=Nd digit=Nd enclosingmark=Me finalpunctuation=Pf format=Cf initialpunctuation=Pi
    letter=L letternumber=Nl lineseparator=Zl lowercaseletter=Ll mark=M mathsymbol=Sm modifierletter=Lm modifiersymbol=Sk
    nonspacingmark=Mn number=N openpunctuation=Ps other=C otherletter=Lo othernumber=No otherpunctuation=Po othersymbol=So
    paragraphseparator=Zp privateuse=Co punct=P punctuation=P separator=Z spaceseparator=Zs spacingmark=Mc surrogate=Cs
    symbol=S titlecaseletter=Lt unassigned=Cn uppercaseletter=Lu signwriting=SignWriting
    """.split()  # noqa: SIM905  # easier to read than a list of strings
)
_RE2_CLASS_REPLACEMENTS: Final = frozendict(
    {
        "Ascii": r"[\x00-\x7f]",
        "Assigned": r"[\pL\pM\pN\pP\pS\pZ\pC]",
        "C": r"[^\pL\pM\pN\pP\pS\pZ]",  # RE2's own \pC omits unassigned code points
        "Cn": r"[^\pL\pM\pN\pP\pS\pZ\pC]",
        "Lc": r"[\p{Lu}\p{Ll}\p{Lt}]",
    }
)


class PatternTooLargeError(Exception):
    """Raised if compiling the pattern would take too much time or memory."""


class UnicodeClassPartition:
    """Groups together the Unicode characters that belong to exactly the same regex character classes. Each
    group is represented by its first character.
    """

    def __init__(self, classes: Sequence[_Bounds]) -> None:
        changes = dict.fromkeys((*range(0x81), _SURROGATES.stop), 0)
        for number, bounds in enumerate((*classes, *_FOLD_TO_ASCII)):
            for bound in bounds:
                changes[bound] = changes.get(bound, 0) ^ (1 << number)
        self._starts = sorted(changes.keys() - {_CODE_POINT_LIMIT})
        self._stand_ins: list[str] = []
        firsts: dict[int, int] = {}
        inside = 0
        for start in self._starts:
            inside ^= changes[start]
            is_alone = start < 0x80 or start in _SURROGATES
            self._stand_ins.append(chr(start if is_alone else firsts.setdefault(inside, start)))
        self._letters = (*range(0x80), *firsts.values())

    def map_chars_to_representatives(self, text: str) -> str:
        """Replaces each non-ASCII character with the representative of its group."""
        return _NON_ASCII.sub(self._representative_for, text)

    def _representative_for(self, character: re.Match[str]) -> str:
        return self._stand_ins[bisect_right(self._starts, ord(character[0])) - 1]

    def format_character_class(self, bounds: _Bounds) -> str:
        """Returns a regex character class for the code point ranges ``bounds``."""
        # To keep the class small, list only the first character of each group.
        members = {letter for letter in self._letters if bisect_right(bounds, letter) % 2}
        ranges = _format_ranges(sorted(members ^ {letter + 1 for letter in members}))
        return f"(?-i:[{ranges}])" if ranges else r"[^\x00-\x{10ffff}]"


def tokenize_pattern(pattern: str) -> Iterator[tuple[str, str]]:
    """Yields each token of a pattern (an escape, a class or another character) with the flags in effect there."""
    active = [""]
    for match in _TOKEN.finditer(pattern):
        token, flags = match[0], match["flags"]
        if match["quoted"] is not None:
            quoted = [each if each > "\x7f" else rf"\Q{each}\E" for each in match["quoted"]]
            yield from ((each, active[-1]) for each in quoted or [r"\Q\E"])
            continue
        if token[0] == "(" and token[-1] != ")":
            active.append(active[-1])
        elif token == ")" and len(active) > 1:  # noqa: S105  # not a password
            active.pop()
        if flags:
            on, _, off = flags.partition("-")
            active[-1] = "".join(each for each in "imsU" if each in active[-1] + on and each not in off)
        yield token, active[-1]


def reduce_pattern_alphabet(pattern: str, compile_class: _Compile) -> tuple[str, UnicodeClassPartition]:
    """Shrinks a pattern's Unicode classes by keeping one character from each group of characters that the
    pattern treats alike. Returns the new pattern and the groups. Raises PatternTooLargeError, or any error
    from ``compile_class``.
    """
    counts = Counter(
        key
        for key in tokenize_pattern(pattern)
        if _UNICODE_SENSITIVE_TOKEN.search(key[0]) and key[0][0] != "("
    )
    # Each class needs a scan of all code points.
    if len(counts) > MAX_CLASSES:
        raise PatternTooLargeError
    classes = {
        key: _matching_code_points(translate_unicode_classes_to_re2(*key, compile_class), compile_class)
        for key in counts
    }
    alphabet = UnicodeClassPartition(tuple(classes.values()))
    written = {key: alphabet.format_character_class(bounds) for key, bounds in classes.items()}
    if sum(len(written[key]) * count for key, count in counts.items()) > _MAX_REWRITTEN_PATTERN_LENGTH:
        raise PatternTooLargeError
    return "".join(written.get(key, key[0]) for key in tokenize_pattern(pattern)), alphabet


def translate_unicode_classes_to_re2(token: str, flags: str, compile_class: _Compile) -> str:
    """Returns a standalone pattern for one token, with Go's Unicode class names translated for RE2."""
    flags = f"(?{flags})" if flags else ""
    seen: set[tuple[str, bool]] = set()

    def replace(part: re.Match[str]) -> str:
        written = part["named"]
        if not written or (written[2] == "{" and written[-1] != "}"):
            return part[0]
        name = written[3:-1] if written[2] == "{" else written[2]
        is_negated = (written[1] == "P") != name.startswith("^")
        name = name.removeprefix("^")
        plain = re.sub("[-_ ]", "", name).lower()
        name = _ALIASES.get(plain) or (
            name if re.fullmatch("([A-Z][a-z]+_)+[A-Z][a-z]+", name) else plain.title()
        )
        if (name, is_negated) in seen:
            return r"\P{Any}"
        seen.add((name, is_negated))
        if name not in _RE2_CLASS_REPLACEMENTS:
            known = rf"\{'P' if is_negated else 'p'}{{{name}}}"
            try:
                compile_class(known)
            except ValueError:
                return written  # keep an invalid name as is, so that the error quotes it
            return known
        ranges = _format_ranges(_matching_code_points(_RE2_CLASS_REPLACEMENTS[name], compile_class))
        ranges = _format_ranges(_matching_code_points(f"{flags}[{'^' * is_negated}{ranges}]", compile_class))
        # Surround the ranges with \P{Any}, which matches nothing, so that an adjacent dash can't extend a
        # range.
        return rf"\P{{Any}}{ranges}\P{{Any}}"

    replaced = _UNICODE_CLASS_OR_ESCAPE_RE.sub(replace, token)
    return flags + (f"[{replaced}]" if seen and token[0] != "[" else replaced)


def _format_ranges(bounds: Sequence[int]) -> str:
    pairs = zip(bounds[::2], bounds[1::2], strict=True)
    return "".join(rf"\x{{{start:x}}}-\x{{{stop - 1:x}}}" for start, stop in pairs)


@memoize(256, 4 << 20, lambda bounds: 36 * len(bounds))
def _matching_code_points(pattern: str, compile_class: _Compile) -> _Bounds:
    """Returns the code points that a single-character pattern matches."""
    compile_class(pattern)
    runs = compile_class(f"(?:{pattern})+")
    bounds: list[int] = []
    for block in map(_code_point_range_to_utf8, _CODE_POINT_RANGES):
        for run in runs.finditer(block):
            start, stop = run.span()
            first = block[start : start + 4].decode(errors="ignore")[0]
            last = block[max(start, stop - 4) : stop].decode(errors="ignore")[-1]
            if bounds and bounds[-1] == ord(first):
                bounds[-1] = ord(last) + 1
            else:
                bounds += (ord(first), ord(last) + 1)
    return tuple(bounds)


_CODE_POINT_RANGES: Final = (
    (0, _SURROGATES.start),
    (_SURROGATES.stop, 0x10000),
    *((start, start + 0x10000) for start in range(0x10000, _CODE_POINT_LIMIT, 0x10000)),
)


@memoize(len(_CODE_POINT_RANGES))
def _code_point_range_to_utf8(block: tuple[int, int]) -> bytes:
    return array("I", range(*block)).tobytes().decode(f"utf-32-{byteorder[0]}e").encode()
