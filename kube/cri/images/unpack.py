"""A program that unpacks one layer: ``python unpack.py TARGET ALGORITHM PATH < LAYER``.

``ALGORITHM`` is that of the digest, and ``PATH`` has the folders with Python packages. The target becomes a lower folder
of an overlay file system, with owners, modes, times, extended attributes, hard links and devices. The output is an
``Unpacked`` as JSON, or the error on standard error.

A process of its own keeps the work away from the event loop, and can make the target its root directory: no name or
link in the layer, whatever it contains, leads to another place. It imports little, because it starts for each layer.

Source of the semantics: the OCI image specification ("Image Layer Filesystem Changeset"), containerd's pkg/archive, and
the kernel's overlayfs documentation.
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
from importlib import import_module
from typing import IO, Any, Final, TypedDict, cast

WHITEOUT: Final = ".wh."
METADATA: Final = ".wh..wh."
OPAQUE: Final = ".wh..wh..opq"
CHUNK: Final = 1024 * 1024
_BLOCK: Final = 512
_EXTENDED_HEADERS: Final = b"LKxgX"
"""The types of the entries that hold long names and attributes of other entries."""
_HEADER_MAX: Final = 1024 * 1024
_CHAINED_MAX: Final = 8
"""The most extended headers of one entry. ``tarfile`` reads them recursively, and holds them all."""
_ZSTD: Final = (b"\x28\xb5\x2f\xfd", *(bytes((first, 0x2A, 0x4D, 0x18)) for first in range(0x50, 0x60)))
"""The beginnings of a frame, and of the skippable frames in which builders keep notes."""
_SET_DEATH_SIGNAL: Final = 1
_ID_MAX: Final = 2**32 - 2
_TIME_MAX: Final = 2**33
_XATTR: Final = "SCHILY.xattr."
_OVERLAY: Final = ("trusted.", "user.overlay.")
"""Attributes with a meaning for the kernel or overlayfs, which a layer must not set itself."""
_SHARE: Final = 0.9
"""The part of the free disk space and of the free inodes that one layer may take."""


class Unpacked(TypedDict):
    """``implied`` are folders that have files but no entry in the layer, so the layers below it give their attributes.

    ``size`` is that of all files in bytes, and ``inodes`` their number.
    """

    diff_id: str
    implied: list[str]
    size: int
    inodes: int


class LayerError(Exception):
    """The layer is malformed or too large."""


class BoundedHeader(tarfile.TarInfo):
    """Refuses an extended header that Go's archive/tar refuses, before ``tarfile`` reads all of it into memory."""

    def _proc_member(self, archive: tarfile.TarFile) -> Any:
        """``tarfile`` offers this method to subclasses, and calls it with the first block of each header."""
        state = vars(archive)
        state["chained"] = state.get("chained", 0) + 1 if self.type in _EXTENDED_HEADERS else 0
        if state["chained"] and (state["chained"] > _CHAINED_MAX or not 0 <= self.size <= _HEADER_MAX):
            raise tarfile.TarError("archive/tar: header field too long")
        source = state["fileobj"]
        if state["chained"] or self.type == tarfile.GNUTYPE_SPARSE:
            state["fileobj"] = _HeaderStream(source)
        try:
            return super()._proc_member(archive)  # type: ignore[misc]  # typeshed leaves it out
        except (IndexError, ValueError):  # the table of a sparse file is cut off
            raise tarfile.TarError("archive/tar: invalid tar header") from None
        finally:
            state["fileobj"] = source


class _HeaderStream:
    """Limits the headers of one entry together with the table of a sparse file, whose size no header names."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source, self._left = source, 3 * _HEADER_MAX
        self.tell, self.seek = source.tell, source.seek

    def read(self, size: int) -> bytes:
        self._left -= size
        if self._left < 0:
            raise tarfile.TarError("archive/tar: header field too long")
        return self._source.read(size)


class LayerStream:
    """The uncompressed layer as ``tarfile`` reads it: forward only. Computes the digest on the way."""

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
        """Some tools leave out the zeros that pad the last file and end the archive. They are supplied here."""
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
        """Read the rest and return the digest."""
        while self._end is None:
            self.read(CHUNK)
        return f"{self._hash.name}:{self._hash.hexdigest()}"


def decompressed(source: IO[bytes]) -> IO[bytes]:
    """Detects a layer's compression from its first bytes. Its media type is often wrong."""
    start = source.read(4)
    source.seek(0)
    if start.startswith(b"\x1f\x8b"):
        return cast("IO[bytes]", gzip.GzipFile(fileobj=source))
    if start in _ZSTD:
        try:
            library = import_module("compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd")
        except ImportError:
            from kube.base.extras import install_command  # noqa: PLC0415  # found only after main has set the path

            raise LayerError(
                f"layers with zstd need another package: {install_command('backports.zstd')}"
            ) from None
        found: IO[bytes] = library.ZstdFile(source)
        return found
    return source


