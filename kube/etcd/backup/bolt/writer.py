"""Writes a bbolt file sequentially from buckets with sorted contents.

Pages refer to later pages, so the file is written in two passes. The first pass assigns pages based on sizes,
and the second writes the contents.

Unlike bbolt, the writer leaves no room for later insertions: it fills leaves up to ``LEAF_BYTES``.

The file passes ``bbolt check``. All keys are sorted, no page is free, and every data page belongs to exactly
one B+ tree.
"""

from array import array
from collections.abc import Iterator, Sequence
from typing import Final, Protocol

from kube.etcd.backup.bolt.pages import (
    BRANCH_ELEMENT,
    BUCKET,
    BUCKET_ELEMENT,
    FREELIST,
    LEAF_ELEMENT,
    PAGE,
    PAGE_BYTES,
    MetaPage,
    encode_branch_page,
    encode_inline_leaf,
    encode_leaf_page,
    encode_meta_page,
)

# With only one page per leaf, 2 KB values would leave every page half empty.
LEAF_BYTES: Final = 4 * PAGE_BYTES
"""The maximum size of a leaf, unless a single element is larger."""
ELEMENTS_PER_YIELD: Final = 500
"""How many elements ``BulkWriter.assign_pages`` processes before yielding to the caller."""
_INLINE_BYTES: Final = PAGE_BYTES // 4
"""The maximum size of a bucket that bbolt stores inside its parent's page."""
_MAX_ELEMENTS: Final = 0xFFFF
_FREELIST_PAGE: Final = 2


class BucketToWrite(Protocol):
    """A bucket to write. Keys must be unique, non-empty and ascending. ``iter_key_and_value_sizes`` and
    ``items`` must describe the same entries.
    """

    @property
    def name(self) -> bytes: ...

    def iter_key_and_value_sizes(self) -> Iterator[tuple[int, int]]:
        """Yields the key size and value size of each entry, in bytes."""
        ...

    def items(self) -> Iterator[tuple[bytes, bytes]]: ...


