"""Limits on the headers of an API server's response. The defaults of Python's clients are too low for its warnings."""

from typing import Final

MAX_HEADERS: Final = 10_000
"""Each warning is a header. A server sends up to 4,096, and adds those of an extension server."""
MAX_HEADER_BYTES: Final = 32 * 1024
"""A warning has up to 4,096 characters, each of which can take four bytes."""
