"""Caches are limited in entries and in bytes, and memoized functions compute a result once."""

import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from kube.base.cache import LruCache, clear_memoized_caches, memoize, memoize_recent_calls


def test_the_least_recently_set_or_renewed_entry_is_evicted():
    known: LruCache[str, int] = LruCache(3)
    for key in "abcad":
        known[key] = 1
    assert list(known) == ["c", "a", "d"]
    known.move_to_end("c")
    known["e"] = 1
    assert list(known) == ["d", "c", "e"]


def test_large_keys_displace_others_before_the_number_of_entries_is_reached():
    known: LruCache[str, int] = LruCache(100, max_bytes=25)
    for key in "abacd":
        known[key * 10] = 1
    assert list(known) == ["c" * 10, "d" * 10]
    known["e" * 30] = 1
    assert list(known) == ["e" * 30]
    del known["e" * 30]
    known["f" * 10] = known["g" * 10] = 1
    assert len(known) == 2
    known.clear()
    known["f" * 10] = known["g" * 10] = 1
    assert len(known) == 2


def test_memoize_recomputes_large_evicted_and_failed_calls():
    asked = []

    @memoize(2)
    def size(text: str) -> int:
        asked.append(len(text))
        if not text:
            raise ValueError("no text")
        return len(text)

    long = "x" * 20_000
    assert [size(text) for text in ("a", "a", long, long, "ab", "a")] == [1, 1, 20_000, 20_000, 2, 1]
    assert asked == [1, 20_000, 20_000, 2]
    size("abc")  # there is no place for a third result, so the oldest one goes
    assert (size("ab"), size("a"), asked[4:]) == (2, 1, [3, 1])
    for _ in range(2):
        with pytest.raises(ValueError, match="no text"):
            size("")


def test_equal_values_are_computed_once_while_they_are_recent():
    asked = []

    @memoize_recent_calls
    def total(items: dict[str, int], more: int) -> int:
        asked.append(more)
        return sum(items.values()) + more

    assert [total({"a": 1}, 1), total({"a": 1}, 1), total({"a": 1}, 2)] == [2, 2, 3]
    for number in range(3, 6):
        total({"a": 1}, number)
    assert [total({"a": 1}, 2), total({"a": 1}, 1)] == [3, 2]
    assert asked == [1, 2, 3, 4, 5, 1]


def test_the_arguments_of_all_results_are_limited_in_bytes():
    asked = []

    @memoize(1000, 64_000)
    def first(number: int, texts: tuple[str, ...]) -> str:
        asked.append(number)
        return texts[0]

    texts = ("x" * 450, "y" * 450)
    for number in (*range(60), 0, *range(60, 100), 0):
        first(number, texts)
    assert asked == [*range(100), 0]


def test_a_result_can_count_for_the_limit():
    asked = []

    @memoize(1000, 64_000, len)
    def zeros(count: int) -> bytes:
        asked.append(count)
        return bytes(count)

    assert [len(zeros(count)) for count in (10, 10, 2000, 2000)] == [10, 10, 2000, 2000]
    assert asked == [10, 2000, 2000]


@pytest.mark.parametrize(
    "argument", ["\ud800", ("\ud800",), 1 << 100, int, frozenset({(object(),)})], ids=type
)
@pytest.mark.parametrize(
    "memoize", [memoize(10), memoize_recent_calls], ids=["memoize", "memoize_recent_calls"]
)
def test_results_for_any_argument_are_kept_until_all_are_forgotten(memoize, argument):
    asked = []
    note = memoize(lambda value: asked.append(value))  # noqa: PLW0108  # a function of Python
    note(argument)
    note(argument)
    clear_memoized_caches()
    note(argument)
    assert asked == [argument, argument]


def test_threads_share_a_memoized_function():
    asked = []

    @memoize(8, 640)
    def upper(text: str) -> str:
        asked.append(text)
        return text.upper()

    texts = [f"text {number % 50}" for number in range(5000)]
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as pool:
            results = list(pool.map(lambda _: list(map(upper, texts)), range(4)))
    finally:
        sys.setswitchinterval(interval)
    assert results == [list(map(str.upper, texts))] * 4
    asked.clear()
    for text in "abcdefgh" * 2:
        upper(text)
    assert asked == list("abcdefgh"), "the count of bytes is still right, so eight results fit"
