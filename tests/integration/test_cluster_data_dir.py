"""A cluster with a data directory: the data that it keeps, and the directories that it refuses."""

import asyncio
import threading
from pathlib import Path

import pytest

from kube import open_store
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cluster.cluster import Cluster
from kube.store.wal.disk import DataDirectoryError


async def test_objects_and_the_certificate_authority_outlive_the_cluster(tmp_path: Path) -> None:
    threads = threading.active_count()
    made = ConfigMap(metadata=ObjectMeta(namespace="default", name="kept"), data={"k": "v"})
    async with Cluster(nodes=1, data_dir=tmp_path) as cluster:
        before = await cluster.client.create(made)
        authority = cluster._api.authority.certificate
    assert threading.active_count() == threads
    async with Cluster(nodes=1, data_dir=tmp_path) as cluster:
        assert await cluster.client.get(ConfigMap, "kept", namespace="default") == before
        assert cluster._api.authority.certificate == authority
        with pytest.raises(DataDirectoryError, match="in use by the process"):
            await Cluster(nodes=1, data_dir=tmp_path).start()


@pytest.mark.parametrize("replicas", [3, 5])
async def test_a_data_directory_knows_its_replicas(tmp_path: Path, replicas: int) -> None:
    async with open_store(tmp_path, replicas=replicas):
        pass
    async with open_store(tmp_path) as store:
        assert len(store.front.voters) == replicas
    async with Cluster(nodes=0, data_dir=tmp_path, controllers=(), scheduler=False) as cluster:
        assert cluster.config.replicas == replicas


async def test_another_number_of_replicas_is_refused_and_leaves_nothing(tmp_path: Path) -> None:
    async with Cluster(nodes=0, replicas=3, data_dir=tmp_path, controllers=(), scheduler=False):
        pass
    threads = threading.active_count()
    with pytest.raises(DataDirectoryError, match="start it with --replicas 3"):
        await Cluster(nodes=0, replicas=1, data_dir=tmp_path).start()
    assert threading.active_count() == threads


@pytest.mark.long
async def test_a_start_that_is_cancelled_at_any_moment_leaves_the_directory_free(tmp_path: Path) -> None:
    """This includes moments when a thread reads the directory."""
    threads = threading.active_count()
    for moment in range(25):
        cluster = Cluster(nodes=0, replicas=3, data_dir=tmp_path, controllers=(), scheduler=False)
        starting = asyncio.create_task(cluster.start())
        await asyncio.wait({starting}, timeout=0.001 * moment)
        starting.cancel()
        [outcome] = await asyncio.gather(starting, return_exceptions=True)
        assert outcome is None or isinstance(outcome, asyncio.CancelledError)
        await cluster.stop()
        assert threading.active_count() == threads
