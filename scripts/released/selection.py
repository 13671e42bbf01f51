"""Finds the tests of a checkout that use only its public names. It reads the source, and imports nothing."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from scripts.public_api import API_TYPES, PUBLIC

Symbol = tuple[str, str]
"""A module, and a name in it."""

_OWN = ("kube", "tests", "scripts", "benchmarks", "examples")
SCAFFOLDING = (
    "tests.conftest",
    "tests.counts",
    "tests.leftovers",
    "tests.logs",
    "tests.loops",
    "tests.platforms",
    "tests.store.waiting",
    "kube.simulation.loop",
)
"""These modules only wait, check for leaks and choose event loops. Their use of internals disqualifies no test."""


class Checkout:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._parse = cache(self._parse_module)
        self._uses = cache(self._find_uses)
        self._public = {
            self._resolve((package, name)): (package, name)
            for package in PUBLIC
            for name, statements in self._parse(package).items()
            if isinstance(statements[0], ast.ImportFrom) and name not in ("TYPE_CHECKING", "lazy_exports")
        }

    def find_public_symbol(self, symbol: Symbol) -> Symbol | None:
        """Returns the module and the name under which users import something, or None if it is private."""
        return symbol if API_TYPES.fullmatch(symbol[0]) else self._public.get(self._resolve(symbol))

    def select_tests(self, file: Path) -> list[str]:
        """Returns the test functions and classes in a file that run the product, and only through public names.

        That includes all helpers and fixtures that a test reaches.
        """
        module = ".".join(file.relative_to(self._root).with_suffix("").parts)
        tests = [name for name in self._parse(module) if name.startswith(("test_", "Test"))]
        return [name for name in tests if self._is_selected((module, name))]

    def _is_selected(self, test: Symbol) -> bool:
        seen, pending, runs_product = {test}, [test], False
        while pending:
            module, name = symbol = pending.pop()
            if module.startswith(SCAFFOLDING) or API_TYPES.fullmatch(module):
                continue
            if symbol in self._public or symbol == ("kube", ""):
                runs_product = True
            elif module.startswith(("kube.", "scripts", "benchmarks")) or not name:
                return False
            else:
                found = self._uses(symbol, test[0]) - seen
                seen |= found
                pending += found
        return runs_product

    def _find_uses(self, symbol: Symbol, test_module: str) -> set[Symbol]:
        module, name = symbol
        uses: set[Symbol] = set()
        for statement in self._parse(module).get(name, ()):
            for node in ast.walk(statement):
                uses.update(self._read_node(node, module, test_module))
        return {self._resolve(each) for each in uses if each[0].startswith(_OWN)}

    def _read_node(self, node: ast.AST, module: str, test_module: str) -> Iterator[Symbol]:
        match node:
            case ast.Attribute(value=ast.Name(id="self")):
                pass
            case ast.Attribute(attr=attribute) if attribute.startswith("_") and not attribute.endswith("__"):
                yield "kube.private", attribute
            case ast.Attribute(value=ast.Name(id=owner), attr=attribute):
                if imported := self._find_imported_module(module, owner):
                    yield imported, attribute
            case ast.Name(id=name) if name in self._parse(module):
                if not self._find_imported_module(module, name):
                    yield module, name
            case ast.ImportFrom(module=str(source), names=names):
                yield from ((source, each.name) for each in names)
            case ast.Constant(value="kube" | "kube.cli.main"):  # a command line
                yield "kube", ""
            case ast.Call(func=ast.Attribute(attr="setattr"), args=[ast.Constant(value=str(target)), *_]):
                yield target, "patched"
            case ast.Call(func=ast.Attribute(attr="setattr"), args=[ast.Name(id=name), *_]):
                yield self._find_imported_module(module, name), "patched"
            case ast.arg(arg=name):
                folders = test_module.split(".")
                conftests = [".".join([*folders[:end], "conftest"]) for end in range(len(folders) - 1, 0, -1)]
                places = (each for each in (test_module, module, *conftests) if name in self._parse(each))
                if place := next(places, None):
                    yield place, name

    def _find_imported_module(self, module: str, name: str) -> str:
        """Returns the module of this checkout that a name stands for, or an empty string."""
        for statement in self._parse(module).get(name, ()):
            match statement:
                case ast.Import(names=[alias]) if self._find_file(alias.name):
                    return alias.name if alias.asname else name
                case ast.ImportFrom(module=str(package), names=[alias]):
                    if alias.name not in self._parse(package) and self._find_file(f"{package}.{alias.name}"):
                        return f"{package}.{alias.name}"
        return ""

    def _resolve(self, symbol: Symbol) -> Symbol:
        """Follows imports to the definition."""
        match self._parse(symbol[0]).get(symbol[1]):
            case [ast.ImportFrom(module=str(source), names=[alias]), *_] if source != symbol[0]:
                return self._resolve((source, alias.name)) if source.startswith(_OWN) else ("tests", "other")
        return symbol

    def _find_file(self, module: str) -> Path | None:
        path = self._root.joinpath(*module.split("."))
        files = (path / "__init__.py", path.parent / f"{path.name}.py")
        return next((each for each in files if module.startswith(_OWN) and each.is_file()), None)

    def _parse_module(self, module: str) -> dict[str, list[ast.stmt]]:
        """Maps each global name to the statements that bind it."""
        names: dict[str, list[ast.stmt]] = {}
        if file := self._find_file(module):
            for name, statement in _list_bindings(ast.parse(file.read_bytes()).body):
                names.setdefault(name, []).append(statement)
        return names


def _list_bindings(body: list[ast.stmt]) -> Iterator[tuple[str, ast.stmt]]:
    for statement in body:
        match statement:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                yield statement.name, statement
            case ast.Import():
                yield from (
                    (each.asname or each.name.split(".")[0], ast.Import([each])) for each in statement.names
                )
            case ast.ImportFrom():
                for each in statement.names:
                    yield each.asname or each.name, ast.ImportFrom(statement.module, [each], 0)
            case ast.If() | ast.Try():
                yield from _list_bindings(statement.body + statement.orelse)
            case _:
                for node in ast.walk(statement):
                    if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                        yield node.id, statement
