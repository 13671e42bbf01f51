"""Defaults: the values that the API server stores for absent fields, kind by kind.

There is one module for each group version, with the name of its types' module and a table ``DEFAULTS`` of
type to function. ``fields`` makes these functions from tables of field and value.

The functions are pure and return the very object that they were given when nothing is missing. The registry
sets what depends on the state of the cluster, such as a service's cluster IP.
"""

from collections.abc import Callable
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any, TypeVar

T = TypeVar("T")


@cache
def defaulter(cls: type) -> Callable[[Any], Any] | None:
    """The function that defaults objects of ``cls``, or None if they have no defaults."""
    module = f"{__name__}.{cls.__module__.rpartition('.')[2]}"
    if find_spec(module) is None:
        return None
    function: Callable[[Any], Any] | None = import_module(module).DEFAULTS.get(cls)
    return function


def default(obj: T) -> T:
    """``obj`` with its defaults, or ``obj`` itself if nothing was missing. Idempotent."""
    cls: type = type(obj)
    function = defaulter(cls)
    made: T = obj if function is None else function(obj)
    return made
