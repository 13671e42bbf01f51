"""Public modules that import each of their names when it is first used, so that ``import kube`` stays cheap."""

import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from typing import Any


@cache
def origins(package: str) -> dict[str, tuple[str, str]]:
    """The module and the name there of everything that ``package`` imports under ``if TYPE_CHECKING``."""
    import ast  # noqa: PLC0415  # a third of the time of `import kube`

    with open(sys.modules[package].__file__ or "", "rb") as source:  # noqa: PTH123  # pathlib takes as long
        (block,) = [node for node in ast.parse(source.read()).body if isinstance(node, ast.If)]
    return {
        alias.asname or alias.name: (node.module or "", alias.name)
        for node in block.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }


def lazy_exports(package: str) -> Callable[[str], Any]:
    """The ``__getattr__`` of a package, which imports the names in its ``__all__`` as type checkers see them."""

    def find(name: str) -> Any:
        if name not in sys.modules[package].__all__:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        module, original = origins(package)[name]
        return getattr(import_module(module), original)

    return find
