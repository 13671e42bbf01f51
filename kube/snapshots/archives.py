"""Reads the manifests of a cluster dump from a file, a directory, or a compressed file or tar archive, without unpacking
to disk.
"""

import bz2
import gzip
import io
import json
import lzma
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path, PurePath, PurePosixPath
from typing import IO, Any, Final

from kube.base.process.memory import get_memory_limit_bytes
from kube.store.kv import KeyValue

_SUFFIXES: Final = (".json", ".yaml", ".yml")
_DECOMPRESSORS: Final[Mapping[bytes, Callable[[IO[bytes]], io.BufferedIOBase]]] = frozendict(
    {
        b"\x1f\x8b": lambda stream: gzip.GzipFile(fileobj=stream),
        b"BZh": bz2.BZ2File,
        b"\xfd7zXZ": lzma.LZMAFile,
    }
)
_UNSUPPORTED_ARCHIVE_MAGIC: Final = frozendict(
    {
        b"PK\x03\x04": "zip",
        b"\x28\xb5\x2f\xfd": "zstd",
    }
)
_IGNORED_FILES: Final = re.compile(
    r"""
    (^|/)(logs\.txt|metadata/version)$
    | (^|/)(\.[^./]|__MACOSX/)
    # Velero has each object again in a folder for each API version.
    | (^|/)resources/[^/]+/v\d[^/]*/(cluster|namespaces/[^/]+)/[^/]+\.json$
    """,
    re.VERBOSE,
)
"""Matches the files in a cluster dump that are ignored without a warning, such as logs and hidden files."""
_START_OF_LOG: Final = re.compile(r"==== START (logs for container \S+ of pod \S+ ====)$")
_CHUNK_BYTES: Final = 1 << 16
_INITIAL_UNPACK_LIMIT_BYTES: Final = 32 << 20
_MEMORY_FACTOR: Final = 5
"""The ratio of peak memory use to the size of a dump's text, for JSON as kubectl indents it."""
_MAX_COMPRESSION_RATIO: Final = 200
"""The maximum decompression ratio, to stop gzip bombs. Real dumps compress 10 to 100 times; gzip can reach
1000, and more if nested.
"""
_CLUSTER_BYTES: Final = 128 << 20
_BYTES_PER_OBJECT: Final = 16 << 10


def require_memory_for_cluster(keys: Sequence[KeyValue]) -> None:
    """Raises MemoryError if a cluster with these objects would not fit. Once it runs, a lack of memory would
    end the process without a message.
    """
    needed = _CLUSTER_BYTES + sum(_BYTES_PER_OBJECT + _MEMORY_FACTOR * len(each.value) for each in keys)
    if needed > get_memory_limit_bytes():
        raise MemoryError


class _CountingReader(io.RawIOBase):
    """A stream that passes the number of bytes it reads to a callback. ``head`` holds its first bytes, so
    that the file type can be detected without seeking.
    """

    def __init__(
        self, stream: IO[bytes] | io.BufferedIOBase, count: Callable[[int], None], head: bytes = b""
    ) -> None:
        self._stream = stream
        self._count = count
        self.head = self._unread = head + stream.read(tarfile.BLOCKSIZE)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._unread[: len(buffer)] or self._stream.read(len(buffer))
        self._unread = self._unread[len(data) :]
        self._count(len(data))
        buffer[: len(data)] = data
        return len(data)


