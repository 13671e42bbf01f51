"""Finds the guards in the source, and wraps each in a call that can remove it.

A guard is whatever narrows an action: a condition, a keyword argument, an element of a key, or a namespace.
"""

import ast
import hashlib
import re
import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

_KEY_METHODS: Final = ("add", "discard", "get", "pop", "setdefault")
_LOG_METHODS: Final = ("debug", "info", "warning", "error", "exception", "bind")

type Found = Iterator[tuple[ast.expr | ast.keyword, bool | str | None]]
"""Yields nodes, each with the constant that has the effect of removing it. A keyword argument has None."""


class Guard(NamedTuple):
    path: Path
    node: ast.expr | ast.keyword
    kind: str
    replacement: bool | str | None
    name: str
    """It stays the same when other functions of the file change."""

    @property
    def key(self) -> str:
        return hashlib.sha256(self.name.encode()).hexdigest()[:12]

    def __str__(self) -> str:
        return self.name.replace(" ", f":{self.node.lineno} ", 1)


def find_guards(path: Path, source: bytes, kinds: Iterable[str]) -> Iterator[Guard]:
    function_names = {
        inner: each.name
        for each in ast.walk(ast.parse(source))
        if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)
        for statement in each.body
        for inner in ast.walk(statement)
    }
    seen: Counter[str] = Counter()
    for node, function in function_names.items():
        for kind in kinds:
            for found, replacement in KINDS[kind](node):
                change = "dropped" if replacement is None else repr(replacement)
                name = f"{path.as_posix()} {function}: {kind} {ast.unparse(found)} -> {change}"
                seen[name] += 1
                if seen[name] > 1:
                    name += f" ({seen[name]})"
                yield Guard(path, found, kind, replacement, name)


def _find_conditions(node: ast.AST) -> Found:
    """Yields the conditions that prevent something. One that chooses between two branches is no guard."""
    if isinstance(node, ast.If) and not node.orelse:
        leaves = isinstance(node.body[-1], ast.Return | ast.Raise | ast.Continue | ast.Break)
        yield from _split_condition(node.test, not leaves)
    elif isinstance(node, ast.comprehension):
        for test in node.ifs:
            yield from _split_condition(test, True)


def _split_condition(test: ast.expr, replacement: bool) -> Found:
    if isinstance(test, ast.BoolOp):
        for operand in test.values:
            yield from _split_condition(operand, isinstance(test.op, ast.And))
    else:
        yield test, replacement


def _find_keywords(node: ast.AST) -> Found:
    """Leaves out the fields of log entries, ``strict`` of ``zip``, and namespaces, which have their own mutations."""
    if isinstance(node, ast.Call) and _get_name(node.func) not in (*_LOG_METHODS, "zip"):
        for each in node.keywords:
            if each.arg is not None and not _is_namespace(each.value):
                yield each, None


def _find_key_elements(node: ast.AST) -> Found:
    key = _find_key(node)
    if isinstance(key, ast.Tuple) and isinstance(key.ctx, ast.Load):
        for each in key.elts:
            if not isinstance(each, ast.Constant | ast.Starred | ast.Slice) and not _is_namespace(each):
                yield each, ""


def _find_key(node: ast.AST) -> ast.expr | None:
    """Returns the expression that this node uses as the key of a dict or a set."""
    match node:
        case ast.Subscript(value=container, slice=key) if not _is_generic_type(container):
            return key
        case ast.Call(func=ast.Attribute(attr=method), args=[key, *_]) if method in _KEY_METHODS:
            return key
        case (
            ast.Compare(left=key, ops=[ast.In() | ast.NotIn()]) | ast.DictComp(key=key) | ast.SetComp(elt=key)
        ):
            return key
        case ast.Assign(targets=[target], value=key) | ast.NamedExpr(target=target, value=key):
            return key if "key" in _get_name(target) else None
    return None


def _is_generic_type(node: ast.expr) -> bool:
    name = _get_name(node)
    return name in ("dict", "tuple", "defaultdict") or name.lstrip("_")[:2].istitle()


def _find_namespaces(node: ast.AST) -> Found:
    """Yields the namespaces that are passed on. The empty string means all namespaces."""
    passed: Sequence[ast.expr] = ()
    match node:
        case ast.Call(func=function, args=arguments, keywords=keywords):
            if _get_name(function) not in _LOG_METHODS:
                passed = [*arguments, *(each.value for each in keywords)]
        case ast.Tuple(elts=elements, ctx=ast.Load()):
            passed = elements
        case ast.JoinedStr(values=parts):
            if not any(
                isinstance(each, ast.Constant) and " " in str(each.value) for each in parts
            ):  # no message
                passed = [each.value for each in parts if isinstance(each, ast.FormattedValue)]
    for each in filter(_is_namespace, passed):
        yield each, "default"
        yield each, ""


def _is_namespace(node: ast.expr) -> bool:
    return _get_name(node).endswith("namespace")


def _get_name(node: ast.expr) -> str:
    """Returns the name of a variable or an attribute, or else an empty string."""
    return getattr(node, "id", "") or getattr(node, "attr", "")


KINDS: Final[Mapping[str, Callable[[ast.AST], Found]]] = frozendict(
    condition=_find_conditions, keyword=_find_keywords, key=_find_key_elements, namespace=_find_namespaces
)


def instrument(source: bytes, guards: Iterable[Guard], copy: Path) -> bytes:
    """A removed expression is still evaluated, because it may assign a name."""
    lines = source.splitlines(keepends=True)
    # A script that runs with `python -I` does not have the copy on its path.
    load = f"__import__('sys').path.append({str(copy)!r}) or __import__('guard_switch')"
    switch = f"(__import__('sys').modules.get('guard_switch') or {load})"
    insertions = []
    # Outer nodes come first, so that the calls nest where two nodes begin or end at the same place.
    for depth, guard in enumerate(sorted(guards, key=_order_from_outside)):
        node = guard.node
        if guard.kind == "keyword":
            before, after = f"**{switch}.keep({guard.key!r}, ", ")"
        else:
            function = "check" if guard.kind == "condition" else "replace"
            before, after = f"{switch}.{function}({guard.key!r}, (", f"), {guard.replacement!r})"
        insertions.append((node.lineno, node.col_offset, depth, before))
        insertions.append((node.end_lineno or 0, node.end_col_offset or 0, -depth, after))
    for number, column, _, text in sorted(insertions, reverse=True):
        line = lines[number - 1]
        lines[number - 1] = line[:column] + text.encode() + line[column:]
    return b"".join(lines)


def _order_from_outside(guard: Guard) -> tuple[int, ...]:
    node = guard.node
    return node.lineno, node.col_offset, -(node.end_lineno or 0), -(node.end_col_offset or 0)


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