class Layer:
    """Applies entries to the root directory of this process, which must be the layer's folder."""

    def __init__(self, size_max: int, inodes_max: int, *, is_root: bool) -> None:
        self.implied: dict[str, None] = {}
        self.size = self.inodes = 0
        self._size_max = size_max
        self._inodes_max = inodes_max
        self._folders: dict[str, int] = {}
        self._is_root = is_root
        self._opaque = "trusted.overlay.opaque" if is_root else "user.overlay.opaque"

    def apply(self, entry: tarfile.TarInfo, content: IO[bytes]) -> None:
        path = _inside(entry.name)
        if path == "/":
            return
        self._count(entry)
        folder, _, name = path.rpartition("/")
        folder = self._folder(folder or "/")
        if name == OPAQUE:
            os.setxattr(folder, self._opaque, b"y")
        elif name.startswith(METADATA):
            pass  # notes of the storage driver aufs
        elif name.startswith(WHITEOUT):
            self._hide(_join(folder, name.removeprefix(WHITEOUT)))
        elif self._create(entry, _join(folder, name), content):
            self._describe(entry, _join(folder, name))

    def finish(self) -> None:
        """Set the times of folders, which change with each file in them."""
        for path, time in self._folders.items():
            if os.path.isdir(path) and not os.path.islink(path):  # noqa: PTH112, PTH114  # many paths, all texts
                os.utime(path, ns=(time, time))

    def _count(self, entry: tarfile.TarInfo) -> None:
        self.inodes += 1
        self.size += max(entry.size, 0)
        if self.size > self._size_max or self.inodes > self._inodes_max:
            raise LayerError(f"write {entry.name}: no space left on device")

    def _folder(self, path: str) -> str:
        """Returns the folder that a path leads to. It is created if this layer doesn't have it."""
        if os.path.isdir(path):  # noqa: PTH112  # called for each file
            return path
        path = os.path.realpath(path)  # a link may lead to a folder that only lower layers have
        parts = path.split("/")
        for end in range(2, len(parts) + 1):
            each = "/".join(parts[:end])
            if not os.path.isdir(each):  # noqa: PTH112  # as above
                self._make_folder(each)
                self.implied[each] = None
        return path

    def _make_folder(self, path: str) -> None:
        """A folder that takes the place of a whiteout hides the files of lower layers too."""
        was_hidden = _is_whiteout(path)
        if was_hidden:
            os.unlink(path)  # noqa: PTH108  # as above
        os.mkdir(path, 0o755)  # noqa: PTH102  # as above
        if was_hidden:
            os.setxattr(path, self._opaque, b"y")

    def _hide(self, path: str) -> None:
        """A whiteout hides what lower layers have, but nothing of its own layer."""
        if path.rpartition("/")[2] in {"", ".", ".."}:
            raise LayerError(f"invalid whiteout name {path}")
        try:
            mode = os.lstat(path).st_mode
        except FileNotFoundError:
            os.mknod(path, stat.S_IFCHR, 0)
        else:
            if stat.S_ISDIR(mode):
                os.setxattr(path, self._opaque, b"y")

    def _create(self, entry: tarfile.TarInfo, path: str, content: IO[bytes]) -> bool:
        """Returns whether the entry has attributes to be set."""
        if entry.isdir():
            if not os.path.isdir(path) or os.path.islink(path):  # noqa: PTH112, PTH114  # as above
                if not _is_whiteout(path):
                    _remove(path)
                self._make_folder(path)
            self.implied.pop(path, None)
            self._folders[path] = _time(entry)
            return True
        if entry.islnk():
            target = _inside(entry.linkname)
            if target != path:
                _remove(path)
                os.link(target, path, follow_symlinks=False)
            return False
        _remove(path)
        if entry.isreg():
            _write(path, entry, content)
        elif entry.issym():
            os.symlink(entry.linkname, path)  # noqa: PTH211  # as above
        elif entry.isfifo():
            os.mkfifo(path)
        elif entry.ischr() or entry.isblk():
            if not self._is_root:
                return False  # the kernel refuses devices in user namespaces
            kind = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
            os.mknod(path, kind, os.makedev(entry.devmajor, entry.devminor))
        else:
            raise LayerError(f"unhandled tar header type {entry.type!r} of {entry.name}")
        return True

    def _describe(self, entry: tarfile.TarInfo, path: str) -> None:
        """The order matters: a new owner clears the set-user-id bit and capabilities."""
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
            os.chmod(path, entry.mode & 0o7777)  # noqa: PTH101  # as above
        for key, value in entry.pax_headers.items():
            if key.startswith(_XATTR) and not key.removeprefix(_XATTR).startswith(_OVERLAY):
                _set_attribute(path, key.removeprefix(_XATTR), value.encode("utf-8", "surrogateescape"))
        os.utime(path, ns=(_time(entry), _time(entry)), follow_symlinks=False)


