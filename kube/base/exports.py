"""Lazy exports for the public modules, so that ``import kube`` stays fast."""

from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any


def lazy_exports(
    package: str, origins: Mapping[str, str]
) -> tuple[Callable[[str], Any], Callable[[], list[str]]]:
    """Return the ``__getattr__`` and ``__dir__`` of a package.

    ``origins`` maps each public name to the module that defines it. Use ``module:name`` if it has a different
    name there.
    """

    def get_attribute(name: str) -> Any:
        if name not in origins:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        module, _, original = origins[name].partition(":")
        return getattr(import_module(module), original or name)

    def list_attributes() -> list[str]:
        return [*origins, *(name for name in vars(import_module(package)) if name.startswith("__"))]

    return get_attribute, list_attributes
