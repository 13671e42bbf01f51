"""Finds what ``kube up -f`` names, including standard input and subdirectories, and reports problems as a command does."""

import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final
from warnings import catch_warnings

from kube.apimachinery.errors import ApiError
from kube.cli.errors import CommandError, warn
from kube.sdk import manifest_reader
from kube.sdk.rendering import find_render_command
from kube.sdk.sources import MANIFEST_SUFFIXES, ManifestItem

_KINDS_THAT_PODS_READ: Final = ("Service", "ConfigMap", "Secret", "ServiceAccount")


def read_manifests(sources: Sequence[str | Path], *, recursive: bool) -> list[ManifestItem]:
    """Returns first what pods read at their start. Charts are left to the cluster, which knows its kinds. Raises CommandError."""
    warnings: list[str] = []
    try:
        with catch_warnings(record=True, action="always", category=UserWarning) as caught:
            found = [_expand_source(str(each), warnings, recursive=recursive) for each in sources]
            items = manifest_reader.read_manifests(found, warn=warnings.append, defers_charts=True)
        warnings += (str(each.message) for each in caught)
    except ApiError as error:
        raise CommandError(error.message) from None
    except OSError as error:
        raise CommandError(manifest_reader.describe_read_error(error)) from None
    finally:
        warn(warnings)
    return sorted(items, key=lambda each: each.type[1] not in _KINDS_THAT_PODS_READ)


def _expand_source(source: str, warnings: list[str], *, recursive: bool) -> list[Any]:
    if source == "-":
        items = manifest_reader.read_manifests(
            sys.stdin.buffer.read(), "standard input", warn=warnings.append
        )
        if not items:
            raise CommandError("standard input has no objects: check the command before the pipe")
        return items
    if manifest_reader.is_url(source):
        return [source]
    path = Path(source).expanduser()
    parts = list(_walk(path))
    if not recursive and any(each != path and (each.parent != path or each.is_dir()) for each in parts):
        warnings.append(f"the subdirectories of {path} are not applied: add --recursive to include them")
    return parts if recursive and parts else [path]


def _walk(path: Path) -> Iterator[Path]:
    """Yields the manifest files, and the directories that are rendered as a whole."""
    if not path.is_dir():
        if path.suffix in MANIFEST_SUFFIXES and path.is_file():
            yield path
    elif os.access(path, os.R_OK | os.X_OK):
        if find_render_command(path, ""):
            yield path
            return
        for each in sorted(path.iterdir()):
            if not (each.is_symlink() and each.is_dir()):
                yield from _walk(each)
