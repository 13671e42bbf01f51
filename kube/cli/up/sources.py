"""Reads what ``kube up -f`` names: files, directories, URLs, standard input, kustomizations and charts."""

import os
import re
import sys
from collections.abc import Iterator, Sequence
from http.client import HTTPException
from pathlib import Path
from typing import Final
from urllib.request import urlopen
from warnings import catch_warnings

from kube.apimachinery.errors import ApiError
from kube.cli.errors import CommandError, warn
from kube.sdk.rendering import find_render_command, render
from kube.sdk.sources import MANIFEST_SUFFIXES, ManifestItem, parse_leniently, read_files_leniently

_KINDS_THAT_PODS_READ: Final = ("Service", "ConfigMap", "Secret", "ServiceAccount")
_SERVER_METADATA: Final = ("uid", "resourceVersion", "generation", "creationTimestamp")
_DOWNLOAD_TIMEOUT_SECONDS: Final = 30


def read_manifests(sources: Sequence[str | Path], *, recursive: bool) -> list[ManifestItem]:
    """Returns first what pods read at their start. Raises CommandError."""
    warnings: list[str] = []
    try:
        with catch_warnings(record=True, action="always", category=UserWarning) as caught:
            items = [
                item for each in sources for item in _read_source(str(each), warnings, recursive=recursive)
            ]
        warnings += (str(each.message) for each in caught)
    except ApiError as error:
        raise CommandError(error.message) from None
    except OSError as error:
        raise CommandError(
            f"cannot read {error.filename}: {error.strerror}" if error.filename else str(error)
        ) from None
    finally:
        warn(warnings)
    return sorted(
        map(_drop_server_metadata, items), key=lambda each: each.type[1] not in _KINDS_THAT_PODS_READ
    )


def _read_source(source: str, warnings: list[str], *, recursive: bool) -> list[ManifestItem]:
    if source == "-":
        items = list(parse_leniently(sys.stdin.buffer.read(), "standard input", warnings))
        if not items:
            raise CommandError("standard input has no objects: check the command before the pipe")
        return items
    if source.startswith(("http://", "https://")):
        return list(parse_leniently(_download(source), source, warnings))
    path = Path(source).expanduser()
    parts = list(_walk(path))
    if not recursive and any(each != path and (each.parent != path or each.is_dir()) for each in parts):
        warnings.append(f"the subdirectories of {path} are not applied: add --recursive to include them")
    return [
        item for each in (parts if recursive and parts else [path]) for item in _read_path(each, warnings)
    ]


def _download(url: str) -> bytes:
    try:
        with urlopen(url, timeout=_DOWNLOAD_TIMEOUT_SECONDS) as response:  # noqa: S310  # the scheme is HTTP
            return bytes(response.read())
    except (OSError, ValueError, HTTPException) as error:
        raise CommandError(f"cannot read {url}: {error}") from None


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


def _read_path(path: Path, warnings: list[str]) -> Iterator[ManifestItem]:
    release = re.sub(r"[^a-z0-9]+", "-", path.resolve().stem.lower())[:53].strip("-") or "app"
    if not (command := find_render_command(path, release)):
        yield from read_files_leniently(path, warnings)
        return
    for item in parse_leniently(*render(command), warnings):
        annotations = (item.tree.get("metadata") or {}).get("annotations") or {}
        if "install" in annotations.get("helm.sh/hook", "install"):  # helm install runs no other hooks
            yield item


def _drop_server_metadata(item: ManifestItem) -> ManifestItem:
    """``kubectl get -o yaml`` saves fields that belong to the other cluster."""
    metadata = item.tree.get("metadata")
    if not isinstance(metadata, dict) or not (metadata.get("uid") or metadata.get("resourceVersion")):
        return item
    own = {key: value for key, value in metadata.items() if key not in _SERVER_METADATA}
    return item._replace(tree={**item.tree, "metadata": own})
