"""HTTP/2 header compression (HPACK, RFC 7541).

The encoder does not use the dynamic table, because the server's headers rarely vary and are encoded only
once. The decoder caches decoded header blocks until its dynamic table changes, because clients mostly repeat
their headers.

The ``hpack`` library supplies only the static table and the Huffman code. Its own decoder is four times
slower than this one.
"""

from collections import deque
from collections.abc import Iterable
from typing import Final, TypeAlias

from hpack.huffman_table import HUFFMAN_COMPLETE, HUFFMAN_EMIT_SYMBOL, HUFFMAN_FAIL, HUFFMAN_TABLE
from hpack.table import HeaderTable

from kube.base.cache import LruCache

Header: TypeAlias = tuple[bytes, bytes]
Headers: TypeAlias = tuple[Header, ...]

STATIC_TABLE: Final[Headers] = tuple(HeaderTable.STATIC_TABLE)
"""The static table from RFC 7541, appendix A. Its first entry has index 1."""

TABLE_SIZE: Final = 4096
"""The size limit of the dynamic table in bytes: the default of SETTINGS_HEADER_TABLE_SIZE, which this server
never changes.
"""
ENTRY_OVERHEAD: Final = 32
_DECODED_BLOCK_CACHE_SIZE: Final = 256
"""The number of decoded header blocks to cache."""
_MAX_CACHED_BLOCK_BYTES: Final = 2048


class HpackError(ValueError):
    """The header block cannot be decoded, so the connection's compression state is lost."""


class HeaderListTooLargeError(HpackError):
    """The headers are larger than the limit."""


def encode_integer(value: int, prefix_bits: int, first: int) -> bytes:
    """Encodes an integer (RFC 7541, 5.1). The value starts in the low ``prefix_bits`` bits of the first byte.
    ``first`` holds the high bits of that byte.
    """
    limit = (1 << prefix_bits) - 1
    if value < limit:
        return bytes((first | value,))
    out = bytearray((first | limit,))
    value -= limit
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def encode(headers: Iterable[Header]) -> bytes:
    """Encodes headers without using the dynamic table, so the block is valid on any connection."""
    return b"".join(encode_field(name, value) for name, value in headers)


def encode_field(name: bytes, value: bytes) -> bytes:
    if (whole := _STATIC_FIELDS.get((name, value))) is not None:
        return whole
    return encode_name(name) + encode_integer(len(value), 7, 0) + value


def encode_name(name: bytes) -> bytes:
    """Returns the beginning of a field, up to the length of its value."""
    return _STATIC_NAMES.get(name) or b"\0" + encode_integer(len(name), 7, 0) + name


_STATIC_FIELDS: Final = {each: encode_integer(index, 7, 0x80) for index, each in enumerate(STATIC_TABLE, 1)}
_STATIC_NAMES: Final = {
    name: encode_integer(index, 4, 0) for index, (name, _) in reversed(tuple(enumerate(STATIC_TABLE, 1)))
}


