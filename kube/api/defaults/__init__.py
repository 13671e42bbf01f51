"""Defaults: the values that the API server stores for absent fields, kind by kind.

Each group version has a module, named like its types module, whose ``DEFAULTS`` maps types to defaulting
functions. ``fields`` builds these functions from field names and values.

The functions are pure, and return the same object if nothing is missing. Values that depend on cluster state,
such as a Service's cluster IP, are set by the registry.
"""

from collections.abc import Callable
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any


@cache
def get_defaulter(cls: type) -> Callable[[Any], Any] | None:
    """Returns the defaulting function for ``cls``, or None if the type has no defaults."""
    module = f"{__name__}.{cls.__module__.rpartition('.')[2]}"
    if find_spec(module) is None:
        return None
    function: Callable[[Any], Any] | None = import_module(module).DEFAULTS.get(cls)
    return function


def apply_defaults[T](obj: T) -> T:
    """Returns ``obj`` with defaults applied, or the same object if nothing was missing. Idempotent."""
    cls: type = type(obj)
    function = get_defaulter(cls)
    made: T = obj if function is None else function(obj)
    return made
