"""The on-disk image directory, which several processes may share.

::

    index.json      the list of images
    layers/ID/fs    the files of a layer; ID is the digest of its uncompressed content
    layers/ID/unpacked.json
    downloads/ID    complete or partial compressed layers, until they are unpacked
    holds/NAME      the layers that a container needs
    work/NAME       the temporary files of a process, and the layers that it needs

New entries appear through an atomic rename, so a crash leaves only temporary files, which the next process
removes. All functions may block on disk I/O or a file lock, and may raise OSError.
"""

import errno
import json
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import IO, Final
from urllib.parse import quote

import msgspec

from kube.base.durable_files import replace_durably, sync_to_disk
from kube.base.process.file_locks import try_lock
from kube.cri.images.image_root import ImageConfig

FILES: Final = "fs"
UNPACKED: Final = "unpacked.json"


class ImageRecord(msgspec.Struct, frozen=True):
    """A stored image. ``id`` is the digest of its configuration. ``layers`` are directory names, bottom layer
    first. ``size`` is the total bytes of the compressed layers and documents.
    """

    id: str
    config: ImageConfig
    layers: tuple[str, ...]
    size: int
    repo_tags: tuple[str, ...] = ()
    repo_digests: tuple[str, ...] = ()


def layer_name_from_diff_id(diff_id: str) -> str:
    return diff_id.partition(":")[2]


