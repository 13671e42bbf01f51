"""HTTP/2 header compression (HPACK, RFC 7541).

The encoder does not use the dynamic table, because the server's headers rarely vary and are encoded only
once. The decoder caches decoded header blocks until its dynamic table changes, because clients mostly repeat
their headers.

The ``hpack`` library supplies only the static table and the Huffman code. Its own decoder is four times
slower than this one.
"""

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
_STATIC_ENTRIES: Final = tuple(
    ((name, value), len(name) + len(value) + ENTRY_OVERHEAD) for name, value in ((b"", b""), *STATIC_TABLE)
)
_FIRST_DYNAMIC_INDEX: Final = len(_STATIC_ENTRIES)
_DECODED_BLOCK_CACHE_SIZE: Final = 256
"""The number of decoded header blocks to cache."""
_MAX_CACHED_BLOCK_BYTES: Final = 2048
_MAX_CACHED_FIELDS: Final = 32
_MAX_SIZE_UPDATE_BYTES: Final = 12
"""A block may begin with two updates of the table's size (RFC 7541, 4.2)."""
EMPTY_TABLE: Final = b"\x20"
"""Begins a block to say that the encoder's dynamic table has the size 0."""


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


_STATIC_FIELDS: Final = frozendict(
    {each: encode_integer(index, 7, 0x80) for index, each in enumerate(STATIC_TABLE, 1)}
)
_STATIC_NAMES: Final = frozendict(
    {name: encode_integer(index, 4, 0) for index, (name, _) in reversed(tuple(enumerate(STATIC_TABLE, 1)))}
)


class Decoder:
    """The HPACK decoder of one connection. ``max_list`` is the header list limit in bytes, counted as in RFC
    9113, 6.5.2.
    """

    def __init__(self, max_list: int) -> None:
        self._max_list = max_list
        self._table = list(_STATIC_ENTRIES)
        """The fields of the static and then of the dynamic table, with their sizes. The index 0 is not used."""
        self._size = 0
        self._max_size = TABLE_SIZE
        self._memo: LruCache[bytes, tuple[Headers, int]] = LruCache(_DECODED_BLOCK_CACHE_SIZE)
        """Decoded blocks, valid until the table changes."""

    def decode(self, block: bytes) -> Headers:
        """Decodes a header block. Raises HpackError, after which the decoder is unusable."""
        return self.decode_with_size(block)[0]

    def decode_with_size(self, block: bytes) -> tuple[Headers, int]:
        """Also returns the size of the header list."""
        known = self._memo.get(block)
        if known is not None:
            return known
        headers, size, changed = self._decode_header_block(block)
        if changed:
            if self._memo:
                self._memo.clear()
        elif len(block) <= _MAX_CACHED_BLOCK_BYTES and len(headers) <= _MAX_CACHED_FIELDS:
            self._memo[block] = headers, size
        return headers, size

    def _decode_header_block(self, block: bytes) -> tuple[Headers, int, bool]:
        headers: list[Header] = []
        table, end = self._table, len(block)
        position, room, changed = 0, self._max_list, False
        while position < end:
            first = block[position]
            position += 1
            index, limit = _FIRST_BYTES[first]
            if index == limit:
                index, position = _decode_long_integer(block, position, limit)
            if 0x20 <= first < 0x40:
                if headers:
                    raise HpackError("the table's size changes after a field")
                if position > _MAX_SIZE_UPDATE_BYTES:
                    raise HpackError("the table's size changes too often")
                self._resize_dynamic_table(index)
                changed = True
                continue
            try:
                header, size = table[index]
            except IndexError:
                raise HpackError(f"there is no field with the index {index}") from None
            if first <= 0x80:
                if index:
                    name = header[0]
                elif first < 0x80:
                    name, position = _decode_string(block, position)
                else:
                    raise HpackError("there is no field with the index 0")
                value, position = _decode_string(block, position)
                header = (name, value)
                size = len(name) + len(value) + ENTRY_OVERHEAD
                if first >= 0x40:
                    table.insert(_FIRST_DYNAMIC_INDEX, (header, size))
                    self._size += size
                    self._evict_from_dynamic_table()
                    changed = True
            room -= size
            if room < 0:
                raise HeaderListTooLargeError(f"the headers exceed {self._max_list} bytes")
            headers.append(header)
        return tuple(headers), self._max_list - room, changed

    def _resize_dynamic_table(self, size: int) -> None:
        if size > TABLE_SIZE:
            raise HpackError(f"a table of {size} bytes exceeds SETTINGS_HEADER_TABLE_SIZE")
        self._max_size = size
        self._evict_from_dynamic_table()

    def _evict_from_dynamic_table(self) -> None:
        while self._size > self._max_size:
            _, size = self._table.pop()
            self._size -= size


def _split_first_byte(first: int) -> tuple[int, int]:
    """Returns the integer in the first byte of a field, and the value at which it continues in the next bytes.

    The highest bit that is set says what follows (RFC 7541, section 6): 0x80 a field from the table, 0x40 a field to
    add to the table, 0x20 the table's new size, and anything lower a field that is not added.
    """
    limit = (1 << max(first.bit_length() - 1, 4)) - 1
    return first & limit, limit


_FIRST_BYTES: Final = tuple(map(_split_first_byte, range(256)))


def _decode_long_integer(block: bytes, position: int, value: int) -> tuple[int, int]:
    """Adds the further bytes of an integer to the ``value`` of its first. Also returns the position after them."""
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
    first = block[position]
    position += 1
    length = first & 0x7F
    if length == 0x7F:
        length, position = _decode_long_integer(block, position, length)
    end = position + length
    if end > len(block):
        raise HpackError("the header block ends within a string")
    data = block[position:end]
    return _decode_huffman(data) if first >= 0x80 else data, end


class _HuffmanState(dict[int, tuple["_HuffmanState", str]]):
    """Maps a byte to the next state and the decoded symbols, which are faster to join as text than as bytes.

    The library steps by half bytes, which takes a tenth of the time of a GET for a path that is new to the connection.
    """

    __slots__ = ("number",)

    def __init__(self, number: int) -> None:
        self.number = number

    def __missing__(self, byte: int) -> tuple[_HuffmanState, str]:
        number, symbols = self.number, ""
        for half in divmod(byte, 16):
            number, flags, symbol = HUFFMAN_TABLE[16 * number + half]
            if flags & HUFFMAN_FAIL:
                raise HpackError("Invalid Huffman string")
            if flags & HUFFMAN_EMIT_SYMBOL:
                symbols += chr(symbol)
        step = self[byte] = _HUFFMAN_STATES[number], symbols
        return step


_HUFFMAN_STATES: Final = tuple(map(_HuffmanState, range(len(HUFFMAN_TABLE) // 16)))
_HUFFMAN_ENDS: Final = frozenset(number for number, flags, _ in HUFFMAN_TABLE if flags & HUFFMAN_COMPLETE)
"""The numbers of the states in which a string may end."""


def _decode_huffman(data: bytes) -> bytes:
    state, decoded = _HUFFMAN_STATES[0], []
    for byte in data:
        state, symbols = state[byte]
        decoded.append(symbols)
    if state.number not in _HUFFMAN_ENDS:
        raise HpackError("Incomplete Huffman string")
    return "".join(decoded).encode("latin-1")
