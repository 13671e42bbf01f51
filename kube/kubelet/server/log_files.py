"""Serves the node's container logs under the kubelet's `/logs/` path.

The directory listings have the format of Go's file server, which upstream uses, because tools parse them.
"""

from collections.abc import Iterable
from contextlib import suppress
from html import escape
from pathlib import Path
from typing import Final
from urllib.parse import quote

_TEXT_CONTENT_TYPE: Final = "text/plain; charset=utf-8"
_HTML_CONTENT_TYPE: Final = "text/html; charset=utf-8"


def read_log_path(root: Path, path: str) -> tuple[str, bytes] | None:
    """Returns the content type and body of a file or directory listing, or None if the path doesn't exist."""
    with suppress(OSError, ValueError):  # an invalid file name, or a file that was just removed
        place = (root / path).resolve()
        if not place.is_relative_to(root.resolve()):
            return None
        if place.is_dir():
            return render_directory_listing(
                each.name + "/" * each.is_dir() for each in sorted(place.iterdir())
            )
        return _TEXT_CONTENT_TYPE, place.read_bytes()
    return None


def render_directory_listing(names: Iterable[str]) -> tuple[str, bytes]:
    links = [f'<a href="{quote(name)}">{escape(name)}</a>\n' for name in names]
    return _HTML_CONTENT_TYPE, f"<!doctype html>\n<pre>\n{''.join(links)}</pre>\n".encode()
