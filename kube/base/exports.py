"""Lazy exports for the public modules, so that ``import kube`` stays fast."""

import dis
import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from itertools import pairwise
from typing import Any


def lazy_exports(package: str) -> tuple[Callable[[str], Any], Callable[[], list[str]]]:
    """Returns a module's ``__getattr__`` and ``__dir__``, which import each name of its ``__all__`` on first use.

    A name's origin is the import that the module shows to type checkers, so the two can't disagree. It is read
    from the module's code, because a frozen program may have no source.
    """
    module = sys.modules[package]
    code = sys._getframe(1).f_code  # noqa: SLF001  # documented, despite its name

    @cache
    def read_origins() -> dict[str, tuple[str, str]]:
        origins, origin = {}, ""
        for step, following in pairwise(
            each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"
        ):
            if step.opname == "IMPORT_NAME":
                origin = step.argval
            elif step.opname == "IMPORT_FROM":
                origins[following.argval] = (origin, step.argval)
        return origins

    def get_attribute(name: str) -> Any:
        if name not in vars(module).get("__all__", ()):
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        origin, original = read_origins()[name]
        return getattr(import_module(origin), original)

    def list_attributes() -> list[str]:
        return [*{*module.__all__, *(name for name in vars(module) if name.startswith("__"))}]

    return get_attribute, list_attributes
