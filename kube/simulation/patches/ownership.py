"""Tells the code that each container imports afresh from the code that outlasts a run.

What fresh code has registered can be removed, because the next run registers it again. Shared code may initialize
itself only once.
"""

import linecache
import re
import sys
import traceback
from collections.abc import Collection
from contextlib import suppress
from functools import partial
from typing import Any

from kube.simulation.patches.private_modules import PrivateModules


class FreshCode:
    def __init__(self, libraries: Collection[str]) -> None:
        self.containers: dict[object, PrivateModules] = {}
        self._libraries = libraries

    def is_calling(self, process: object) -> bool:
        """A framework may call the application. But if the application calls a library that calls back, as
        ``django.setup`` does, that may happen only once.
        """
        if process not in self.containers:
            return False
        packages = self.containers[process].packages
        are_fresh = [each in packages for each in _list_calling_packages()]
        return any(are_fresh) and are_fresh == sorted(are_fresh, reverse=True)

    def defines(self, value: object) -> bool:
        """Call it after the run. A module whose import has failed is neither a container's nor the host's."""
        name = get_module_name(value)
        return any(
            name in each.modules or (name in each.names and name not in sys.modules)
            for each in self.containers.values()
        )

    def assigns(self, owner: str, name: str) -> bool:
        """Returns whether the source of a fresh module assigns to ``owner.name``.

        ``defines`` misses a patch such as ``json.loads = orjson.loads``, whose new value comes from a library.
        """
        pattern = re.compile(rf"\s*(\w+\.)*{re.escape(f'{owner}.{name}')}\s*=(?!=)")
        files = {
            getattr(module, "__dict__", {}).get("__file__") or ""
            for each in self.containers.values()
            for module in each.modules.values()
        }
        return any(any(map(pattern.match, linecache.getlines(file))) for file in files)

    def is_of_library(self, value: object) -> bool:
        package = get_module_name(value).partition(".")[0]
        return package in self._libraries or any(
            package in each.libraries for each in self.containers.values()
        )


def _list_calling_packages() -> list[str]:
    """The innermost call comes first."""
    frames = traceback.walk_stack(sys._getframe())  # noqa: SLF001  # None would skip several frames
    names = [frame.f_globals.get("__name__", "") for frame, _ in frames]
    return [name.partition(".")[0] for name in names if not is_infrastructure(name)]


def is_infrastructure(module: str) -> bool:
    package = module.partition(".")[0]
    return package == "kube" or package in sys.stdlib_module_names


def get_module_name(value: Any) -> str:
    """Prefers a function's globals, because ``functools.wraps`` overwrites ``__module__``."""
    with suppress(Exception):  # a proxy may raise anything
        if isinstance(value, partial):
            return get_module_name(value.func)
        if isinstance(value, classmethod | staticmethod):
            return get_module_name(value.__func__)
        if isinstance(variables := getattr(value, "__globals__", None), dict):
            return str(variables.get("__name__"))
        return str(value.__module__)
    return str(type(value).__module__)
