"""Runs a cluster until SIGTERM, for the ``kube-apiserver`` and ``kind`` replacements."""

import asyncio
import gc
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from typing import Any, cast

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.server import ListenError
from kube.base.clock import Clock
from kube.cli.envtest.shared_store import JournaledEtcdStore, take_over_store
from kube.cli.errors import CommandError
from kube.cli.heap import GC_THRESHOLDS
from kube.cli.runner import install_stop_handlers, run_until_stopped
from kube.cluster.cluster import Cluster
from kube.cluster.plan import ClusterExtensions
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from kube.store.kv import Store
lazy from kube.snapshots.contents import SnapshotContents
lazy from kube.snapshots.snapshot import Snapshot
lazy from kube.store.local import LocalStore


async def serve_with_etcd(settings: dict[str, Any], servers: str, prefix: str) -> None:
    """Runs the cluster on the etcd at ``servers``, with keys under ``prefix``. Raises CommandError."""
    if (shared := take_over_store(servers, prefix)) is not None:
        settings = settings | _build_etcd_settings(shared)
    await run_cluster_until_signal(settings)


def _build_etcd_settings(shared: JournaledEtcdStore) -> dict[str, Any]:
    """The cluster starts with the data that the fake ``etcd`` binary has saved, and serves its store to etcd clients."""

    @asynccontextmanager
    async def serve(store: Store, clock: Clock) -> AsyncIterator[None]:
        try:
            await shared.start_serving(cast("LocalStore", store), clock)
            yield
        finally:
            await shared.stop_serving()

    settings: dict[str, Any] = {"extensions": ClusterExtensions(use_store=serve)}
    if (state := shared.journal.state) is not None:
        settings["snapshot"] = Snapshot(
            SnapshotContents(revision=state.revision, keys=state.keys, leases=state.leases, time=state.time)
        )
    return settings


async def run_cluster_until_signal(
    settings: dict[str, Any],
    when_ready: Callable[[Cluster], AbstractAsyncContextManager[object]] = nullcontext,
) -> None:
    """Runs ``Cluster(**settings)`` until a stop signal arrives. The context manager ``when_ready(cluster)``
    is entered once the cluster has started. Raises CommandError.
    """
    stopped = asyncio.Event()
    install_stop_handlers(stopped.set)
    try:
        cluster = Cluster(**settings)
    except (ValueError, ConfigurationError) as error:
        raise CommandError(str(error)) from None
    try:
        if await run_until_stopped(stopped, cluster.start()):
            gc.freeze()
            gc.set_threshold(*GC_THRESHOLDS)
            gc.enable()
            async with when_ready(cluster):
                await run_until_stopped(stopped, cluster.wait())
    except (
        ListenError,
        ConfigurationError,
        TimeoutError,
        RuntimeServiceError,
        RuntimeUnavailableError,
    ) as error:
        raise CommandError(str(error)) from None
    finally:
        await cluster.stop()
