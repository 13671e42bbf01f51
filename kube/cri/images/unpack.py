"""A program that unpacks one layer: ``python unpack.py TARGET ALGORITHM PATH < LAYER``.

``ALGORITHM`` is the digest algorithm, and ``PATH`` is the Python module search path. The target becomes an
overlayfs lower directory, with owners, modes, times, extended attributes, hard links and devices preserved.
The program prints an ``UnpackedLayerInfo`` as JSON, or an error on stderr.

Unpacking runs in a separate process, so that it doesn't block the event loop. The process chroots into the
target directory, so that paths and links in the layer can't escape. Keep imports few, because a new process
starts for each layer.

Follows the OCI image specification ("Image Layer Filesystem Changeset"), containerd's pkg/archive, and the
kernel's overlayfs documentation.
"""

import ctypes
import gzip
import hashlib
import json
import os
import shutil
import signal
import stat
import sys
import tarfile
import zlib
from compression import zstd
from typing import IO, Any, Final, TypedDict, cast

WHITEOUT: Final = ".wh."
METADATA: Final = ".wh..wh."
OPAQUE: Final = ".wh..wh..opq"
CHUNK: Final = 1024 * 1024
_BLOCK: Final = 512
_EXTENDED_HEADERS: Final = b"LKxgX"
"""The tar entry types that hold long names and attributes for other entries."""
_MAX_HEADER_BYTES: Final = 1024 * 1024
_MAX_EXTENDED_HEADERS: Final = 8
"""The maximum number of extended headers per entry. ``tarfile`` reads them recursively and keeps them all in memory."""
_ZSTD_MAGIC_NUMBERS: Final = (
    b"\x28\xb5\x2f\xfd",
    *(bytes((first, 0x2A, 0x4D, 0x18)) for first in range(0x50, 0x60)),
)
"""The magic numbers of a zstd frame and of the skippable frames in which image builders store metadata."""
_SET_DEATH_SIGNAL: Final = 1
_ID_MAX: Final = 2**32 - 2
_TIME_MAX: Final = 2**33
_PAX_XATTR_PREFIX: Final = "SCHILY.xattr."
_FORBIDDEN_XATTR_PREFIXES: Final = ("trusted.", "user.overlay.")
"""Prefixes of the extended attributes that the kernel or overlayfs interprets. A layer must not set these."""
_MAX_DISK_FRACTION: Final = 0.9
"""The fraction of the free disk space and free inodes that one layer may use."""


class UnpackedLayerInfo(TypedDict):
    """Metadata of an unpacked layer. ``implied`` lists directories that contain files but have no tar entry,
    so their attributes come from lower layers.

    ``size`` is the total bytes of all files, and ``inodes`` is the file count.
    """

    diff_id: str
    implied: list[str]
    size: int
    inodes: int


class LayerError(Exception):
    """The layer is malformed or too large."""


class SizeLimitedTarInfo(tarfile.TarInfo):
    """Rejects oversized extended headers, like Go's archive/tar, before ``tarfile`` reads them into memory."""

    def _proc_member(self, archive: tarfile.TarFile) -> Any:
        """Enforces the header size limits. ``tarfile`` calls this hook after reading the first block of each header."""
        state = vars(archive)
        state["chained"] = state.get("chained", 0) + 1 if self.type in _EXTENDED_HEADERS else 0
        if state["chained"] and (
            state["chained"] > _MAX_EXTENDED_HEADERS or not 0 <= self.size <= _MAX_HEADER_BYTES
        ):
            raise tarfile.TarError("archive/tar: header field too long")
        source = state["fileobj"]
        if state["chained"] or self.type == tarfile.GNUTYPE_SPARSE:
            state["fileobj"] = _SizeLimitedTarHeaderStream(source)
        try:
            return super()._proc_member(archive)  # type: ignore[misc]  # typeshed leaves it out
        except IndexError, ValueError:  # a sparse file's list of data blocks is truncated
            raise tarfile.TarError("archive/tar: invalid tar header") from None
        finally:
            state["fileobj"] = source


