"""A damaged minority is rebuilt, a damaged majority can be salvaged, and obsolete files are removed."""

import asyncio
import os
import shlex
import shutil

import pytest
from click.testing import CliRunner

from kube import DataDirectoryError, open_store
from kube.cli.store.snapshot import snapshot
from kube.store.wal.recovery import REBUILDING
from kube.store.wal.segment import SYNCED

DATA = {b"key-%03d" % number: b"value" for number in range(100)}


async def fill(path, replicas):
    async with open_store(path, replicas=replicas) as store:
        for key, value in DATA.items():
            await store.put(key, value)


async def read(path, replicas):
    async with open_store(path, replicas=replicas) as store:
        return await store.get(b"", prefix=True)


def flip_bit(path, member, pattern, near):
    file = next(path.glob(f"member-{member}/{pattern}"))
    content = bytearray(file.read_bytes())
    content[content.index(near)] ^= 1
    file.write_bytes(content)
    return content


@pytest.mark.parametrize("member", [1, 2, 3])
@pytest.mark.parametrize("pattern", ["*.wal", "*.snap"])
async def test_a_damaged_member_is_rebuilt_and_its_files_are_kept(tmp_path, caplog, member, pattern):
    await fill(tmp_path, 3)
    damaged = flip_bit(tmp_path, member, pattern, b"wal")
    assert await read(tmp_path, 3) == DATA
    assert await read(tmp_path, 3) == DATA
    assert caplog.text.count(f"member {member} of the store was damaged") == 1
    assert next(tmp_path.glob(f"member-{member}/{pattern}.damaged-1")).read_bytes() == damaged


async def test_a_member_of_another_store_is_not_replaced(tmp_path):
    await read(tmp_path / "a", 3)
    await read(tmp_path / "b", 3)
    shutil.copytree(tmp_path / "b/member-2", tmp_path / "a/member-2", dirs_exist_ok=True)
    with pytest.raises(DataDirectoryError, match="belongs to the store"):
        await read(tmp_path / "a", 3)


@pytest.mark.parametrize("damage", [[40], [10, 40, 20]])
def test_the_commands_in_the_error_recover_the_longest_intact_log(tmp_path, monkeypatch, damage):
    monkeypatch.chdir(tmp_path)
    path, replicas = tmp_path / "my data", len(damage)
    asyncio.run(fill(path, replicas))
    for member, number in enumerate(damage, 1):
        flip_bit(path, member, "*.wal", b"key-%03d" % number)
    with pytest.raises(DataDirectoryError, match="acknowledged writes may be lost") as raised:
        asyncio.run(read(path, replicas))
    for command in str(raised.value).splitlines()[-3:-1]:
        done = CliRunner().invoke(snapshot, shlex.split(command)[3:])
        assert done.exit_code == 0, done.output
    recovered = list(asyncio.run(read(tmp_path / "my data-restored", replicas)))
    # A follower's record can hold many writes, but the leader's holds one.
    assert recovered == list(DATA)[: max(damage[0], len(recovered))]
    assert len(recovered) <= max(damage)


@pytest.mark.long
@pytest.mark.parametrize("keep_revisions", [None, 100])
async def test_compaction_frees_the_disk_of_every_member(tmp_path, keep_revisions):
    async with open_store(tmp_path, replicas=3, keep_revisions=keep_revisions) as store:
        for _ in range(80):
            await asyncio.gather(*(store.put(key, os.urandom(10_000)) for key in DATA))
        expected = await store.get(b"", prefix=True)
        if keep_revisions is None:
            assert (await store.range(b"key-000", revision=2)).count == 1
            await store.compact(await store.current_revision())
    sizes = [sum(file.stat().st_size for file in each.iterdir()) for each in tmp_path.glob("member-*")]
    assert max(sizes) < 50e6
    assert await read(tmp_path, 3) == expected


async def test_no_open_file_is_renamed(tmp_path, monkeypatch):
    """Windows refuses that."""
    from kube.store.wal.disk import OsDisk

    create, rename, files = OsDisk.create, OsDisk.rename, {}

    def rename_if_closed(disk, old, new):
        assert files.pop(old)._descriptor < 0
        rename(disk, old, new)

    monkeypatch.setattr(OsDisk, "create", lambda disk, name: files.setdefault(name, create(disk, name)))
    monkeypatch.setattr(OsDisk, "rename", rename_if_closed)
    assert await read(tmp_path, 1) == {}


async def test_an_interrupted_rebuild_is_repeated_and_keeps_the_earlier_files(tmp_path):
    await fill(tmp_path, 3)
    for name in (REBUILDING, "0.wal.damaged-1"):
        (tmp_path / "member-2" / name).touch()
    assert await read(tmp_path, 3) == DATA
    assert (tmp_path / "member-2" / f"{SYNCED}.damaged-2").exists()


async def test_the_advice_for_a_store_without_its_log_fits_its_directory(tmp_path):
    await read(tmp_path, 1)
    next(tmp_path.glob("member-1/*.wal")).unlink()
    with pytest.raises(
        DataDirectoryError, match=r"(?s)log is missing.*No majority.*may be lost\. Nothing here can be read"
    ):
        await read(tmp_path, 1)
    (tmp_path / "nodes").mkdir()
    with pytest.raises(DataDirectoryError, match="has the files of volumes"):
        await read(tmp_path, 1)
