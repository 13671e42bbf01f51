"""Modules that are imported, and objects that are made, when they are first used.

An import is lazy, here or inside a function, only if it needs an extra or one platform, or belongs to a row of this table.
The figures are what the import would add to the processor time of ``from kube import Cluster`` with a first cluster.

    aiohttp 24 %, gRPC and protobuf 12 %, dnspython 10 %, CEL 6 %, rich 6 %, structlog 4 %, YAML 3 %
    the scheduler and NumPy, for a cluster that has no scheduler                                          29 %
    what a setting turns on: data directory, configuration files, audit, tracing, programs, test bench     8 %
    real nodes and their network                                                                           8 %
    custom resources, extension servers, OpenAPI                                                           3 %
    logs, commands, ports and statistics of pods                                                           3 %
    the users' client, kubeconfig files, ``kube why``                                                      3 %

The pytest plugin, and the commands ``up``, ``simulate``, ``shake`` and ``envtest`` with their flags, import the cluster
only when they run one. Otherwise their help, the waiting process of ``kube up --detach`` and every run of pytest would each
cost 80 % of a start more. ``kube --help`` imports no command, and the table of resources no API type.
"""

from collections.abc import Callable
from functools import cached_property
from importlib import import_module
from typing import Any


class OnDemand:
    """Stands for the module with this name. Type checkers get the real import beside it::

    if TYPE_CHECKING:
        from kube.api import protobuf
    else:
        protobuf = OnDemand("kube.api.protobuf")
    """

    def __init__(self, name: str) -> None:
        self._name = name

    @cached_property
    def _module(self) -> Any:
        return import_module(self._name)

    def __getattr__(self, attribute: str) -> Any:
        return getattr(self._module, attribute)


class Deferred:
    """Stands for the object that ``make`` returns."""

    def __init__(self, make: Callable[[], object]) -> None:
        self._make = make

    @cached_property
    def _made(self) -> object:
        return self._make()

    def __getattr__(self, attribute: str) -> Any:
        return getattr(self._made, attribute)
