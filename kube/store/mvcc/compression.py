"""In-memory compression of old values in a large keyspace.

Values of the same kind are very similar: a 5 KB pod compresses to 220 bytes if the dictionary is another pod
from the same template. Compression takes about 20 microseconds and decompression (``KeyValue.value``) about
three. Disks, backups and other processes always get uncompressed values.
"""

import zlib
from typing import Final

from msgspec import Struct
from msgspec.structs import force_setattr

from kube.base.cache import LruCache
from kube.store.kv import KeyValue

_MIN_VALUE_BYTES: Final = 200
"""Values smaller than this many bytes are not worth compressing."""
_MAX_VALUE_BYTES: Final = 64_000
"""Compressing a larger value could block the event loop for longer than a time slice."""
_RAW_DEFLATE_WBITS: Final = -zlib.MAX_WBITS
_DICTIONARY_BYTES: Final = 32_000
"""The size of the compression dictionary. Deflate can't look back much further than this."""
_MIN_VALUES_PER_DICTIONARY: Final = 256
"""How many values must be compressed with a dictionary before it may be replaced. Frequent replacement would
waste memory, because each compressed value keeps its dictionary alive.
"""
_MAX_PREFIX_COMPRESSORS: Final = 200
_LENGTH_PREFIX_BYTES: Final = 4


class CompressedValue(Struct, frozen=True, gc=False, eq=False):
    """A compressed value. Its length, hash and equality are those of the uncompressed value.

    ``data`` starts with the uncompressed length.
    """

    data: bytes
    dictionary: bytes

    def decompress(self) -> bytes:
        return zlib.decompressobj(_RAW_DEFLATE_WBITS, self.dictionary).decompress(
            self.data[_LENGTH_PREFIX_BYTES:]
        )

    def __len__(self) -> int:
        return int.from_bytes(self.data[:_LENGTH_PREFIX_BYTES])

    def __eq__(self, other: object) -> bool:
        return self.decompress() == (other.decompress() if isinstance(other, CompressedValue) else other)

    def __hash__(self) -> int:
        return hash(self.decompress())


class _PrefixCompressor:
    """Compresses the values under one key prefix with a shared dictionary.

    A value that compresses poorly is added to the dictionary, so that similar values compress better. The
    dictionary's oldest content is dropped to make room.
    """

    def __init__(self, value: bytes) -> None:
        self._dictionary = b""
        self._extend_dictionary(value)

    def _extend_dictionary(self, value: bytes) -> None:
        self._dictionary = (self._dictionary + value)[-_DICTIONARY_BYTES:]
        self._deflate = zlib.compressobj(
            3, zlib.DEFLATED, _RAW_DEFLATE_WBITS, 5, zlib.Z_FIXED, self._dictionary
        )
        self._compressed = 0

    def compress(self, value: bytes) -> CompressedValue | None:
        """Returns None if compression would not at least halve the value's size."""
        deflate = self._deflate.copy()
        data = b"".join((len(value).to_bytes(_LENGTH_PREFIX_BYTES), deflate.compress(value), deflate.flush()))
        self._compressed += 1
        compressed = CompressedValue(data, self._dictionary) if len(data) < len(value) // 2 else None
        if len(data) > len(value) // 4 and self._compressed >= _MIN_VALUES_PER_DICTIONARY:
            self._extend_dictionary(value)
        return compressed


class Compressor:
    """Compresses the values of one keyspace."""

    def __init__(self) -> None:
        self._kinds: LruCache[bytes, _PrefixCompressor] = LruCache(_MAX_PREFIX_COMPRESSORS)

    def compress(self, kv: KeyValue) -> bool:
        """Compresses the value of ``kv`` in place. Returns whether compression was attempted."""
        value = kv.content
        if type(value) is not bytes or not _MIN_VALUE_BYTES <= len(value) <= _MAX_VALUE_BYTES:
            return False
        name = b"/".join(kv.key.split(b"/", 3)[:3])  # the key's resource prefix, such as /registry/pods
        kind = self._kinds.get(name)
        if kind is None:
            kind = self._kinds[name] = _PrefixCompressor(value)
        compressed = kind.compress(value)
        if compressed is not None:
            force_setattr(kv, "content", compressed)
        return True
