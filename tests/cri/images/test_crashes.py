"""What a killed process leaves behind, and a full disk."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from kube.cri.images.store import ImageStore
from kube.cri.interface import RuntimeServiceError
from tests.cri.images.building import Built, digest, entry, layer, push

PULL = """
import asyncio, sys
from pathlib import Path
from kube.cri.images.store import ImageStore
asyncio.run(ImageStore(Path(sys.argv[1])).pull(sys.argv[2]))
"""


@pytest.mark.long
async def test_a_killed_pull_is_continued_by_the_next(front, store, tmp_path):
    image = Built(layer(entry("file", os.urandom(3_000_000))))
    await push(front.registry, "killed", image)
    name, root = f"{front.address}/killed:1", tmp_path / "images"
    compressed = image.layers[0]
    front.stall_after = 2_500_000
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", PULL, str(root), name)
    download = root / "downloads" / digest(compressed)[7:]
    while not download.exists() or not download.stat().st_size:
        assert process.returncode is None
        await asyncio.sleep(0.002)
    process.kill()
    await process.wait()
    front.goes_on.set()
    front.stall_after = None
    kept = download.stat().st_size

    assert await store.list_images() == ()
    assert (await store.pull(name)).id == image.id
    assert front.ranges == [f"bytes={kept}-"]
    assert list((root / "work").iterdir()) == []


async def test_a_full_disk_is_reported_and_relieved(front, machine, tmp_path):
    await push(front.registry, "large", Built(layer(entry("file", os.urandom(3_000_000)))))
    await machine.run("mount", "-t", "tmpfs", "-o", "size=2m", "none", "/mnt")
    root = Path("/proc", str(machine.pid), "root", "mnt")
    with pytest.raises(RuntimeServiceError, match="no space left on device"):
        await ImageStore(root).pull(f"{front.address}/large:1")
    assert list((root / "downloads").iterdir()) == []
