"""A damaged ``store.json`` does not lock out intact members."""

import asyncio
import shlex
import subprocess
import sys

import pytest

from kube import Cluster
from kube.store.wal.disk import DataDirectoryError
from tests.platforms import needs


async def start_and_apply(manifests=None, data_dir="data"):
    async with Cluster(data_dir=data_dir, replicas=3, nodes=0, manifests=manifests) as cluster:
        await cluster.client.get("configmap/note")


@needs.shell
@pytest.mark.long
def test_the_commands_in_the_error_recover_the_cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    asyncio.run(start_and_apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: note}}"))
    file = tmp_path / "data" / "store.json"
    sound = file.read_bytes()
    file.unlink()
    for content in (None, b"", sound.replace(b'"format":', b'"format":9'), sound.replace(b"true", b"false")):
        if content is not None:
            file.write_bytes(content)
        with pytest.raises(DataDirectoryError, match="--salvage") as caught:
            asyncio.run(start_and_apply())
    for command in str(caught.value).splitlines()[-3:-1]:
        subprocess.run([sys.executable, "-m", *shlex.split(command)], check=True)
    asyncio.run(start_and_apply(data_dir="data-restored"))
