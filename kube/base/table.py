"""Formats tables in kubectl's style."""

from collections.abc import Iterable, Sequence

from kube.base.text import escape_for_terminal


def format_table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [[name.upper() for name in headings], *rows]
    lines = [[escape_for_terminal(cell) for cell in line] for line in lines]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return "\n".join("   ".join(map(str.ljust, line, widths)).rstrip() for line in lines)
