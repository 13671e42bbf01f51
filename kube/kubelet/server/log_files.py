"""The files below `/logs/` of a kubelet's server: the logs of the node's containers.

Upstream serves /var/log of the node with Go's file server, whose pages tools read.
"""

from collections.abc import Iterable
from contextlib import suppress
from html import escape
from pathlib import Path
from typing import Final
from urllib.parse import quote

_TEXT: Final = "text/plain; charset=utf-8"
_HTML: Final = "text/html; charset=utf-8"


def log_file(root: Path, path: str) -> tuple[str, bytes] | None:
    """The type and the content of a file, or a list of links for a folder. None if it doesn't exist."""
    with suppress(OSError, ValueError):  # a name that no file can have, or the file has just been removed
        place = (root / path).resolve()
        if not place.is_relative_to(root.resolve()):
            return None
        if place.is_dir():
            return folder(each.name + "/" * each.is_dir() for each in sorted(place.iterdir()))
        return _TEXT, place.read_bytes()
    return None


def folder(names: Iterable[str]) -> tuple[str, bytes]:
    links = [f'<a href="{quote(name)}">{escape(name)}</a>\n' for name in names]
    return _HTML, f"<!doctype html>\n<pre>\n{''.join(links)}</pre>\n".encode()
