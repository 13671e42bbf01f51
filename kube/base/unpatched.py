"""The modules asyncio and time as the standard library defines them, whatever a test has patched.

``mock.patch("shop.asyncio.sleep")`` replaces an attribute of a module that the whole process shares. A cluster that
called the mock would spin or hang, so our modules take these names from here. A patch does not reach the copies, even
if it is active during this import.
"""

import asyncio as _shared
from importlib.machinery import BuiltinImporter
from importlib.util import module_from_spec
from types import ModuleType
from typing import TYPE_CHECKING, Any, cast


def _copy_asyncio() -> ModuleType:
    """The package only repeats the members of its submodules."""
    copy = ModuleType(_shared.__name__)
    vars(copy).update(vars(_shared))
    for module in vars(_shared).values():
        if isinstance(module, ModuleType) and module.__name__.startswith("asyncio."):
            names = set(getattr(module, "__all__", ())).intersection(vars(_shared))
            vars(copy).update({name: getattr(module, name) for name in names})
    return copy


def _load_time() -> ModuleType:
    module = module_from_spec(cast("Any", BuiltinImporter.find_spec("time")))
    BuiltinImporter.exec_module(module)
    return module


if TYPE_CHECKING:
    import asyncio as asyncio  # noqa: PLC0414  # re-export
    import time as time  # noqa: PLC0414  # likewise
else:
    asyncio = _copy_asyncio()
    time = _load_time()
