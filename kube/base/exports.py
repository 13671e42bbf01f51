"""Public modules that import each of their names when it is first used, so that ``import kube`` stays cheap."""

from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any


def lazy_exports(package: str, origins: Mapping[str, str]) -> Callable[[str], Any]:
    """Return the ``__getattr__`` of a package.

    ``origins`` maps each public name to ``module``, or to ``module:name`` if it has another name there. A test
    compares it with the imports that type checkers see.
    """

    def find(name: str) -> Any:
        if name not in origins:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        module, _, original = origins[name].partition(":")
        return getattr(import_module(module), original or name)

    return find