class Decoder:
    """The HPACK decoder of one connection. ``max_list`` is the header list limit in bytes, counted as in RFC
    9113, 6.5.2.
    """

    def __init__(self, max_list: int) -> None:
        self._max_list = max_list
        self._dynamic: deque[Header] = deque()
        self._size = 0
        self._max_size = TABLE_SIZE
        self._memo: LruCache[bytes, Headers] = LruCache(_DECODED_BLOCK_CACHE_SIZE)
        """Decoded blocks, valid until the table changes."""

    def decode(self, block: bytes) -> Headers:
        """Decodes a header block. Raises HpackError, after which the decoder is unusable."""
        known = self._memo.get(block)
        if known is not None:
            return known
        headers, changed = self._decode_header_block(block)
        if changed:
            self._memo.clear()
        elif len(block) <= _MAX_CACHED_BLOCK_BYTES:
            self._memo[block] = headers
        return headers

    def _decode_header_block(self, block: bytes) -> tuple[Headers, bool]:
        headers: list[Header] = []
        position, size, changed = 0, 0, False
        while position < len(block):
            first = block[position]
            if first & 0x80:
                index, position = _decode_integer(block, position, 7)
                header = self._lookup_entry(index)
            elif first & 0xE0 == 0x20:
                if headers:
                    raise HpackError("the table's size changes after a field")
                limit, position = _decode_integer(block, position, 5)
                if limit > TABLE_SIZE:
                    raise HpackError(f"a table of {limit} bytes exceeds SETTINGS_HEADER_TABLE_SIZE")
                self._max_size = limit
                self._evict_from_dynamic_table()
                changed = True
                continue
            else:
                indexed = first & 0x40
                index, position = _decode_integer(block, position, 6 if indexed else 4)
                name, position = (
                    _decode_string(block, position) if not index else (self._lookup_entry(index)[0], position)
                )
                value, position = _decode_string(block, position)
                header = (name, value)
                if indexed:
                    self._add_to_dynamic_table(header)
                    changed = True
            size += len(header[0]) + len(header[1]) + ENTRY_OVERHEAD
            if size > self._max_list:
                raise HeaderListTooLargeError(f"the headers exceed {self._max_list} bytes")
            headers.append(header)
        return tuple(headers), changed

    def _lookup_entry(self, index: int) -> Header:
        if 0 < index <= len(STATIC_TABLE):
            return STATIC_TABLE[index - 1]
        dynamic = index - len(STATIC_TABLE) - 1
        if index and dynamic < len(self._dynamic):
            return self._dynamic[dynamic]
        raise HpackError(f"there is no field with the index {index}")

    def _add_to_dynamic_table(self, header: Header) -> None:
        self._dynamic.appendleft(header)
        self._size += len(header[0]) + len(header[1]) + ENTRY_OVERHEAD
        self._evict_from_dynamic_table()

    def _evict_from_dynamic_table(self) -> None:
        while self._size > self._max_size:
            name, value = self._dynamic.pop()
            self._size -= len(name) + len(value) + ENTRY_OVERHEAD


def _decode_integer(block: bytes, position: int, prefix_bits: int) -> tuple[int, int]:
    """Decodes an integer and returns it with the position that follows it."""
    limit = (1 << prefix_bits) - 1
    value = block[position] & limit
    position += 1
    if value < limit:
        return value, position
    for shift in range(0, 35, 7):
        if position >= len(block):
            raise HpackError("the header block ends within an integer")
        byte = block[position]
        position += 1
        value += (byte & 0x7F) << shift
        if not byte & 0x80:
            return value, position
    raise HpackError("an integer is too long")


def _decode_string(block: bytes, position: int) -> tuple[bytes, int]:
    if position >= len(block):
        raise HpackError("the header block ends before a string")
    compressed = block[position] & 0x80
    length, position = _decode_integer(block, position, 7)
    end = position + length
    if end > len(block):
        raise HpackError("the header block ends within a string")
    data = block[position:end]
    return _decode_huffman(data) if compressed else data, end


class _HuffmanSteps(dict[int, tuple[int, bytes, int]]):
    """Maps 256 times a state plus a byte to the same for the next state, the symbols, and whether a string may end there.

    The library steps by half bytes, which takes a tenth of the time of a GET for a path that is new to the connection.
    """

    def __missing__(self, key: int) -> tuple[int, bytes, int]:
        state, symbols = key >> 8, b""
        for half in divmod(key & 0xFF, 16):
            state, flags, symbol = HUFFMAN_TABLE[16 * state + half]
            if flags & HUFFMAN_FAIL:
                raise HpackError("Invalid Huffman string")
            if flags & HUFFMAN_EMIT_SYMBOL:
                symbols += bytes((symbol,))
        step = self[key] = state << 8, symbols, flags & HUFFMAN_COMPLETE
        return step


_HUFFMAN_STEPS: Final = _HuffmanSteps()


def _decode_huffman(data: bytes) -> bytes:
    state, may_end, decoded = 0, 1, bytearray()
    for byte in data:
        state, symbols, may_end = _HUFFMAN_STEPS[state + byte]
        decoded += symbols
    if not may_end:
        raise HpackError("Incomplete Huffman string")
    return bytes(decoded)
