"""Reads a bbolt file. Malformed data always raises ``CorruptFileError`` with its offset, and never causes
another exception or an infinite loop.
"""

from array import array
from collections.abc import Iterator
from typing import Final

from kube.etcd.backup.bolt.pages import (
    BRANCH,
    BRANCH_ELEMENT,
    BUCKET,
    BUCKET_ELEMENT,
    LEAF,
    LEAF_ELEMENT,
    META_BYTES,
    PAGE,
    MetaPage,
    decode_meta_page,
)

_SECOND_META_PAGE_OFFSETS: Final = tuple(1 << power for power in range(9, 25))
"""The possible offsets of the second meta page, one per page size. They are tried if the first meta page is
invalid.
"""
_ROOT_PARENT: Final = 1
"""The ``parent`` file offset for the root bucket, which has no parent. Offset 1 lies in a meta page, so no
real parent has it.
"""
_BAD_ELEMENT_POSITION_MESSAGE: Final = "an element is outside of its page, or overlaps another element"


class CorruptFileError(Exception):
    """The file is corrupt at byte ``offset``."""

    def __init__(self, offset: int, detail: str) -> None:
        super().__init__(f"at byte {offset}: {detail}")
        self.offset = offset
        self.detail = detail


def _read_meta_page_at(data: memoryview, offset: int) -> MetaPage | str:
    return decode_meta_page(bytes(data[offset : offset + META_BYTES]))


def read_newest_meta_page(data: memoryview) -> MetaPage:
    """Returns the valid meta page with the higher transaction ID. Raises CorruptFileError."""
    first = _read_meta_page_at(data, 0)
    second: MetaPage | str = "it is not found"
    places = _SECOND_META_PAGE_OFFSETS if isinstance(first, str) else (first.page_bytes,)
    for place in places:
        found = _read_meta_page_at(data, place)
        if isinstance(found, MetaPage) and found.page_bytes == place:
            second = found
            break
    if isinstance(first, str):
        if isinstance(second, str):
            raise CorruptFileError(0, f"both meta pages are damaged; the first one: {first}")
        return second
    return first if isinstance(second, str) or first.transaction >= second.transaction else second


class BoltDatabase:
    """A read-only bbolt database. ``size`` is the total bytes of the pages in use; the file may be longer."""

    def __init__(self, data: memoryview) -> None:
        """Raises CorruptFileError if the meta pages are invalid or ``data`` is truncated."""
        self._data = data
        self.meta = read_newest_meta_page(data)
        self.size = self.meta.pages * self.meta.page_bytes
        if self.size > len(data):
            raise CorruptFileError(
                len(data),
                f"the file ends here, but should have {self.meta.pages} pages of {self.meta.page_bytes} "
                "bytes",
            )
        self._parents = array("Q", bytes(8 * self.meta.pages))
        """The parent of each page read so far. A page with two parents is rejected, because a cycle in the
        tree would make a traversal loop forever.
        """

    def buckets(self) -> Iterator[tuple[bytes, Bucket]]:
        """Yields (name, bucket) for each top-level bucket. Raises CorruptFileError."""
        root = Bucket(self, self.meta.root, _ROOT_PARENT, None, 0)
        for name, value, flags, offset in root.iter_key_value_entries():
            if not flags & BUCKET_ELEMENT:
                raise CorruptFileError(offset, "an entry of the root bucket is not a bucket")
            yield name, self.open_bucket(value, offset)

    def open_bucket(self, value: memoryview, offset: int) -> Bucket:
        """Opens the bucket stored in the ``value`` of the element at ``offset``. Raises CorruptFileError."""
        if len(value) < BUCKET.size:
            raise CorruptFileError(offset, f"{len(value)} bytes are too few for a bucket")
        root, _ = BUCKET.unpack_from(value)
        inline = None if root else value[BUCKET.size :]
        return Bucket(self, root, offset, inline, offset)

    def read_node(self, page: int, parent: int) -> tuple[memoryview, int, int, int]:
        """Reads the B+tree node at ``page``. Returns its bytes, page type, element count and file offset.
        Raises CorruptFileError.

        ``parent`` is the file offset of the element that refers to this page.
        """
        page_bytes, pages = self.meta.page_bytes, self.meta.pages
        if not 2 <= page < pages:
            raise CorruptFileError(parent, f"this refers to page {page}, but there are only {pages}")
        offset = page * page_bytes
        found, kind, count, further = PAGE.unpack_from(self._data, offset)
        if found != page:
            raise CorruptFileError(offset, f"page {page} has the number {found}")
        if kind not in {BRANCH, LEAF}:
            raise CorruptFileError(
                offset, f"page {page} is neither a branch nor a leaf, but of type {kind:#x}"
            )
        if page + further >= pages:
            raise CorruptFileError(
                offset, f"page {page} continues over {further} more pages, but there are only {pages} in all"
            )
        parents = self._parents
        if parents[page] != parent:
            for each in range(page, page + further + 1):
                if parents[each]:
                    raise CorruptFileError(offset, f"page {each} is used more than once")
                parents[each] = parent
        return self._data[offset : offset + (further + 1) * page_bytes], kind, count, offset


