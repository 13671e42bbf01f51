"""Points the Kubernetes clients of this process at a test's cluster."""

import asyncio
import inspect
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import pytest

_DEFAULT_PATH: Final = "~/.kube/config"
_OFFICIAL_VARIABLE: Final = "KUBE_CONFIG_DEFAULT_LOCATION"
"""The official client and its forks copy $KUBECONFIG here when they are imported, even during an earlier test."""


def redirect_clients(patch: pytest.MonkeyPatch, kubeconfig: str) -> None:
    """Replaces $KUBECONFIG, and each module's variables that are named after it and hold the outer path."""
    default = os.path.expanduser(_DEFAULT_PATH)  # noqa: PTH111  # Path raises if there is no home directory
    outer = {os.environ.get("KUBECONFIG") or default, default, str(Path(default)), _DEFAULT_PATH}
    patch.setenv("KUBECONFIG", kubeconfig)
    patch.delenv("KUBERNETES_SERVICE_HOST", raising=False)  # many programs try their pod's cluster first
    # kr8s returns the first client that a thread has created, whichever kubeconfig is current.
    if hasattr(kr8s_api := getattr(sys.modules.get("kr8s._api"), "Api", None), "_instances"):
        patch.setattr(kr8s_api, "_instances", {})
    for module_name, module in sys.modules.copy().items():
        if not issubclass(type(module), ModuleType) or module_name.startswith("kube."):
            continue
        variables = object.__getattribute__(module, "__dict__")  # vars() would load a lazy module
        for name, value in variables.copy().items():
            if type(value) is str and value in outer and "kubeconfig" in name.lower().replace("_", ""):
                patch.setitem(variables, name, kubeconfig)
        if _OFFICIAL_VARIABLE in variables:
            patch.setitem(variables, _OFFICIAL_VARIABLE, kubeconfig)
            _reload_default_configuration(patch, variables, kubeconfig)


def _reload_default_configuration(
    patch: pytest.MonkeyPatch, variables: dict[str, Any], kubeconfig: str
) -> None:
    """The code under test may have called ``load_kube_config()`` when it was imported."""
    configuration = variables.get("Configuration")
    if getattr(configuration, "_default", None) is None or "load_kube_config" not in variables:
        return
    patch.setattr(configuration, "_default", None)
    loading = variables["load_kube_config"](kubeconfig)
    if inspect.iscoroutine(loading):
        with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the test
            thread.submit(asyncio.run, loading).result()