class _SizeLimitedTarHeaderStream:
    """A stream that limits the bytes read for one tar entry's headers. It counts while reading, because a
    sparse file's header does not declare its own size.
    """

    def __init__(self, source: IO[bytes]) -> None:
        self._source, self._left = source, 3 * _MAX_HEADER_BYTES
        self.tell, self.seek = source.tell, source.seek

    def read(self, size: int) -> bytes:
        self._left -= size
        if self._left < 0:
            raise tarfile.TarError("archive/tar: header field too long")
        return self._source.read(size)


class LayerStream:
    """A forward-only stream of the uncompressed layer for ``tarfile``. Computes the digest while it is read."""

    def __init__(self, source: IO[bytes], algorithm: str) -> None:
        self._source = source
        self._hash = hashlib.new(algorithm)
        self._position = 0
        self._end: int | None = None

    def tell(self) -> int:
        return self._position

    def seek(self, position: int) -> int:
        while self._position < position:
            if not self.read(min(position - self._position, CHUNK)):
                break
        return self._position

    def read(self, size: int) -> bytes:
        """Reads from the layer, and adds the trailing zero padding that some tools omit from the archive."""
        parts = []
        while size and self._end is None:
            data = self._source.read(size)
            if not data:
                self._end = -(-self._position // _BLOCK) * _BLOCK + 2 * _BLOCK
                break
            self._hash.update(data)
            self._position += len(data)
            size -= len(data)
            parts.append(data)
        if self._end is not None and size:
            zeros = bytes(max(0, min(size, self._end - self._position)))
            self._position += len(zeros)
            parts.append(zeros)
        return b"".join(parts)

    def finish(self) -> str:
        """Reads the rest of the layer and returns its digest."""
        while self._end is None:
            self.read(CHUNK)
        return f"{self._hash.name}:{self._hash.hexdigest()}"


def open_decompressed(source: IO[bytes]) -> IO[bytes]:
    """Returns a decompressing stream. Detects the compression from the first bytes, because the media type is
    often wrong.
    """
    start = source.read(4)
    source.seek(0)
    if start.startswith(b"\x1f\x8b"):
        return cast("IO[bytes]", gzip.GzipFile(fileobj=source))
    if start in _ZSTD_MAGIC_NUMBERS:
        return cast("IO[bytes]", zstd.ZstdFile(source))
    return source


class LayerExtractor:
    """Extracts tar entries into the root directory. The process must have chrooted into the layer's directory."""

    def __init__(self, size_max: int, inodes_max: int, *, is_root: bool) -> None:
        self.implied: dict[str, None] = {}
        self.size = self.inodes = 0
        self._size_max = size_max
        self._inodes_max = inodes_max
        self._folders: dict[str, int] = {}
        self._is_root = is_root
        self._opaque = "trusted.overlay.opaque" if is_root else "user.overlay.opaque"

    def apply(self, entry: tarfile.TarInfo, content: IO[bytes]) -> None:
        path = _normalize_path(entry.name)
        if path == "/":
            return
        self._enforce_disk_space_limit(entry)
        folder, _, name = path.rpartition("/")
        folder = self._ensure_directory(folder or "/")
        if name == OPAQUE:
            os.setxattr(folder, self._opaque, b"y")
        elif name.startswith(METADATA):
            pass  # skip the metadata of the aufs storage driver
        elif name.startswith(WHITEOUT):
            self._apply_whiteout(_join_path(folder, name.removeprefix(WHITEOUT)))
        elif self._extract_tar_entry(entry, _join_path(folder, name), content):
            self._set_metadata(entry, _join_path(folder, name))

    def finish(self) -> None:
        """Sets directory timestamps. This runs last because creating a file changes its directory's mtime."""
        for path, time in self._folders.items():
            if os.path.isdir(path) and not os.path.islink(path):  # noqa: PTH112, PTH114  # faster than pathlib
                os.utime(path, ns=(time, time))

    def _enforce_disk_space_limit(self, entry: tarfile.TarInfo) -> None:
        self.inodes += 1
        self.size += max(entry.size, 0)
        if self.size > self._size_max or self.inodes > self._inodes_max:
            raise LayerError(f"write {entry.name}: no space left on device")

    def _ensure_directory(self, path: str) -> str:
        """Returns the directory that a path resolves to, and creates it if it is missing from this layer."""
        if os.path.isdir(path):  # noqa: PTH112  # faster than pathlib
            return path
        # The path may be a symlink to a directory that this layer does not have yet.
        path = os.path.realpath(path)
        parts = path.split("/")
        for end in range(2, len(parts) + 1):
            each = "/".join(parts[:end])
            if not os.path.isdir(each):  # noqa: PTH112  # faster than pathlib
                self._create_directory(each)
                self.implied[each] = None
        return path

    def _create_directory(self, path: str) -> None:
        """Creates a directory. If it replaces a whiteout, it is marked opaque so that lower layers stay hidden."""
        was_hidden = _is_whiteout(path)
        if was_hidden:
            os.unlink(path)  # noqa: PTH108  # faster than pathlib
        os.mkdir(path, 0o755)  # noqa: PTH102  # faster than pathlib
        if was_hidden:
            os.setxattr(path, self._opaque, b"y")

    def _apply_whiteout(self, path: str) -> None:
        """Applies a whiteout, which hides the path in lower layers but not in this layer."""
        if path.rpartition("/")[2] in {"", ".", ".."}:
            raise LayerError(f"invalid whiteout name {path}")
        try:
            mode = os.lstat(path).st_mode
        except FileNotFoundError:
            os.mknod(path, stat.S_IFCHR, 0)
        else:
            if stat.S_ISDIR(mode):
                os.setxattr(path, self._opaque, b"y")

    def _extract_tar_entry(self, entry: tarfile.TarInfo, path: str, content: IO[bytes]) -> bool:
        """Creates the file for a tar entry. Returns whether its attributes still need to be set."""
        if entry.isdir():
            if not os.path.isdir(path) or os.path.islink(path):  # noqa: PTH112, PTH114  # faster than pathlib
                if not _is_whiteout(path):
                    _remove_path(path)
                self._create_directory(path)
            self.implied.pop(path, None)
            self._folders[path] = _mtime_ns(entry)
            return True
        if entry.islnk():
            target = _normalize_path(entry.linkname)
            if target != path:
                _remove_path(path)
                os.link(target, path, follow_symlinks=False)
            return False
        _remove_path(path)
        if entry.isreg():
            _write_file(path, entry, content)
        elif entry.issym():
            os.symlink(entry.linkname, path)  # noqa: PTH211  # faster than pathlib
        elif entry.isfifo():
            os.mkfifo(path)
        elif entry.ischr() or entry.isblk():
            if not self._is_root:
                return False  # the kernel forbids device nodes in user namespaces
            kind = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
            os.mknod(path, kind, os.makedev(entry.devmajor, entry.devminor))
        else:
            raise LayerError(f"unhandled tar header type {entry.type!r} of {entry.name}")
        return True

    def _set_metadata(self, entry: tarfile.TarInfo, path: str) -> None:
        """Sets the owner, mode, extended attributes and times. The owner goes first, because chown clears the
        setuid bit and capabilities.
        """
        if not (0 <= entry.uid <= _ID_MAX and 0 <= entry.gid <= _ID_MAX):
            raise LayerError(f"owner {entry.uid}:{entry.gid} for {entry.name!r} out of range")
        try:
            os.lchown(path, entry.uid, entry.gid)
        except OSError as error:
            hint = " (Hint: try increasing the number of subordinate IDs in /etc/subuid and /etc/subgid)"
            raise LayerError(
                f"failed to Lchown {path!r} for UID {entry.uid}, GID {entry.gid}: {error.strerror}"
                + ("" if self._is_root else hint)
            ) from None
        if not entry.issym():
            os.chmod(path, entry.mode & 0o7777)  # noqa: PTH101  # faster than pathlib
        for key, value in entry.pax_headers.items():
            if key.startswith(_PAX_XATTR_PREFIX) and not key.removeprefix(_PAX_XATTR_PREFIX).startswith(
                _FORBIDDEN_XATTR_PREFIXES
            ):
                _set_xattr(
                    path, key.removeprefix(_PAX_XATTR_PREFIX), value.encode("utf-8", "surrogateescape")
                )
        os.utime(path, ns=(_mtime_ns(entry), _mtime_ns(entry)), follow_symlinks=False)


def _normalize_path(name: str) -> str:
    """Returns the normalized absolute path within the layer."""
    return "/" + os.path.normpath(f"/{name}").lstrip("/")


def _join_path(folder: str, name: str) -> str:
    return f"/{name}" if folder == "/" else f"{folder}/{name}"


def _is_whiteout(path: str) -> bool:
    try:
        status = os.lstat(path)
    except FileNotFoundError:
        return False
    return stat.S_ISCHR(status.st_mode) and status.st_rdev == 0


def _remove_path(path: str) -> None:
    """Removes a path if it exists, so that a later tar entry can replace an earlier one."""
    try:
        os.unlink(path)  # noqa: PTH108  # faster than pathlib
    except FileNotFoundError:
        pass
    except IsADirectoryError:
        shutil.rmtree(path)


def _write_file(path: str, entry: tarfile.TarInfo, content: IO[bytes]) -> None:
    left = entry.size
    with open(path, "xb", buffering=0) as file:  # noqa: PTH123  # faster than pathlib
        while left:
            data = content.read(min(left, CHUNK))
            if not data:
                raise LayerError("unexpected EOF")
            file.write(data)
            left -= len(data)


def _set_xattr(path: str, name: str, value: bytes) -> None:
    try:
        os.setxattr(path, name, value, follow_symlinks=False)
    except PermissionError:
        # Linux rejects user.* attributes on symlinks and devices, so ignore the error for those names.
        if not name.startswith("user."):
            raise
    except OSError as error:
        if error.errno != 95:  # EOPNOTSUPP: the file system lacks extended attributes
            raise


def _mtime_ns(entry: tarfile.TarInfo) -> int:
    """Returns the modification time in nanoseconds. Prefers the PAX header, because ``entry.mtime`` loses precision."""
    seconds, _, fraction = str(entry.pax_headers.get("mtime", entry.mtime)).partition(".")
    if not seconds.isdigit() or int(seconds) >= _TIME_MAX:
        return 0
    return int(seconds) * 10**9 + int(f"{fraction:0<9}"[:9])


def unpack_layer_stream(source: IO[bytes], algorithm: str, *, is_root: bool) -> UnpackedLayerInfo:
    """Unpacks an uncompressed layer into the root directory of this process.

    ``is_root`` is false in a user namespace, where overlayfs uses ``user.*`` attributes and devices can't be
    created.
    """
    free = os.statvfs("/")
    inodes = free.f_favail if free.f_files else 2**63
    layer = LayerExtractor(
        int(free.f_bavail * free.f_frsize * _MAX_DISK_FRACTION),
        int(inodes * _MAX_DISK_FRACTION),
        is_root=is_root,
    )
    stream: Any = LayerStream(source, algorithm)
    with tarfile.TarFile(fileobj=stream, tarinfo=SizeLimitedTarInfo, errorlevel=1) as archive:
        while entry := archive.next():
            layer.apply(entry, cast("IO[bytes]", archive.extractfile(entry)) if entry.issparse() else stream)
            # Clear tarfile's list of entries, which would otherwise grow with every file.
            vars(archive).update(members=[], pax_headers={})
    layer.finish()
    return {
        "diff_id": stream.finish(),
        "implied": list(layer.implied),
        "size": layer.size,
        "inodes": layer.inodes,
    }


def main() -> None:
    target, algorithm, packages = sys.argv[1:]
    sys.path += packages.split(os.pathsep)
    # Load libc and other files now, because they are out of reach after the chroot.
    library = ctypes.CDLL(None)
    library.prctl(_SET_DEATH_SIGNAL, signal.SIGKILL)  # exit when the parent process dies
    synchronize = library.syncfs
    with open("/proc/self/uid_map", "rb") as file:  # noqa: PTH123  # pathlib takes long to import
        is_root = file.read().split() == [b"0", b"0", b"4294967295"]
    try:
        source = open_decompressed(sys.stdin.buffer)
        os.umask(0)
        os.chroot(target)
        os.chdir("/")
        result = unpack_layer_stream(source, algorithm, is_root=is_root)
        if synchronize(os.open("/", os.O_RDONLY)):
            raise LayerError("the file system can't be synchronized")
    except (LayerError, OSError, EOFError, tarfile.TarError, zlib.error, ValueError) as error:
        sys.exit(str(error))
    json.dump(result, sys.stdout)


if __name__ == "__main__":
    main()
