"""Prepares a snapshot once per test run, even across pytest-xdist workers."""

import sqlite3
from collections.abc import Callable
from contextlib import closing
from inspect import iscoroutinefunction
from pathlib import Path
from typing import Any, Final, cast
from urllib.parse import quote

from kube.snapshots.snapshot import Snapshot
from kube.testing.redirect import blocking_clients, redirecting_clients
from kube.testing.thread import KubeServer

_LOCK_TIMEOUT_SECONDS: Final = 3600
_QUIET_SECONDS: Final = 0.2
_NON_INHERITED_SETTINGS: Final = ("data_dir", "manifests", "nodes", "snapshot", "store")


class Prepare:
    """The callable that the ``kube_prepare`` fixture returns. It caches snapshots of prepared clusters in
    ``folder``, which all processes of a test run share.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __call__(
        self, name: str, steps: Callable[[KubeServer], object] | None = None, **settings: Any
    ) -> Snapshot:
        """Starts a ``KubeServer`` with these settings and calls ``steps(server)``. Returns a snapshot taken
        after the cluster has settled.

        This happens only once per ``name``. Clusters started from the snapshot inherit the settings.
        """
        if not isinstance(cast("object", name), str) or iscoroutinefunction(steps):
            raise TypeError(
                'pass a name, and a function without async: kube_prepare("shop", install, nodes=3)'
            )
        file = self._folder / f"{quote(name, safe='')}.snapshot"
        # Use SQLite as a file lock, because it is portable and is released when the process exits.
        with closing(sqlite3.connect(file.with_suffix(".lock"), timeout=_LOCK_TIMEOUT_SECONDS)) as lock:
            lock.execute("BEGIN EXCLUSIVE")
            if not file.exists():
                with (
                    blocking_clients(),
                    KubeServer(**settings) as server,
                    redirecting_clients(server.kubeconfig),
                ):
                    if steps is not None:
                        steps(server)
                    server.settled(_QUIET_SECONDS)
                    server.snapshot().save(file)
        unsaved = {key: value for key, value in settings.items() if key not in _NON_INHERITED_SETTINGS}
        return Snapshot(Snapshot.load(file).contents, unsaved=unsaved)
