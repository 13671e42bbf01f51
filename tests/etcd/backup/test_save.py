import pytest

from kube.etcd.backup.file import BackupError
from kube.etcd.backup.save import write_backup_file


async def test_a_backup_replaces_only_a_backup(tmp_path):
    async def stream(content):
        yield content

    header = bytes(16) + b"\xed\xda\x0c\xed"
    for content in (header + b"old", header + b"new"):
        await write_backup_file(tmp_path / "backup", stream(content))
    assert (tmp_path / "backup").read_bytes() == header + b"new"
    (tmp_path / "mine").write_text("# My notes\n")
    with pytest.raises(BackupError, match="is not a backup"):
        await write_backup_file(tmp_path / "mine", stream(header))
