"""Lazy exports for the public modules, so that ``import kube`` stays fast."""

from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any, Final

_PUBLIC_MODULES: Final = (
    "kube",
    "kube.testing",
    "kube.simulation",
    "kube.actors",
    "kube.scheduler",
    "kube.store",
    "kube.types",
)
_COMMON_TYPE_MODULES: Final = (
    "kube.apimachinery.meta.v1",
    "kube.api.types.core_v1",
    "kube.api.types.apps_v1",
)
"""The modules that define the most common types that are nested in API objects, such as ObjectMeta and Container."""
_ATTRIBUTE_HINTS: Final = {
    "kube.on": "to call a function for each object, use kube.Controller(kind, function)"
}
_TYPE_MODULE_GUESSES: Final = ("kube.models", "kube.objects", "kube.resources")
"""Where other clients have their API types."""


def lazy_exports(
    package: str, origins: Mapping[str, str]
) -> tuple[Callable[[str], Any], Callable[[], list[str]]]:
    """Return the ``__getattr__`` and ``__dir__`` of a package.

    ``origins`` maps each public name to the module that defines it. Use ``module:name`` if it has a different
    name there.
    """

    def get_attribute(name: str) -> Any:
        if name not in origins:
            hint = _ATTRIBUTE_HINTS.get(f"{package}.{name}")
            raise AttributeError(f"module {package!r} has no attribute {name!r}{f': {hint}' if hint else ''}")
        module, _, original = origins[name].partition(":")
        return getattr(import_module(module), original or name)

    def list_attributes() -> list[str]:
        return [*origins, *(name for name in vars(import_module(package)) if name.startswith("__"))]

    return get_attribute, list_attributes


class ImportSuggestionFinder:
    """A ``sys.meta_path`` finder that suggests the correct module for a wrong import such as ``from kube
    import Pod``.

    A module-level ``__getattr__`` cannot give this hint, because ``from ... import`` replaces its
    AttributeError with a generic ImportError.
    """

    @staticmethod
    def find_spec(full_name: str, _path: object, _target: object = None, /) -> None:
        package, _, name = full_name.rpartition(".")
        if full_name in _TYPE_MODULE_GUESSES:
            raise ModuleNotFoundError(
                f"No module named {full_name!r}: use from kube.api.types.core_v1 import Pod, and likewise for each API group",
                name="kube.api.types",  # ``from kube import models`` would swallow an error with the name that it tried
            )
        if package in _PUBLIC_MODULES and name[:1].isupper():
            for meant in (name, f"{name}Error"):
                if home := _find_exporting_module(meant):
                    raise ImportError(
                        f"cannot import name {name!r} from {package!r}: use from {home} import {meant}"
                    )


def _find_exporting_module(name: str) -> str:
    """Returns the public module that exports ``name``, or "" if there is no such module."""
    for package in _PUBLIC_MODULES:
        if name in import_module(package).__all__:
            return package
    types = [
        row.type_reference.rpartition(":")
        for row in import_module("kube.api.resources").build_builtin_resource_table()
    ]
    if found := [module for module, _, kind in types if kind == name]:
        return str(found[0])
    return next((each for each in _COMMON_TYPE_MODULES if hasattr(import_module(each), name)), "")
