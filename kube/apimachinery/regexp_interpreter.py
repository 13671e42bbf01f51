"""Matches patterns that are too large to compile with RE2. RE2 holds the GIL while it compiles, which takes
about a second per two million instructions.

This is a Pike VM, so it runs in linear time. Repetitions use counters instead of being expanded. RE2 still
matches each individual character, class and anchor.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, NamedTuple

from kube.apimachinery.regexp_classes import REPETITION, PatternTooLargeError

_QUANTIFIER_BOUNDS: Final = frozendict({"*": (0, -1), "+": (1, -1), "?": (0, 1)})
_MAX_SIZE: Final = (128 << 20) // 40
_MAX_DEPTH: Final = 1000
"""The maximum nesting depth of a pattern, the same as in Go's regexp package."""


class _RepetitionInstruction(NamedTuple):
    """The instruction that starts a repetition such as ``x{least,most}``. ``most`` is -1 if there is no upper
    limit. ``end`` is the offset to jump by in order to leave the loop.
    """

    least: int
    most: int
    is_greedy: bool
    end: int

    @property
    def radix(self) -> int:
        """The number of values that this loop's iteration counter can take."""
        return max(self.least, self.most, 1) + 1


Program = list[str | int | tuple[int, int] | _RepetitionInstruction | None]
"""The instructions of a compiled pattern. An instruction's Python type determines what it does.

- str: match one piece of the pattern, written as ``FLAGS:TOKEN``.
- int: jump by this offset.
- tuple: try both jump offsets, preferring the first.
- None: push a counter for the loop that follows.
"""


def compile_tokens(tokens: Iterable[tuple[str, str]]) -> Program:
    """Compiles the (token, flags) pairs of a valid pattern into a program. Raises PatternTooLargeError."""
    program: Program = []
    groups: list[list[int]] = [[0]]  # for each open group, the start index of each alternative
    last, is_repeated = 0, False
    for part, flags in (*tokens, (")", "")):
        counts = REPETITION.fullmatch(part)
        if part == "?" and is_repeated:
            loop: Any = program[last + 1]
            program[last + 1] = loop._replace(is_greedy=not loop.is_greedy)
        elif counts:
            least, most = _QUANTIFIER_BOUNDS.get(part) or (
                int(counts[1]),
                int(counts[3] or -1 if counts[2] else counts[1]),
            )
            length = len(program) - last
            program[last:last] = None, _RepetitionInstruction(least, most, "U" not in flags, length + 2)
            program.append(-length - 1)
        elif part == "|":
            program.insert(groups[-1][-1], (1, len(program) - groups[-1][-1] + 2))
            program.append(0)
            groups[-1].append(len(program))
        elif part == ")":
            last, *others = groups.pop()
            for start in others:
                program[start - 1] = len(program) - start + 1
        elif part[0] == "(":
            groups += [[len(program)]] * (part[-1] != ")")
        elif part != r"\Q\E":
            last = len(program)
            program.append(f"{flags}:{part}")
        is_repeated = counts is not None
    _enforce_compiled_size_limit(program)
    return program


def _enforce_compiled_size_limit(program: Program) -> None:
    """Raises PatternTooLargeError if the program exceeds Go's size or nesting limit. These limits also bound
    the work of a search.
    """
    size, times = 0, [1]
    for step in program:
        if isinstance(step, _RepetitionInstruction):
            size += times[-1] * max(step.most - step.least, step.most < 2 or step.end == 2)
            times.append(times[-1] * (step.radix - 1))
        elif isinstance(step, int) and step < 0:
            times.pop()
        elif isinstance(step, str | tuple):
            size += times[-1]
        if size > _MAX_SIZE or len(times) > _MAX_DEPTH:
            raise PatternTooLargeError


def find_match_spans(
    program: Program, text: bytes, compile_part: Callable[[str], Any]
) -> Iterator[tuple[int, int]]:
    """Yields the UTF-8 byte offsets of all matches, from left to right."""
    at = 0
    while at <= len(text) and (found := _find_first_match_span(program, text, at, compile_part)):
        yield found
        at = max(found[1], found[0] + 1)


def _find_first_match_span(
    program: Program, text: bytes, first: int, compile_part: Callable[[str], Any]
) -> tuple[int, int] | None:
    found = None
    threads: list[tuple[int, int, int]] = []  # each is (instruction index, loop counters, match start)
    for at in range(first, len(text) + 1):
        if at < len(text) and text[at] & 0xC0 == 0x80:
            continue
        if found and not threads:
            break
        stack, threads = [(0, 0, at)] * (not found) + threads[::-1], []
        seen: set[int] = set()
        ends: dict[str, int] = {}
        while stack:
            here, counters, start = stack.pop()
            if here == len(program):
                found = start, at
                break  # the remaining threads have lower priority
            if (state := counters * len(program) + here) in seen:
                continue
            seen.add(state)
            step = program[here]
            if isinstance(step, str):
                if step not in ends:
                    match = compile_part(step).match(text, at)
                    ends[step] = match.end() if match else -1
                if ends[step] >= at:
                    (threads if ends[step] > at else stack).append((here + 1, counters, start))
            else:
                stack += [
                    (here + by, then, start)
                    for by, then in reversed(_possible_next_instructions(program, here, counters))
                ]
    return found


def _possible_next_instructions(program: Program, here: int, counters: int) -> list[tuple[int, int]]:
    """Returns where execution can continue after the instruction at ``here``, in order of preference. Each
    result is (relative jump, new loop counters).
    """
    step: Any = program[here]
    if step is None:
        loop: Any = program[here + 1]
        return [(1, counters * loop.radix)]
    if isinstance(step, int):
        return [(step, counters)]
    if not isinstance(step, _RepetitionInstruction):
        return [(by, counters) for by in step]
    # The counters of nested loops are packed into one integer, like digits.
    outer, count = divmod(counters, step.radix)
    again = [(1, counters + (count < step.radix - 1))] * (count != step.most)
    leave = [(step.end, outer)] * (count >= step.least)
    return again + leave if step.is_greedy else leave + again
