"""Gives each coroutine's container its own default configuration of the official Python clients.

Their ``load_kube_config`` sets one default for the whole process. So a pod's call would redirect the host's later
clients, and a pod's bare ``CoreV1Api()`` would have the host's credentials.
"""

import sys
from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from typing import Any, Final

from kube.client.kubeconfig.environment import CURRENT_POD

_MODULES: Final = ("kubernetes.client.configuration", "kubernetes_asyncio.client.configuration")
_METHODS: Final = ("set_default", "get_default", "get_default_copy")
_UNCONFIGURED: Final = "https://load-the-kubeconfig-of-the-pod-first.invalid"
"""The libraries also read the default for each model that they build, so only a connection may fail."""
_SUBCLASSES: Final[ContextVar[dict[type, Any]]] = ContextVar("kube_pod_configurations")
"""For each library's ``Configuration``, the subclass that holds the default of the current container."""
_SEPARATED: Final[set[type]] = set()


def begin_container() -> None:
    _SUBCLASSES.set({})
    separate_defaults()


def separate_defaults() -> None:
    """Covers the libraries that have been imported so far. A library opens a kubeconfig before it sets its default."""
    for name in _MODULES:
        cls = getattr(sys.modules.get(name), "Configuration", None)
        if cls is not None and cls not in _SEPARATED:
            _SEPARATED.add(cls)
            for method in vars(cls).keys() & _METHODS:
                setattr(cls, method, classmethod(_redirect(cls, getattr(cls, method).__func__)))


def _redirect(base: Any, function: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(function)
    def call(cls: type, *arguments: Any, **keywords: Any) -> Any:
        pod, subclasses = CURRENT_POD.get(), _SUBCLASSES.get(None)
        if pod is None or subclasses is None:
            return function(cls, *arguments, **keywords)
        if base not in subclasses:
            of_host = base._default  # noqa: SLF001  # reading it through the methods would create one
            is_read = function.__name__ != "set_default"
            if is_read and (of_host is None or of_host.host == pod.server):
                return function(cls, *arguments, **keywords)
            subclasses[base] = type(base.__name__, (base,), {"_default": base(host=_UNCONFIGURED)})
        return function(subclasses[base], *arguments, **keywords)

    return call