class _BTreePageLayout:
    """The page layout of one bucket's B+tree."""

    def __init__(self) -> None:
        self.counts = array("H")
        """The number of elements of each leaf."""
        self.pages = array("I")
        """For each leaf node of the B+tree, the number of pages that it occupies."""
        self.levels: list[int] = []
        """The number of branch nodes on each level, from the bottom up."""
        self.first = self.root = 0
        self.inline_bytes = PAGE.size
        """The size of the bucket if it were stored inline as a single page."""
        self._used = PAGE.size
        self._count = 0
        self._longest_key = 0

    def add(self, key_bytes: int, value_bytes: int) -> None:
        size = LEAF_ELEMENT.size + key_bytes + value_bytes
        self.inline_bytes += size
        if self._count and (self._used + size > LEAF_BYTES or self._count == _MAX_ELEMENTS):
            self._finish_leaf_page()
        self._used += size
        self._count += 1
        self._longest_key = max(self._longest_key, key_bytes)

    def _finish_leaf_page(self) -> None:
        self.counts.append(self._count)
        self.pages.append(pages_needed(self._used))
        self._used, self._count = PAGE.size, 0

    def assign_pages(self, first: int) -> int:
        """Assigns pages starting at ``first``: leaves, then branches, with the root last. Returns the next
        free page.
        """
        if self._count or not self.counts:
            self._finish_leaf_page()
        self.first = first
        behind = first + sum(self.pages)
        width = len(self.counts)
        fan_out = max(2, (PAGE_BYTES - PAGE.size) // (BRANCH_ELEMENT.size + self._longest_key))
        while width > 1:
            width = -(-width // fan_out)
            self.levels.append(width)
            behind += width * self.pages_per_branch_node
        self.root = behind - self.pages_per_branch_node if self.levels else first
        return behind

    @property
    def pages_per_branch_node(self) -> int:
        """The number of pages per branch node. This is 1, unless the keys are so long that two don't fit in a
        page.
        """
        return pages_needed(PAGE.size + 2 * (BRANCH_ELEMENT.size + self._longest_key))


def pages_needed(size: int) -> int:
    return -(-size // PAGE_BYTES)


class BulkWriter:
    """Writes a bbolt file in two passes. Run the generator ``assign_pages`` to its end, then get the bytes
    from ``encode_btree_nodes``.
    """

    def __init__(self, buckets: Sequence[BucketToWrite]) -> None:
        """``buckets`` are the top-level buckets, sorted by name."""
        self._buckets = buckets
        self._trees: list[_BTreePageLayout] = []
        self._root = _BTreePageLayout()
        self.size = 0
        """The size of the file in bytes; known after ``assign_pages``."""

    def assign_pages(self) -> Iterator[None]:
        """Assigns pages to all buckets. Yields periodically so that the caller can do other work."""
        behind = _FREELIST_PAGE + 1
        for bucket in self._buckets:
            tree = _BTreePageLayout()
            for count, (key_bytes, value_bytes) in enumerate(bucket.iter_key_and_value_sizes(), 1):
                tree.add(key_bytes, value_bytes)
                if not count % ELEMENTS_PER_YIELD:
                    yield
            inline = tree.inline_bytes <= _INLINE_BYTES
            if not inline:
                behind = tree.assign_pages(behind)
            self._trees.append(tree)
            self._root.add(len(bucket.name), BUCKET.size + (tree.inline_bytes if inline else 0))
        self.size = self._root.assign_pages(behind) * PAGE_BYTES

    def encode_btree_nodes(self) -> Iterator[tuple[int, bytes]]:
        """Yields (element count, page-padded bytes) for each B+tree node, in file order. Call this only after
        ``assign_pages`` has finished.
        """
        last = self.size // PAGE_BYTES
        meta = MetaPage(PAGE_BYTES, self._root.root, _FREELIST_PAGE, last, 0)
        yield 0, encode_meta_page(0, meta)
        yield 0, encode_meta_page(1, MetaPage(PAGE_BYTES, self._root.root, _FREELIST_PAGE, last, 1))
        yield 0, PAGE.pack(_FREELIST_PAGE, FREELIST, 0, 0).ljust(PAGE_BYTES, b"\0")
        headers: list[tuple[bytes, bytes]] = []
        for bucket, tree in zip(self._buckets, self._trees, strict=True):
            if tree.root:
                yield from _encode_btree_pages(tree, bucket.items(), 0)
                headers.append((bucket.name, BUCKET.pack(tree.root, 0)))
            else:
                headers.append((bucket.name, BUCKET.pack(0, 0) + encode_inline_leaf(list(bucket.items()))))
        yield from _encode_btree_pages(self._root, iter(headers), BUCKET_ELEMENT)


def _encode_btree_pages(
    tree: _BTreePageLayout, items: Iterator[tuple[bytes, bytes]], flags: int
) -> Iterator[tuple[int, bytes]]:
    page = tree.first
    nodes: list[tuple[bytes, int]] = []
    for count, pages in zip(tree.counts, tree.pages, strict=True):
        elements = [next(items) for _ in range(count)]
        nodes.append((elements[0][0] if elements else b"", page))
        yield count, encode_leaf_page(page, pages - 1, elements, flags).ljust(pages * PAGE_BYTES, b"\0")
        page += pages
    pages = tree.pages_per_branch_node
    for width in tree.levels:
        parents: list[tuple[bytes, int]] = []
        for at in range(width):
            children = nodes[len(nodes) * at // width : len(nodes) * (at + 1) // width]
            parents.append((children[0][0], page))
            yield (
                len(children),
                encode_branch_page(page, pages - 1, children).ljust(pages * PAGE_BYTES, b"\0"),
            )
            page += pages
        nodes = parents
