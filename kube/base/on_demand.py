"""Helpers for work that is done at its first use.

Use ``lazy import`` only for what annotations alone need, or what is in the following list. A default cluster
starts without these:

- the libraries aiohttp, gRPC, protobuf, dnspython, rich, structlog, watchfiles and PyYAML, and ``kube.cel``
- the scheduler and NumPy, for a cluster that has no scheduler
- opt-in features: data directory, configuration files, audit, tracing, programs, feature gates, test bench
- real nodes and their network
- custom resources, extension servers, OpenAPI
- logs, commands, ports and statistics of pods
- the users' client, kubeconfig files, ``kube why``

The pytest plugin and the commands ``up``, ``simulate``, ``shake`` and ``envtest`` import the cluster's
modules only when they start a cluster. This keeps ``--help``, ``kube up --detach`` and unrelated pytest runs
fast. Likewise, ``kube --help`` imports no command, and the resource table imports no API type.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import cache, cached_property
from importlib import import_module
from typing import Any
lazy from pkgutil import iter_modules


@cache
def import_packages(names: tuple[str, ...]) -> None:
    """Imports modules before another thread needs them. A package of ours includes all of its modules.

    An import in a thread can make the host's own import of the same package fail, and a child that the host forks
    meanwhile inherits a lock that is never released.
    """
    for name in names:
        # If an extra is not installed, or a module is for another platform, the feature that needs it says so.
        # Such a module fails at its assertion, or under -O at the first name that this platform lacks.
        with suppress(ImportError, AssertionError, AttributeError):
            module = import_module(name)
            if name.startswith("kube.") and hasattr(module, "__path__"):
                import_packages(tuple(each.name for each in iter_modules(module.__path__, f"{name}.")))


class LazyObject:
    """A proxy for the object that ``make`` returns, which is created on first use."""

    def __init__(self, make: Callable[[], object]) -> None:
        self._make = make

    @cached_property
    def _loaded_instance(self) -> object:
        return self._make()

    def __getattr__(self, attribute: str) -> Any:
        return getattr(self._loaded_instance, attribute)