class ImageDirectory:
    def __init__(self, root: Path) -> None:
        self.root = root
        self._index = root / "index.json"
        self._seen: tuple[int, int, int] | None = None
        self._records: dict[str, ImageRecord] = {}

    def load_records(self) -> dict[str, ImageRecord]:
        """Returns the images by ID. The index file is read again only if it has changed."""
        try:
            status = self._index.stat()
        except FileNotFoundError:
            return {}
        seen = status.st_ino, status.st_mtime_ns, status.st_size
        if seen != self._seen:
            try:
                records = msgspec.json.decode(self._index.read_bytes(), type=tuple[ImageRecord, ...])
            except msgspec.DecodeError as error:
                raise OSError(errno.EIO, str(error), str(self._index)) from None
            self._records, self._seen = {each.id: each for each in records}, seen
        return self._records

    def add(self, record: ImageRecord) -> ImageRecord:
        """Stores an image and returns the stored record. If the image already exists, the new names are added
        to it. Its tags are removed from any other image.
        """
        with self._lock_directory():
            records = dict(self.load_records())
            if (old := records.get(record.id)) is not None:
                record = msgspec.structs.replace(
                    record,
                    repo_tags=_merge_without_duplicates(old.repo_tags, record.repo_tags),
                    repo_digests=_merge_without_duplicates(old.repo_digests, record.repo_digests),
                )
            for each in records.values():
                if each.id != record.id and not set(record.repo_tags).isdisjoint(each.repo_tags):
                    tags = tuple(tag for tag in each.repo_tags if tag not in record.repo_tags)
                    records[each.id] = msgspec.structs.replace(each, repo_tags=tags)
            records[record.id] = record
            self._write_index(records.values())
        return record

    def remove(self, image_id: str) -> list[Path]:
        """Removes an image from the index. Returns the directories that the caller must delete."""
        with self._lock_directory():
            records = dict(self.load_records())
            if records.pop(image_id, None) is not None:
                self._write_index(records.values())
            return self._evict_unused_layers(records.values())

    def pin_image_layers(self, image_id: str, name: str) -> ImageRecord | None:
        """Protects an image's layers from deletion until ``release_layers``. Returns None if the image does
        not exist.
        """
        with self._lock_directory():
            record = self.load_records().get(image_id)
            if record is not None:
                (self.root / "holds").mkdir(exist_ok=True)
                hold = self.root / "holds" / quote(name, safe="")
                # Skip fsync. After a power failure, no container is left to need these layers.
                _write_atomically(hold, msgspec.json.encode(record.layers), is_synchronized=False)
            return record

    def list_layers_in_use(self) -> frozenset[tuple[str, ...]]:
        """Returns the layers of every image that a container uses, on any node that shares this directory."""
        return frozenset(
            self._read_pinned_layer_lists(
                path for path in (self.root / "holds").glob("*") if path.name[0] != "."
            )
        )

    def release_layers(self, name: str) -> list[Path]:
        """Unpins the layers that ``pin_image_layers`` pinned for ``name``, or for any name that starts with
        ``name/``. Returns the directories of unused layers, which the caller must delete.
        """
        hold = self.root / "holds" / quote(name, safe="")
        if not hold.exists():
            return []
        with self._lock_directory():
            for each in (hold, *hold.parent.glob(f"{hold.name}{quote('/', safe='')}*")):
                each.unlink(missing_ok=True)
            return self._evict_unused_layers(self.load_records().values())

    def layer_path(self, layer: str) -> Path:
        return self.root / "layers" / layer / FILES

    def has_layer(self, layer: str) -> bool:
        return self.layer_path(layer).is_dir()

    def layer_omits_parent_dir_entries(self, layer: str) -> bool:
        """Returns whether the layer's tar archive contains a file, such as ``tmp/a``, without an entry for
        its directory.
        """
        return bool(json.loads((self.root / "layers" / layer / UNPACKED).read_bytes())["implied"])

    def move_unpacked_layer_into_store(self, layer: str, unpacked: Path) -> None:
        """Moves an unpacked layer into the store, unless another process has already added it."""
        with self._lock_directory():
            if not self.has_layer(layer):
                unpacked.rename(self.root / "layers" / layer)
                sync_to_disk(self.root / "layers")

    @contextmanager
    def open_temp_work_directory(self, layers: Iterable[str]) -> Iterator[Path]:
        """Yields a temporary work directory. The given layers are protected from deletion until the block exits."""
        for name in ("layers", "downloads", "work", "holds"):
            (self.root / name).mkdir(parents=True, exist_ok=True, mode=0o700)
        with self._lock_directory():
            path = Path(mkdtemp(dir=self.root / "work"))
            lock = _lock_file(path / "lock")
            (path / "layers.json").write_bytes(msgspec.json.encode(tuple(layers)))
        try:
            yield path
        finally:
            lock.close()

    def find_abandoned_work_directories(self) -> list[Path]:
        """Returns the work directories of processes that have exited. The caller must delete them."""
        found = []
        with self._lock_directory():
            for path in self._list_work_directories():
                with suppress(BlockingIOError, FileNotFoundError):
                    _lock_file(path / "lock").close()
                    found.append(path)
        return found

    @contextmanager
    def reserve_download_path(self, digest: str, workspace: Path) -> Iterator[Path]:
        """Yields the path to download a compressed layer to."""
        # All processes use the same path, so that one can resume another's download.
        path = self.root / "downloads" / layer_name_from_diff_id(digest)
        try:
            lock = _lock_file(path)
        except BlockingIOError:
            # Another download is using the shared path.
            yield workspace / path.name
            return
        with lock:
            yield path

    def disk_usage(self) -> tuple[int, int]:
        """Returns the bytes and inodes that all layers use. Also creates the image directory if needed, so
        that callers can query its file system.
        """
        self.root.mkdir(parents=True, exist_ok=True)
        size = inodes = 0
        for path in (self.root / "layers").glob(f"*/{UNPACKED}"):
            with suppress(FileNotFoundError):
                found = json.loads(path.read_bytes())  # not msgspec, which would reject non-UTF-8 file names
                size, inodes = size + found["size"], inodes + found["inodes"]
        return size, inodes

    def _evict_unused_layers(self, records: Iterable[ImageRecord]) -> list[Path]:
        """Moves unused layers into temporary directories, and returns those directories. Deleting them is
        slow, so the caller does it after releasing the lock.
        """
        needed = {layer for record in records for layer in record.layers}
        needed = needed.union(
            *self.list_layers_in_use(),
            *self._read_pinned_layer_lists(path / "layers.json" for path in self._list_work_directories()),
        )
        found = []
        for path in (self.root / "layers").glob("*"):
            if path.name not in needed:
                found.append(Path(mkdtemp(dir=self.root / "work")))
                path.rename(found[-1] / path.name)
        return found

    def _read_pinned_layer_lists(self, paths: Iterable[Path]) -> Iterator[tuple[str, ...]]:
        for path in paths:
            # A power failure may have truncated the file.
            with suppress(FileNotFoundError, msgspec.DecodeError):
                yield msgspec.json.decode(path.read_bytes(), type=tuple[str, ...])

    def _list_work_directories(self) -> list[Path]:
        return sorted((self.root / "work").glob("*"))

    @contextmanager
    def _lock_directory(self) -> Iterator[None]:
        """Holds an exclusive lock against other processes and threads."""
        self.root.mkdir(parents=True, exist_ok=True, mode=0o700)
        with _lock_file(self.root / "lock", wait=True):
            yield

    def _write_index(self, records: Iterable[ImageRecord]) -> None:
        _write_atomically(self._index, msgspec.json.encode(tuple(records)))


def _merge_without_duplicates(old: tuple[str, ...], new: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(old + new))


def _lock_file(path: Path, *, wait: bool = False) -> IO[bytes]:
    """Opens a file and locks it until it is closed. Raises BlockingIOError if another process holds the lock."""
    file = path.open("ab")
    try:
        if sys.platform != "win32" and not try_lock(file, wait=wait):
            raise BlockingIOError(errno.EAGAIN, "another process has locked the file", str(path))
    except BaseException:
        file.close()
        raise
    return file


def _write_atomically(path: Path, content: bytes, *, is_synchronized: bool = True) -> None:
    """Replaces a file atomically. The write survives a power failure only if ``is_synchronized`` is true."""
    new = path.with_name(f".{path.name}.new")
    new.write_bytes(content)
    if is_synchronized:
        replace_durably(new, path)
    else:
        new.replace(path)
