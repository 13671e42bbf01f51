"""A test that repeats with many seeds or versions normally runs only a sample of them.

With REPETITIONS=all, as in ``make release-check``, it runs all of them.
"""

import os
from typing import TypeVar

T = TypeVar("T")


def sample(some: T, *, of: T) -> T:
    return of if os.environ.get("REPETITIONS") == "all" else some