def _inside(name: str) -> str:
    """The absolute path in the layer."""
    return "/" + os.path.normpath(f"/{name}").lstrip("/")


def _join(folder: str, name: str) -> str:
    return f"/{name}" if folder == "/" else f"{folder}/{name}"


def _is_whiteout(path: str) -> bool:
    try:
        status = os.lstat(path)
    except FileNotFoundError:
        return False
    return stat.S_ISCHR(status.st_mode) and status.st_rdev == 0


def _remove(path: str) -> None:
    """A later entry of a layer replaces an earlier one."""
    try:
        os.unlink(path)  # noqa: PTH108  # as above
    except FileNotFoundError:
        pass
    except IsADirectoryError:
        shutil.rmtree(path)


def _write(path: str, entry: tarfile.TarInfo, content: IO[bytes]) -> None:
    left = entry.size
    with open(path, "xb", buffering=0) as file:  # noqa: PTH123  # as above
        while left:
            data = content.read(min(left, CHUNK))
            if not data:
                raise LayerError("unexpected EOF")
            file.write(data)
            left -= len(data)


def _set_attribute(path: str, name: str, value: bytes) -> None:
    try:
        os.setxattr(path, name, value, follow_symlinks=False)
    except PermissionError:
        if not name.startswith("user."):  # only files and folders can have these
            raise
    except OSError as error:
        if error.errno != 95:  # the file system has no such attributes
            raise


def _time(entry: tarfile.TarInfo) -> int:
    """The time of the last change in nanoseconds. ``entry.mtime`` has lost some of them."""
    seconds, _, fraction = str(entry.pax_headers.get("mtime", entry.mtime)).partition(".")
    if not seconds.isdigit() or int(seconds) >= _TIME_MAX:
        return 0
    return int(seconds) * 10**9 + int(f"{fraction:0<9}"[:9])


def unpack(source: IO[bytes], algorithm: str, *, is_root: bool) -> Unpacked:
    """Unpack an uncompressed layer into the root directory of this process.

    ``is_root`` is false in a user namespace, where overlayfs has other attributes and there are no devices.
    """
    free = os.statvfs("/")
    inodes = free.f_favail if free.f_files else 2**63
    layer = Layer(int(free.f_bavail * free.f_frsize * _SHARE), int(inodes * _SHARE), is_root=is_root)
    stream: Any = LayerStream(source, algorithm)
    with tarfile.TarFile(fileobj=stream, tarinfo=BoundedHeader, errorlevel=1) as archive:
        while entry := archive.next():
            layer.apply(entry, cast("IO[bytes]", archive.extractfile(entry)) if entry.issparse() else stream)
            vars(archive).update(members=[], pax_headers={})  # a layer may have a million files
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
    # Everything outside of the target has to be read or loaded first.
    library = ctypes.CDLL(None)
    library.prctl(_SET_DEATH_SIGNAL, signal.SIGKILL)  # end with the process that needs the layer
    synchronize = library.syncfs
    with open("/proc/self/uid_map", "rb") as file:  # noqa: PTH123  # pathlib takes long to import
        is_root = file.read().split() == [b"0", b"0", b"4294967295"]
    try:
        source = decompressed(sys.stdin.buffer)
        os.umask(0)
        os.chroot(target)
        os.chdir("/")
        result = unpack(source, algorithm, is_root=is_root)
        if synchronize(os.open("/", os.O_RDONLY)):
            raise LayerError("the file system can't be synchronized")
    except (LayerError, OSError, EOFError, tarfile.TarError, zlib.error, ValueError) as error:
        sys.exit(str(error))
    json.dump(result, sys.stdout)


if __name__ == "__main__":
    main()
