"""Points the Kubernetes clients of this process at a test's cluster."""

import inspect
import json
import os
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any, Final, cast

import pytest

from kube.base.private_files import private_temporary_directory
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.environment import select_cluster_variables
lazy from kube.testing.workers import pass_on_cluster_variables

_DEFAULT_PATH: Final = "~/.kube/config"
_OFFICIAL_VARIABLE: Final = "KUBE_CONFIG_DEFAULT_LOCATION"
"""The official client and its forks copy $KUBECONFIG here when they are imported, even during an earlier test."""
_BLOCKING_FILE: Final = "no-cluster"
_NO_ADDRESS: Final = (
    "the test's cluster has no address; use the fixture kube_server, or the marker "
    'kube_cluster(listen=("127.0.0.1", 0))'
)


@contextmanager
def redirecting_clients(kubeconfig: str) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        _patch_multiprocessing()
        _redirect_clients(patch, kubeconfig, is_usable=True)
        yield


@contextmanager
def blocking_clients() -> Iterator[Path]:
    """Makes new clients fail, so that they can't reach the developer's own cluster. Yields a private directory.

    The remedy is the name of a missing context, which every client shows in its error.
    """
    if (outer := Path(os.environ.get("KUBECONFIG", ""))).name == _BLOCKING_FILE:
        yield outer.parent  # searching all modules again would slow down each test
        return
    with private_temporary_directory() as folder, pytest.MonkeyPatch.context() as patch:
        config = {"apiVersion": "v1", "kind": "Config", "current-context": _NO_ADDRESS}
        (path := folder / _BLOCKING_FILE).write_text(
            json.dumps(config | {"clusters": [], "contexts": [], "users": []})
        )
        _patch_multiprocessing()
        _redirect_clients(patch, str(path), is_usable=False)
        yield folder


@cache
def _patch_multiprocessing() -> None:
    pass_on_cluster_variables(_redirect_worker)


def _redirect_worker(variables: dict[str, str]) -> None:
    path = variables.get("KUBECONFIG") or _DEFAULT_PATH
    is_usable = Path(path).name != _BLOCKING_FILE and Path(path).is_file()
    _redirect_clients(pytest.MonkeyPatch(), path, is_usable=is_usable)
    del os.environ["KUBECONFIG"]
    os.environ.update(variables)


def _redirect_clients(patch: pytest.MonkeyPatch, kubeconfig: str, *, is_usable: bool) -> None:
    """Replaces $KUBECONFIG, and each module's variables that are named after it and hold the outer path."""
    default = os.path.expanduser(_DEFAULT_PATH)  # noqa: PTH111  # Path raises if there is no home directory
    outer = {os.environ.get("KUBECONFIG") or default, default, str(Path(default)), _DEFAULT_PATH}
    for name in select_cluster_variables(os.environ):
        patch.delenv(name)
    patch.setenv("KUBECONFIG", kubeconfig)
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
            _reload_default_configuration(patch, variables, kubeconfig if is_usable else None)


def _reload_default_configuration(
    patch: pytest.MonkeyPatch, variables: dict[str, Any], kubeconfig: str | None
) -> None:
    """The code under test may have called ``load_kube_config()`` when it was imported."""
    configuration = variables.get("Configuration")
    if getattr(configuration, "_default", None) is None or "load_kube_config" not in variables:
        return
    if kubeconfig is None:
        unreachable = cast("Any", configuration)()
        unreachable.host = (
            "https://the-cluster-of-this-test-has-no-address.use-the-fixture-kube-server.invalid"
        )
        patch.setattr(configuration, "_default", unreachable)
        return
    patch.setattr(configuration, "_default", None)
    loading = variables["load_kube_config"](kubeconfig)
    if inspect.iscoroutine(loading):
        with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the test
            thread.submit(asyncio.run, loading).result()