class DumpReader:
    """Yields the name and content of each file in a dump, with the logs of ``kubectl cluster-info dump``
    removed.

    The methods raise ValueError for a damaged dump, MemoryError for one that is too large, and OSError for a file that can't be read.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._allowance = _INITIAL_UNPACK_LIMIT_BYTES
        self._room = (get_memory_limit_bytes() - _CLUSTER_BYTES) / _MEMORY_FACTOR
        self.skipped: list[str] = []
        """The files in the dump that were not read, although they might contain Kubernetes objects."""

    def read_directory(self, folder: Path) -> Iterator[tuple[str, bytes]]:
        for path in _walk_files(folder, set()):
            if self._should_read(path.relative_to(folder), is_regular=path.is_file()):
                with path.open("rb") as file:
                    yield from self.read_file(file, str(path))

    def read_file(self, file: IO[bytes], name: str, head: bytes = b"") -> Iterator[tuple[str, bytes]]:
        """Yields the name and content of a file, or of each file in an archive. ``head`` holds the bytes that
        the caller has already read from ``file``.
        """
        try:
            yield from self._iter_archive_files(
                _CountingReader(file, self._count_compressed_bytes, head), name
            )
        except EOFError:
            raise ValueError(f"{name} is damaged: its end is missing") from None
        except (OSError, lzma.LZMAError, zlib.error, tarfile.TarError, UnicodeError) as error:
            if isinstance(error, OSError) and error.errno:  # gzip and bz2 raise OSError without one
                raise
            raise ValueError(f"{name} is damaged: {error}") from None

    def _count_compressed_bytes(self, size: int) -> None:
        self._allowance += size * _MAX_COMPRESSION_RATIO

    def _count_unpacked_bytes(self, size: int) -> None:
        self._allowance -= size
        if self._allowance < 0:
            raise ValueError(
                f"{self._name} unpacks to more than {_MAX_COMPRESSION_RATIO} times its size: if you trust it, unpack it first"
            )

    def _iter_archive_files(
        self, raw: _CountingReader, name: str, *, is_member: bool = False
    ) -> Iterator[tuple[str, bytes]]:
        stream: IO[bytes] = io.BufferedReader(raw, _CHUNK_BYTES)
        if decompress := next(
            (each for magic, each in _DECOMPRESSORS.items() if raw.head.startswith(magic)), None
        ):
            raw = _CountingReader(decompress(stream), self._count_unpacked_bytes)
            stream = io.BufferedReader(raw, _CHUNK_BYTES)
        for magic, kind in _UNSUPPORTED_ARCHIVE_MAGIC.items():
            if raw.head.startswith(magic):
                raise ValueError(
                    f"{name} is a {kind} archive: unpack it first. Only tar, gzip, bzip2 and xz are read"
                )
        if raw.head[257:262] == b"ustar" and not is_member:
            yield from self._read_tar(stream, name)
        else:
            data = _read_skipping_container_logs(stream, json.detect_encoding(raw.head), name, self._room)
            self._room -= len(data)
            yield name, data

    def _read_tar(self, stream: IO[bytes], name: str) -> Iterator[tuple[str, bytes]]:
        with tarfile.open(fileobj=stream, mode="r|", tarinfo=_StrictTarInfo) as archive:
            for member in archive:
                is_regular = member.isfile() and not member.issparse()
                if not member.isdir() and self._should_read(
                    PurePosixPath(member.name), is_regular=is_regular
                ):
                    file = archive.extractfile(member)
                    assert file is not None
                    yield from self._iter_archive_files(
                        _CountingReader(file, lambda _: None), f"{name}: {member.name}", is_member=True
                    )
        while stream.read(_CHUNK_BYTES):  # read to the end, so that gzip verifies its checksum
            pass

    def _should_read(self, path: PurePath, *, is_regular: bool) -> bool:
        if _IGNORED_FILES.search(path.as_posix()):
            return False
        if is_regular and path.name.lower().removesuffix(".gz").endswith(_SUFFIXES):
            return True
        self.skipped.append(str(path))
        return False


def _walk_files(folder: Path, visited: set[Path]) -> Iterator[Path]:
    """Yields the files, and follows links. A link to a directory above is yielded instead, so that it gets a note."""
    visited.add(folder.resolve())
    for path in sorted(folder.iterdir()):
        if not path.is_dir():
            yield path
        elif path.name.startswith(".") or (real := path.resolve()) in visited:
            continue
        elif path.is_symlink() and folder.resolve().is_relative_to(real):
            yield path
        else:
            yield from _walk_files(path, visited)


class _StrictTarInfo(tarfile.TarInfo):
    """Raises an error for a missing or damaged tar header. By default tarfile treats that as the end of the
    archive, silently losing objects.
    """

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Any:
        try:
            return super().fromtarfile(archive)
        except tarfile.EOFHeaderError:  # type: ignore[attr-defined]  # typeshed lacks it
            raise
        except tarfile.HeaderError as error:
            raise tarfile.ReadError(str(error)) from None


def _read_skipping_container_logs(stream: IO[bytes], encoding: str, name: str, limit: float) -> bytes:
    """Returns the content as UTF-8, with container logs replaced by empty lines. Logs can be huge and may be binary.

    Raises MemoryError if the rest exceeds ``limit`` bytes.
    """
    lines = io.TextIOWrapper(
        stream, encoding, "surrogateescape" if encoding.startswith("utf-8") else "strict"
    )
    kept = bytearray()
    end = tail = ""
    while line := lines.readline(_CHUNK_BYTES):
        if end:
            # the "==== END" marker may share a line with the last log output
            tail = tail[-len(end) :] + line.rstrip()
            end = "" if tail.endswith(end) else end
        elif line.startswith("====") and (start := _START_OF_LOG.match(line.rstrip())):
            end, tail = f"==== END {start[1]}", ""
        else:
            kept += line.encode(errors="surrogateescape")
            if len(kept) > limit:
                raise MemoryError
            continue
        kept += b"\n" * line.endswith("\n")
    if end:
        raise ValueError(f"{name} is damaged: it ends within the {end.strip('= ').removeprefix('END ')}")
    return bytes(kept)
