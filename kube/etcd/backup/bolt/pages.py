"""The layout of a bbolt file, little-endian as on every machine that etcd supports (bbolt's page.go, db.go,
bucket.go).

A file is a sequence of equal-sized pages. Each starts with the header ``PAGE``: its ID, type, element count
and number of overflow pages.

Pages 0 and 1 are meta pages, which hold the page count and the root bucket's first page. bbolt writes them
alternately. The current one is the valid page with the higher transaction ID.

A bucket is a B+tree of branch and leaf pages. In each page, the page header is followed by fixed-size element
headers. An element header holds the relative offset of the element's data.

A nested bucket is a leaf element with the flag ``BUCKET_ELEMENT``. Its value is a ``BUCKET`` header. If that
header's root page ID is 0, the bucket is inline: its only page follows the header.
"""

from functools import reduce
from struct import Struct
from typing import Final

import msgspec

MAGIC: Final = 0xED0CDAED
VERSION: Final = 2
PAGE_BYTES: Final = 4096
"""The page size used for writing. The reader takes the page size from the file's meta page."""
MIN_PAGE_BYTES: Final = 512
MAX_PAGE_BYTES: Final = 1 << 24
NO_FREELIST: Final = (1 << 64) - 1
"""The freelist page ID in files that have no freelist, such as etcd's."""

BRANCH: Final = 0x01
LEAF: Final = 0x02
META: Final = 0x04
FREELIST: Final = 0x10
BUCKET_ELEMENT: Final = 0x01

PAGE: Final = Struct("<QHHI")
"""The page header: ID, type, element count and number of overflow pages."""
META_BODY: Final = Struct("<IIIIQQQQQ")
"""The meta page fields: magic, version, page size, flags, root page, root sequence, freelist page, page count
and transaction ID.
"""
META_CHECKSUM: Final = Struct("<Q")
BUCKET: Final = Struct("<QQ")
"""The bucket header: root page and sequence."""
LEAF_ELEMENT: Final = Struct("<IIII")
"""The leaf element header: flags, key offset, key size and value size. The value follows the key."""
BRANCH_ELEMENT: Final = Struct("<IIQ")
"""The branch element header: key offset, key size and child page."""
META_BYTES: Final = PAGE.size + META_BODY.size + META_CHECKSUM.size

_FNV_OFFSET: Final = 0xCBF29CE484222325
_FNV_PRIME: Final = 0x100000001B3
_UINT64_MASK: Final = (1 << 64) - 1


class MetaPage(msgspec.Struct, frozen=True):
    """A decoded meta page. ``pages`` is the page count, which is also the next unused page ID."""

    page_bytes: int
    root: int
    freelist: int
    pages: int
    transaction: int


def fnv1a(data: bytes) -> int:
    """Returns the 64-bit FNV-1a hash, which is the checksum of a meta page."""
    return reduce(lambda found, byte: (found ^ byte) * _FNV_PRIME & _UINT64_MASK, data, _FNV_OFFSET)


def encode_meta_page(page: int, meta: MetaPage) -> bytes:
    """Encodes meta page 0 or 1, padded to the page size."""
    body = META_BODY.pack(
        MAGIC, VERSION, meta.page_bytes, 0, meta.root, 0, meta.freelist, meta.pages, meta.transaction
    )
    encoded = PAGE.pack(page, META, 0, 0) + body + META_CHECKSUM.pack(fnv1a(body))
    return encoded.ljust(meta.page_bytes, b"\0")


def decode_meta_page(page: bytes) -> MetaPage | str:
    """Decodes a meta page from its first META_BYTES. If the page is invalid, returns the reason as a string."""
    if len(page) < META_BYTES:
        return "it is cut off"
    body = page[PAGE.size : PAGE.size + META_BODY.size]
    magic, version, page_bytes, _, root, _, freelist, pages, transaction = META_BODY.unpack(body)
    if magic != MAGIC:
        if magic == int.from_bytes(MAGIC.to_bytes(4, "little"), "big"):
            return "it was written on a big-endian machine"
        return "it does not have bbolt's magic number"
    if version != VERSION:
        return f"it is of version {version} instead of {VERSION}"
    if META_CHECKSUM.unpack(page[PAGE.size + META_BODY.size : META_BYTES])[0] != fnv1a(body):
        return "its checksum is wrong"
    if page_bytes & (page_bytes - 1) or not MIN_PAGE_BYTES <= page_bytes <= MAX_PAGE_BYTES:
        return f"the page size {page_bytes} is invalid"
    return MetaPage(page_bytes, root, freelist, pages, transaction)


def encode_inline_leaf(elements: list[tuple[bytes, bytes]]) -> bytes:
    return encode_leaf_page(0, 0, elements)


def encode_leaf_page(page: int, further: int, elements: list[tuple[bytes, bytes]], flags: int = 0) -> bytes:
    """Encodes a leaf node without padding. ``flags`` applies to every element."""
    at = LEAF_ELEMENT.size * len(elements)
    pack = LEAF_ELEMENT.pack
    fixed = [PAGE.pack(page, LEAF, len(elements), further)]
    data: list[bytes] = []
    for element in elements:
        key, value = element
        fixed.append(pack(flags, at, len(key), len(value)))
        data += element
        at += len(key) + len(value) - LEAF_ELEMENT.size
    return b"".join(fixed + data)


def encode_branch_page(page: int, further: int, children: list[tuple[bytes, int]]) -> bytes:
    """Encodes a branch node without padding. ``children`` holds the first key and the page ID of each child."""
    at = BRANCH_ELEMENT.size * len(children)
    fixed = [PAGE.pack(page, BRANCH, len(children), further)]
    for key, child in children:
        fixed.append(BRANCH_ELEMENT.pack(at, len(key), child))
        at += len(key) - BRANCH_ELEMENT.size
    return b"".join(fixed + [key for key, _ in children])
