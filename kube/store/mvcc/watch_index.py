"""Finds the watches that match a key, using a hash lookup for single keys and a binary search for prefixes."""

from bisect import bisect_left, bisect_right
from collections.abc import Collection

from kube.store.kv import ALL_KEYS_END, prefix_end


class _PrefixNode[T]:
    """A node in a tree of key prefixes. ``parent`` is the node of the next shorter prefix in the tree, such
    as ``/a`` for ``/a/b``.
    """

    __slots__ = ("items", "parent", "prefix")

    def __init__(self, prefix: bytes, parent: _PrefixNode[T] | None) -> None:
        self.prefix = prefix
        self.parent = parent
        self.items: dict[T, None] = {}


class WatchIndex[T]:
    """An index of items by key range [key, range_end).

    A lookup costs one dict access and one binary search. Watched ranges other than single keys and prefixes
    are scanned linearly.
    """

    def __init__(self) -> None:
        self._keys: dict[bytes, dict[T, None]] = {}
        self._prefixes: list[bytes] = []
        """The watched prefixes, sorted."""
        self._nodes: list[_PrefixNode[T]] = []
        """The nodes in the order of ``_prefixes``."""
        self._ranges: dict[tuple[bytes, bytes], dict[T, None]] = {}
        """Ranges that are neither single keys nor prefixes. They are rare, so lookups scan them linearly."""

    def __bool__(self) -> bool:
        return bool(self._keys or self._prefixes or self._ranges)

    def add(self, key: bytes, range_end: bytes, item: T) -> None:
        prefix = _key_range_to_prefix(key, range_end)
        if not range_end:
            self._keys.setdefault(key, {})[item] = None
        elif prefix is None:
            self._ranges.setdefault((key, range_end), {})[item] = None
        else:
            self._get_or_create_node(prefix).items[item] = None

    def remove(self, key: bytes, range_end: bytes, item: T) -> None:
        prefix = _key_range_to_prefix(key, range_end)
        if not range_end:
            _remove_from_multimap(self._keys, key, item)
        elif prefix is None:
            _remove_from_multimap(self._ranges, (key, range_end), item)
        else:
            node = self._get_or_create_node(prefix)
            del node.items[item]
            if not node.items:
                self._remove_node(node)

    def find_matching(self, key: bytes) -> Collection[T]:
        """Returns the items whose range contains the key: exact matches, then prefixes from shortest to
        longest, then other ranges.
        """
        node = self._find_longest_prefix(key)
        if key not in self._keys and not self._ranges and node is not None and node.parent is None:
            return node.items  # fast path: exactly one watched prefix matches the key
        found = list(self._keys.get(key, ()))
        _collect_items_of_ancestors(found, node)
        for (start, end), items in self._ranges.items():
            if start <= key and (key < end or end == ALL_KEYS_END):
                found.extend(items)
        return found

    # ---- prefixes

    def _find_longest_prefix(self, key: bytes) -> _PrefixNode[T] | None:
        # Start at the last prefix that is <= ``key``. Only that prefix or one of its ancestors can match.
        at = bisect_right(self._prefixes, key)
        node = self._nodes[at - 1] if at else None
        while node is not None and not key.startswith(node.prefix):
            node = node.parent
        return node

    def _get_or_create_node(self, prefix: bytes) -> _PrefixNode[T]:
        at = bisect_left(self._prefixes, prefix)
        if at < len(self._prefixes) and self._prefixes[at] == prefix:
            return self._nodes[at]
        node: _PrefixNode[T] = _PrefixNode(prefix, self._find_longest_prefix(prefix))
        self._reparent_nodes(at, prefix, node.parent, node)
        self._prefixes.insert(at, prefix)
        self._nodes.insert(at, node)
        return node

    def _remove_node(self, node: _PrefixNode[T]) -> None:
        at = bisect_left(self._prefixes, node.prefix)
        del self._prefixes[at], self._nodes[at]
        self._reparent_nodes(at, node.prefix, node, node.parent)

    def _reparent_nodes(
        self, at: int, prefix: bytes, old: _PrefixNode[T] | None, new: _PrefixNode[T] | None
    ) -> None:
        """Moves the children of ``old`` that start with ``prefix`` to ``new``. The search begins at index
        ``at``.
        """
        while at < len(self._prefixes) and self._prefixes[at].startswith(prefix):
            if self._nodes[at].parent is old:
                self._nodes[at].parent = new
            at += 1


def _collect_items_of_ancestors[T](found: list[T], node: _PrefixNode[T] | None) -> None:
    chain: list[_PrefixNode[T]] = []
    while node is not None:
        chain.append(node)
        node = node.parent
    for each in reversed(chain):
        found.extend(each.items)


def _remove_from_multimap[K, T](items: dict[K, dict[T, None]], key: K, item: T) -> None:
    of_key = items[key]
    del of_key[item]
    if not of_key:
        del items[key]


def _key_range_to_prefix(key: bytes, range_end: bytes) -> bytes | None:
    """Returns the prefix that the range is equivalent to, or None. The range of all keys has the empty prefix."""
    if key == ALL_KEYS_END and range_end == ALL_KEYS_END:
        return b""
    if range_end and range_end != ALL_KEYS_END and prefix_end(key) == range_end:
        return key
    return None
