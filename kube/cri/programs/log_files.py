"""The files of one container's log. To save descriptors, a file stays open only if it is removed while a reader needs it.

A file is a series of chunks, each a header and a MessagePack array of lines. Releases up to 0.9.0 wrote one bare array.
"""

import struct
import sys
import zlib
from bisect import bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from io import BytesIO
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

import msgspec

from kube.base.process.descriptors import require_free_descriptor
from kube.cri.streaming import LogLine

MAX_FILE_BYTES: Final = 10 << 20
"""The kubelet's containerLogMaxSize."""
MAX_FILES: Final = 2
_MARKER: Final = b"\xc1"
"""MessagePack never uses this byte."""
_HEADER: Final = struct.Struct("<cHII")
"""The marker, the number of lines, and the array's size and CRC."""
MAX_CHUNK_LINES: Final = 1024
_LOST: Final = LogLine(0.0, b"[a part of this log was removed or damaged]\n", "stderr")
_decode_lines: Final = msgspec.msgpack.Decoder(list[LogLine]).decode


class _Chunk(NamedTuple):
    first_line: int
    file: int
    offset: int
    size: int
    crc: int
    lines: int


def _find_chunk(chunks: list[_Chunk], line: int) -> _Chunk:
    return chunks[bisect_right(chunks, line, key=lambda each: each.first_line) - 1]


def _read_chunk(file: BinaryIO, chunk: _Chunk) -> tuple[int, list[LogLine]]:
    file.seek(chunk.offset)
    if zlib.crc32(data := file.read(chunk.size)) == chunk.crc:
        return chunk.first_line, _decode_lines(data)
    return chunk.first_line, [_LOST, *[LogLine(0.0, b"")] * (chunk.lines - 1)]


class KeptFile:
    """A file that can still be read after its removal. Readers share it, and it closes with the last of them."""

    def __init__(self, file: BinaryIO, chunks: list[_Chunk]) -> None:
        self._file = file
        self._chunks = chunks
        self.lines = range(chunks[0].first_line, chunks[-1].first_line + chunks[-1].lines)

    def read_chunk(self, line: int) -> tuple[int, list[LogLine]]:
        return _read_chunk(self._file, _find_chunk(self._chunks, line))

    def __del__(self) -> None:
        self._file.close()


class LogFiles:
    """The files are named ``STEM.NUMBER.log``. ``on_resize`` gets each change of their total size."""

    def __init__(
        self, ensure_folder: Callable[[], Path], stem: str, on_resize: Callable[[int], None]
    ) -> None:
        self.sizes: dict[int, int] = {}
        """The size of each file by its number."""
        self.stop = 0
        """The number of the next line."""
        self._ensure_folder = ensure_folder
        self._stem = stem
        self._on_resize = on_resize
        self._chunks: list[_Chunk] = []
        self.before_removal: Callable[[int], None] = lambda _: None
        """Gets the number of each file that is about to be removed."""

    @property
    def start(self) -> int:
        return self._chunks[0].first_line if self._chunks else self.stop

    def get_path(self, number: int) -> Path:
        return self._ensure_folder() / f"{self._stem}.{number}.log"

    def append(self, lines: Sequence[LogLine]) -> None:
        """Raises OSError."""
        data = msgspec.msgpack.encode(lines)
        crc = zlib.crc32(data)
        record = _HEADER.pack(_MARKER, len(lines), len(data), crc) + data
        number = max(self.sizes, default=0)
        if self.sizes.get(number, 0) + len(record) > MAX_FILE_BYTES:
            number += 1
            self.remove_oldest(keep=MAX_FILES - 1)
        offset = self.sizes.setdefault(number, 0)
        with self.get_path(number).open("ab") as file:
            if file.tell() != offset:  # a write has failed halfway, or a cleanup has removed the file
                file.truncate(offset)
            file.write(record)
        self._add_chunk(len(lines), number, offset + _HEADER.size, len(data), crc)
        self.sizes[number] += len(record)
        self._on_resize(len(record))

    def _add_chunk(self, lines: int, file: int, offset: int, size: int, crc: int) -> None:
        if lines:
            self._chunks.append(_Chunk(self.stop, file, offset, size, crc, lines))
            self.stop += lines

    def read_chunk(self, line: int) -> tuple[int, list[LogLine]]:
        """Returns the number of the first line, and the lines, of the chunk that has this line. Raises OSError."""
        chunk = _find_chunk(self._chunks, line)
        with suppress(FileNotFoundError), self.get_path(chunk.file).open("rb") as file:
            return _read_chunk(file, chunk)
        return _read_chunk(BytesIO(), chunk)

    def keep(self, number: int) -> KeptFile | None:
        """Returns None if the file has no lines, or can't be opened."""
        if chunks := [each for each in self._chunks if each.file == number]:
            with suppress(OSError):
                require_free_descriptor()
                path = self.get_path(number)
                # Windows can't remove a file that is open.
                return KeptFile(
                    BytesIO(path.read_bytes()) if sys.platform == "win32" else path.open("rb"), chunks
                )
        return None

    def load_index(self) -> None:
        """Finds the chunks that an earlier process has written."""
        for number in sorted(self.sizes):
            try:
                self._index_file(number, self.get_path(number).read_bytes())
            except OSError, struct.error, msgspec.DecodeError:
                self._add_chunk(1, number, 0, 0, crc=-1)  # this reads as the notice of a loss

    def _index_file(self, number: int, data: bytes) -> None:
        offset = 0
        while data.startswith(_MARKER, offset):
            _, lines, size, crc = _HEADER.unpack_from(data, offset)
            self._add_chunk(lines, number, offset + _HEADER.size, size, crc)
            offset += _HEADER.size + size
        if rest := data[offset:]:
            self._add_chunk(len(_decode_lines(rest)), number, offset, len(rest), zlib.crc32(rest))

    def remove_oldest(self, *, keep: int = 0) -> None:
        removed = 0
        while len(self.sizes) > keep:
            number = min(self.sizes)
            self.before_removal(number)
            removed += self.sizes.pop(number)
            with suppress(OSError):
                self.get_path(number).unlink()
        self._chunks = [each for each in self._chunks if each.file in self.sizes]
        self._on_resize(-removed)
