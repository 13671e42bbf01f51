"""Runs another platform's branch of a module, with stand-ins for that platform's system calls."""

import builtins
import sys
from importlib.util import find_spec, module_from_spec
from types import SimpleNamespace


def import_for_platform(name, platform, **stand_ins):
    """Returns a private copy of a module, which imports ``stand_ins`` in place of the modules with their names."""
    stand_ins["sys"] = SimpleNamespace(**vars(sys) | {"platform": platform})

    def import_module(wanted, *arguments):
        return stand_ins.get(wanted) or __import__(wanted, *arguments)

    spec = find_spec(name)
    module = module_from_spec(spec)
    module.__builtins__ = vars(builtins) | {"__import__": import_module}
    spec.loader.exec_module(module)
    return module