class Bucket:
    """A bucket in a bbolt file. For an inline bucket, ``inline`` is its only page, which is stored inside the
    parent's page.
    """

    def __init__(
        self, database: BoltDatabase, root: int, parent: int, inline: memoryview | None, inline_offset: int
    ) -> None:
        self._database = database
        self._root = root
        self._parent = parent
        self._inline = inline
        self._inline_offset = inline_offset

    def items(self) -> Iterator[tuple[bytes, memoryview]]:
        """Yields keys and values in ascending key order. A nested bucket has an empty value, as in bbolt's
        ForEach.

        Raises CorruptFileError.
        """
        for key, value, flags, _ in self.iter_key_value_entries():
            yield key, value[:0] if flags & BUCKET_ELEMENT else value

    def iter_key_value_entries(self) -> Iterator[tuple[bytes, memoryview, int, int]]:
        """Yields (key, value, flags, offset) for each element. Raises CorruptFileError."""
        last: bytes | None = None
        for node, count, offset in self._iter_leaves():
            free = _element_headers_end(node, count, LEAF_ELEMENT.size, offset)
            fixed = node[PAGE.size : free]
            at = PAGE.size
            for flags, position, key_bytes, value_bytes in LEAF_ELEMENT.iter_unpack(fixed):
                begin = at + position
                middle = begin + key_bytes
                end = middle + value_bytes
                # Reject overlapping elements, or a small file could decode to a huge size.
                if begin < free or end > len(node):
                    raise CorruptFileError(offset + at, _BAD_ELEMENT_POSITION_MESSAGE)
                free = end
                key = bytes(node[begin:middle])
                if last is not None and key <= last:
                    raise CorruptFileError(offset + at, "the keys are not sorted")
                last = key
                yield key, node[middle:end], flags, offset + at
                at += LEAF_ELEMENT.size

    def _iter_leaves(self) -> Iterator[tuple[memoryview, int, int]]:
        """Yields (bytes, element count, offset) for each leaf, in key order."""
        if self._inline is not None:
            yield self._read_inline_leaf(self._inline)
            return
        waiting = [(self._root, self._parent)]
        while waiting:
            node, kind, count, offset = self._database.read_node(*waiting.pop())
            if kind == LEAF:
                yield node, count, offset
                continue
            waiting += reversed(_read_branch_children(node, count, offset))

    def _read_inline_leaf(self, page: memoryview) -> tuple[memoryview, int, int]:
        offset = self._inline_offset
        if len(page) < PAGE.size:
            raise CorruptFileError(offset, "an inline bucket has no page")
        _, kind, count, _ = PAGE.unpack_from(page)
        if kind != LEAF:
            raise CorruptFileError(
                offset, f"the page of an inline bucket is not a leaf, but of type {kind:#x}"
            )
        return page, count, offset


def _read_branch_children(node: memoryview, count: int, offset: int) -> list[tuple[int, int]]:
    """Returns (page ID, offset of the referring element) for each child. Raises CorruptFileError."""
    if not count:
        raise CorruptFileError(offset, "a branch has no children")
    free = _element_headers_end(node, count, BRANCH_ELEMENT.size, offset)
    children: list[tuple[int, int]] = []
    at, last = PAGE.size, b""
    for position, key_bytes, child in BRANCH_ELEMENT.iter_unpack(node[PAGE.size : free]):
        begin = at + position
        # Reject overlapping keys, or a small file could decode to a huge size.
        if begin < free or begin + key_bytes > len(node):
            raise CorruptFileError(offset + at, _BAD_ELEMENT_POSITION_MESSAGE)
        free = begin + key_bytes
        key = bytes(node[begin : begin + key_bytes])
        if children and key <= last:
            raise CorruptFileError(offset + at, "the keys are not sorted")
        last = key
        children.append((child, offset + at))
        at += BRANCH_ELEMENT.size
    return children


def _element_headers_end(node: memoryview, count: int, element_bytes: int, offset: int) -> int:
    """Returns the offset at which a B+tree node's element headers end and its data begins. Raises
    CorruptFileError if the headers don't fit in the node.
    """
    end = PAGE.size + count * element_bytes
    if end > len(node):
        raise CorruptFileError(offset, f"{count} elements do not fit into its pages")
    return end
