"""CEL compile and evaluation errors, with cel-go's messages."""

from typing import NamedTuple

_MAX_REPORTED_ISSUES = 100
_LONGEST_SNIPPET = 16384


class CompileError(Exception):
    """The expression has a syntax or type error. The message shows each issue with its source line."""


class ConstantFoldingError(CompileError):
    """The expression is well-typed, but a constant part of it fails, as in `int('x')`."""


class EvaluationError(Exception):
    """Evaluation failed for this input, for example with `no such key: spec`.

    `Program.evaluate` sets `cost` to the amount that the evaluation had spent before it failed.
    """

    cost = 0


class NoSuchOverloadError(EvaluationError):
    def __init__(self, signature: str = "") -> None:
        super().__init__(f"no such overload: {signature}" if signature else "no such overload")


class NoSuchKeyError(EvaluationError):
    def __init__(self, key: object) -> None:
        super().__init__(f"no such key: {str(key).lower() if isinstance(key, bool) else key}")


class CostExceeded(EvaluationError):  # noqa: N818 - upstream calls it a limit, not an error
    """The evaluation exceeded its cost budget. CEL's `&&` and `||` can ignore an operand's error, but never
    this one.
    """


class CompileIssue(NamedTuple):
    """One compile error. `position` is a character offset in the source, or -1 if the error applies to the
    whole expression.
    """

    position: int
    message: str


def build_compile_error(source: str, issues: list[CompileIssue]) -> CompileError:
    """Builds a CompileError that lists the issues in source order, each with its line and a caret."""
    lines = source.split("\n")
    starts = [0]
    for line in lines:
        starts.append(starts[-1] + len(line) + 1)
    shown = sorted(issues[:_MAX_REPORTED_ISSUES], key=lambda issue: issue.position)
    text = [_format_issue(lines, starts, issue) for issue in shown]
    if len(issues) > _MAX_REPORTED_ISSUES:
        text.append(f"{len(issues) - _MAX_REPORTED_ISSUES} more errors were truncated")
    return CompileError("\n".join(text))


def _format_issue(lines: list[str], starts: list[int], issue: CompileIssue) -> str:
    if issue.position < 0 or lines == [""]:
        return f"ERROR: <input>:{min(issue.position, 0) or 1}:0: {issue.message}"
    row = next(row for row, start in enumerate(starts[1:], 1) if issue.position < start or row == len(lines))
    column = issue.position - starts[row - 1]
    message = f"ERROR: <input>:{row}:{column + 1}: {issue.message}"
    line = lines[row - 1].replace("\t", " ")
    if len(line) > _LONGEST_SNIPPET:
        return message
    # Use full-width dots for wide characters, so that the caret stays aligned.
    dots = "".join("." if character.isascii() else "\uff0e" for character in line[:column])
    caret = "^" if line[column : column + 1].isascii() else "\uff3e"
    return f"{message}\n | {line}\n | {dots}{caret}"
