"""What a layer becomes on disk, and what a hostile layer can't do."""

import gzip
import os
import stat
import tarfile
from compression import zstd

import pytest

from kube.cri.images.documents import ImageError
from kube.cri.images.layers import delete_directories, unpack_layer
from tests.cri.gate import refuse, require_user_namespaces
from tests.cri.images.building import digest, entry, folder, layer

MINUTE = 60 * 10**9


@pytest.fixture
async def unpacked(tmp_path):
    """A function that unpacks the entries of a layer, and returns the folder with their files."""
    if os.name == "nt" or os.geteuid():
        refuse("only root may give files to other users")
    made = []

    async def run(*entries, content=None, compress=gzip.compress):
        content = content or layer(*entries)
        (tmp_path / "layer").write_bytes(compress(content))
        made.append(tmp_path / f"unpacked-{len(made)}")
        await unpack_layer(tmp_path / "layer", digest(content), made[-1])
        return made[-1] / "fs"

    yield run
    await delete_directories(made)


async def test_files_keep_all_that_a_layer_says_about_them(unpacked):
    capability = b"\x01\x00\x00\x02\x00\x04" + bytes(14)
    pax = {"SCHILY.xattr.security.capability": capability.decode("latin-1"), "mtime": "60.123456789"}
    root = await unpacked(
        folder("home", 0o1777, mtime=60),
        entry("home/tool", b"x" * 5000, mode=0o4755, uid=1000, gid=100000, mtime=60),
        entry("home/again", type=tarfile.LNKTYPE, linkname="home/tool"),
        entry("home/link", type=tarfile.SYMTYPE, linkname="/etc/absent", uid=7),
        entry("home/ping", pax_headers=pax),
        entry("home/pipe", type=tarfile.FIFOTYPE),
        entry("home/null", type=tarfile.CHRTYPE, devmajor=1, devminor=3, mode=0o666),
    )
    tool, null = (root / "home/tool").stat(), (root / "home/null").stat()
    assert (tool.st_uid, tool.st_gid, stat.S_IMODE(tool.st_mode), tool.st_mtime) == (1000, 100000, 0o4755, 60)
    assert (root / "home/again").samefile(root / "home/tool")
    assert (str((root / "home/link").readlink()), (root / "home/link").lstat().st_uid) == ("/etc/absent", 7)
    assert os.getxattr(root / "home/ping", "security.capability") == capability
    assert (root / "home/ping").stat().st_mtime_ns == MINUTE + 123456789
    assert (root / "home/pipe").is_fifo()
    assert (stat.S_ISCHR(null.st_mode), null.st_rdev) == (True, os.makedev(1, 3))
    assert (stat.S_IMODE((root / "home").stat().st_mode), (root / "home").stat().st_mtime) == (0o1777, 60)


async def test_whiteouts_are_those_of_overlayfs(unpacked):
    root = await unpacked(
        entry("etc/.wh.gone"),
        entry("var/.wh..wh..opq"),
        entry(".wh.replaced"),
        entry("replaced/new", b"1"),
        entry("kept", b"1"),
        entry(".wh.kept"),
        entry(".wh..wh.plnk"),
    )
    gone = (root / "etc/gone").lstat()
    assert (stat.S_ISCHR(gone.st_mode), gone.st_rdev) == (True, 0)
    assert os.getxattr(root / "var", "trusted.overlay.opaque") == b"y"
    assert os.getxattr(root / "replaced", "trusted.overlay.opaque") == b"y"
    assert (root / "kept").read_bytes() == b"1"
    assert sorted(path.name for path in root.iterdir()) == ["etc", "kept", "replaced", "var"]


async def test_no_entry_escapes_the_layer_directory(unpacked, tmp_path):
    outside = tmp_path / "outside"
    outside.mkdir()
    up = "../" * 20
    root = await unpacked(
        entry(f"{up}{outside}/climbed", b"1"),
        entry("link", type=tarfile.SYMTYPE, linkname=f"{up}{outside}"),
        entry("link/through", b"2"),
        entry(str(outside / "absolute"), b"3"),
    )
    assert list(outside.iterdir()) == []
    inside = root / outside.relative_to("/")
    assert sorted(path.name for path in inside.iterdir()) == ["absolute", "climbed", "through"]
    with pytest.raises(ImageError, match="No such file"):
        await unpacked(entry("passwd", type=tarfile.LNKTYPE, linkname="../../../../etc/passwd"))


async def test_later_entries_replace_earlier_ones(unpacked):
    root = await unpacked(
        folder("a"),
        entry("a/old"),
        entry("a", b"file"),
        entry("b", b"1"),
        entry("b", b"2"),
        folder("c"),
        folder("c", 0o700),
    )
    assert ((root / "a").read_bytes(), (root / "b").read_bytes()) == (b"file", b"2")
    assert stat.S_IMODE((root / "c").stat().st_mode) == 0o700


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (entry("x", uid=2**32), "out of range"),
        (entry(".wh."), "invalid whiteout name"),
        (entry("x", pax_headers={"comment": "c" * 2_000_000}), "header field too long"),
        (entry("a\0b/../.wh..", pax_headers={"path": "a\0b"}), "embedded null"),
    ],
    ids=["owner", "whiteout", "header", "name"],
)
async def test_a_malformed_layer_is_refused(unpacked, bad, reason):
    with pytest.raises(ImageError, match=reason):
        await unpacked(bad)


async def test_a_decompression_bomb_is_stopped_before_the_disk_is_full(unpacked):
    """A header is enough to claim a file larger than the disk."""
    info, _ = entry("huge")
    info.size = 2**50
    with pytest.raises(ImageError, match="write huge: no space left on device"):
        await unpacked(content=info.tobuf(tarfile.GNU_FORMAT) + bytes(10240))


async def test_other_compressions_and_missing_padding(unpacked):
    content = layer(entry("file", b"abc"))
    assert (await unpacked(content=content, compress=zstd.compress) / "file").read_bytes() == b"abc"
    notes = b"\x50\x2a\x4d\x18\x01\x00\x00\x00n"  # a skippable frame
    root = await unpacked(content=content, compress=lambda data: notes + zstd.compress(data))
    assert (root / "file").read_bytes() == b"abc"
    assert (await unpacked(content=content, compress=bytes) / "file").read_bytes() == b"abc"
    unpadded = content[: content.index(b"abc") + 3]
    assert (await unpacked(content=unpadded) / "file").read_bytes() == b"abc"


async def test_content_with_a_wrong_digest_is_rejected(tmp_path):
    require_user_namespaces()
    (tmp_path / "layer").write_bytes(layer(entry("file")))
    with pytest.raises(ImageError, match="wrong diff id calculated on extraction"):
        await unpack_layer(tmp_path / "layer", digest(b""), tmp_path / "unpacked")
    await delete_directories([tmp_path / "unpacked"])
    assert [path.name for path in tmp_path.iterdir()] == ["layer"]
