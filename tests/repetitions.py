"""A test that repeats with many seeds or versions normally runs only a sample of them.

With REPETITIONS=all, as in ``make release-check``, it runs all of them.
"""

import os


def sample[T](some: T, *, of: T) -> T:
    return of if os.environ.get("REPETITIONS") == "all" else some
