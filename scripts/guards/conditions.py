"""Finds the guards in the source, and wraps each in a call that can remove it."""

import ast
import hashlib
import re
import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple


class Guard(NamedTuple):
    path: Path
    node: ast.expr
    replacement: bool
    """The constant that has the effect of removing the condition."""
    key: str
    """It stays the same when other functions of the file change."""

    def __str__(self) -> str:
        return f"{self.path}:{self.node.lineno}: {ast.unparse(self.node)} -> {self.replacement}"


def find_guards(path: Path, source: bytes) -> Iterator[Guard]:
    function_names = {
        inner: each.name
        for each in ast.walk(ast.parse(source))
        if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)
        for inner in ast.walk(each)
    }
    seen: Counter[str] = Counter()
    for node, function in function_names.items():
        for test, replacement in _find_conditions(node):
            name = f"{path} {function} {ast.unparse(test)}"
            seen[name] += 1
            key = hashlib.sha256(f"{name} {seen[name]}".encode()).hexdigest()[:12]
            yield Guard(path, test, replacement, key)


def _find_conditions(node: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    """Yields the conditions that prevent something. One that chooses between two branches is no guard."""
    if isinstance(node, ast.If) and not node.orelse:
        leaves = isinstance(node.body[-1], ast.Return | ast.Raise | ast.Continue | ast.Break)
        yield from _split_condition(node.test, not leaves)
    elif isinstance(node, ast.comprehension):
        for test in node.ifs:
            yield from _split_condition(test, True)


def _split_condition(test: ast.expr, replacement: bool) -> Iterator[tuple[ast.expr, bool]]:
    if isinstance(test, ast.BoolOp):
        for operand in test.values:
            yield from _split_condition(operand, isinstance(test.op, ast.And))
    else:
        yield test, replacement


def instrument(source: bytes, guards: Iterable[Guard], copy: Path) -> bytes:
    """A removed condition is still evaluated, because it may assign a name."""
    lines = source.splitlines(keepends=True)
    # A script that runs with `python -I` does not have the copy on its path.
    load = f"__import__('sys').path.append({str(copy)!r}) or __import__('guard_switch')"
    switch = f"(__import__('sys').modules.get('guard_switch') or {load})"
    insertions = []
    for _, node, replacement, key in guards:
        insertions.append((node.lineno, node.col_offset, f"{switch}.check({key!r}, ("))
        insertions.append((node.end_lineno or 0, node.end_col_offset or 0, f"), {replacement})"))
    for number, column, text in sorted(insertions, reverse=True):
        line = lines[number - 1]
        lines[number - 1] = line[:column] + text.encode() + line[column:]
    return b"".join(lines)


def run_git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, text=True, check=True).stdout  # noqa: S603, S607  # a developer's tool


def list_lines(paths: Sequence[str], since: str | None) -> dict[str, Container[int]]:
    if since is None:
        return dict.fromkeys(run_git("ls-files", *paths).splitlines(), range(sys.maxsize))
    changed: dict[str, set[int]] = defaultdict(set)
    name = ""
    for line in run_git("diff", "--unified=0", "--find-renames", since, "--", *paths).splitlines():
        if line.startswith("+++ "):
            name = line.removeprefix("+++ b/")
        elif hunk := re.match(r"@@ \S+ \+(\d+)(?:,(\d+))?", line):
            changed[name].update(range(int(hunk[1]), int(hunk[1]) + int(hunk[2] or 1)))
    return dict(changed)
