"""A cluster starts on a full disk, because only a running cluster can delete its objects."""

import asyncio
import errno
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from kube import ApiError, Client, Cluster
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.store.wal.disk import OsFile
from tests.e2e.harness import kube
from tests.store.wal.test_full_disk import tiny  # noqa: F401  # a fixture

pytestmark = pytest.mark.long


def config_map(name: str, size: int = 0) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="default"), data={"k": "x" * size})


async def fill(client: Client) -> None:
    """Uses up the space that the log has preallocated."""
    with pytest.raises(ApiError, match="is full"):  # noqa: PT012  # as many as fit
        for number in range(100):
            await client.create(config_map(f"big-{number}", 500_000))


def shrink_reserves(folder: Path) -> None:
    """Takes half of the space that the logs keep for deletions, so that no write of a start can fit."""
    for path in folder.rglob("*.wal"):
        os.truncate(path, path.stat().st_size - (1 << 20))


async def check_reads_and_deletes(client: Client, name: str) -> None:
    assert await client.get(ConfigMap, name)
    await client.delete(ConfigMap, name)
    assert await client.get(ConfigMap, name, missing_ok=True) is None
    with pytest.raises(ApiError, match="reads and deletions still work"):
        await client.create(config_map("refused"))


@pytest.mark.parametrize(
    "settings",
    [{"replicas": 1}, {"replicas": 5}, {"etcd_listen": ("127.0.0.1", 0)}],
    ids=["1", "5", "shared"],
)
async def test_a_cluster_starts_and_recovers_when_there_is_space(
    settings: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def log_sizes() -> list[int]:
        return [path.stat().st_size for path in sorted(tmp_path.rglob("*.wal"))]

    def allocate_within_capacity(file: OsFile, size: int) -> None:
        if sum(log_sizes()) + size - file.size() > capacity:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        allocate(file, size)

    allocate = OsFile.allocate
    async with Cluster(data_dir=tmp_path, **settings) as cluster:
        capacity = sum(log_sizes())
        monkeypatch.setattr(OsFile, "allocate", allocate_within_capacity)
        await fill(cluster.client)
    shrink_reserves(tmp_path)
    reserved = log_sizes()
    capacity = sum(reserved)
    async with Cluster(data_dir=tmp_path, **settings) as cluster:
        assert log_sizes() == reserved
        await check_reads_and_deletes(cluster.client, "big-0")
        capacity *= 10
        while not await cluster.client.get("pod", "web", missing_ok=True):
            with suppress(ApiError):  # until the members have noticed the space
                await cluster.client.apply(
                    "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: a, image: a}]}}"
                )
            await asyncio.sleep(0.05)
        await cluster.client.wait_for("pod", "web", "Ready", timeout=300)


@pytest.mark.usefixtures("tiny")
async def test_kube_up_starts_if_its_home_and_temporary_files_are_on_that_disk_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(*arguments: str) -> str:
        process = kube(tmp_path, *arguments)
        output = process.communicate()[0]
        assert process.returncode == 0, output
        return output

    def fill_disk() -> None:
        with suppress(OSError), (tmp_path / "ballast").open("ab", buffering=0) as file:
            while True:
                file.write(bytes(4096))

    monkeypatch.setenv("TMPDIR", str(tmp_path))
    up = ("up", "--detach", "--merge", "--port=0", "--nodes=1", "--data-dir=data")
    try:
        run(*up)
        async with Client.from_kubeconfig(tmp_path / ".kube/kube-actors.yaml") as client:
            fill_disk()
            await fill(client)
        run("down")
        shrink_reserves(tmp_path)
        fill_disk()
        run(*up)
        assert "running" in run("list")
        async with Client.from_kubeconfig(tmp_path / ".kube/kube-actors.yaml") as client:
            await check_reads_and_deletes(client, "big-0")
    finally:
        kube(tmp_path, "down").communicate()
