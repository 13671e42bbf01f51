"""Parses the index lists of an Indexed Job, such as ``1,3-5,7``.

Source of the semantics: pkg/apis/batch/validation, KEP-2214 (indexed jobs), KEP-3850 (backoff per index).
"""

import re
from typing import Final

from kube.apimachinery.gofmt import quote

_NUMBER: Final = re.compile(r"[+-]?[0-9]+")


class MalformedIndexListError(ValueError):
    """Raised for a malformed index list."""


def count_indexes(text: str, completions: int) -> int:
    """Returns the number of completion indexes in a list such as ``1,3-5``. Raises MalformedIndexListError if
    the list is malformed.
    """
    total, last = 0, None
    if not text:
        return total
    for interval in text.split(","):
        first, end = _parse_interval(interval, completions)
        if last is not None and last >= first:
            raise MalformedIndexListError(f"non-increasing order, previous: {last}, current: {first}")
        total += end - first + 1
        last = end
    return total


def _parse_interval(text: str, completions: int) -> tuple[int, int]:
    limits = text.split("-")
    if len(limits) > 2:
        raise MalformedIndexListError(
            f"the fragment {quote(text)} violates the requirement that an index interval can have at most two parts "
            "separated by '-'"
        )
    first, end = _parse_index(limits[0], completions), _parse_index(limits[-1], completions)
    if len(limits) > 1 and first >= end:
        raise MalformedIndexListError(f"non-increasing order, previous: {first}, current: {end}")
    return first, end


def _parse_index(text: str, completions: int) -> int:
    if not _NUMBER.fullmatch(text):
        raise MalformedIndexListError(f"cannot convert string to integer for index: {quote(text)}")
    index = int(text)
    if index >= completions:
        raise MalformedIndexListError(f"too large index: {quote(text)}")
    return index


def find_overlapping_index(completed: str, failed: str, completions: int) -> int | None:
    """Returns the first index that is in both lists, or None. Malformed intervals are ignored."""
    ends = _parse_valid_intervals(failed, completions)
    for first, end in _parse_valid_intervals(completed, completions):
        for other_first, other_end in ends:
            if first <= other_end and other_first <= end:
                return max(first, other_first)
    return None


def _parse_valid_intervals(text: str, completions: int) -> list[tuple[int, int]]:
    found: list[tuple[int, int]] = []
    if not text:
        return found
    for interval in text.split(","):
        try:
            found.append(_parse_interval(interval, completions))
        except MalformedIndexListError:
            continue
    return found
