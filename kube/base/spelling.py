"""Finds the name that a user has probably meant."""

from collections.abc import Iterable
from typing import Final
lazy from difflib import get_close_matches

TYPO: Final = 0.8
"""The similarity of a typo. Below it, two names may only look alike, such as table and scale."""
SIMILAR: Final = 0.6


def find_nearest_name(name: str, known: Iterable[str], similarity: float = SIMILAR) -> str:
    """Returns the most similar of the known names, or an empty string if none is similar enough."""
    return "".join(get_close_matches(name, known, 1, similarity))


def format_suggestion(name: str, known: Iterable[str]) -> str:
    """Returns text to append to an error message, or an empty string."""
    if near := find_nearest_name(name, known):
        return f": did you mean {near}?"
    return ""
