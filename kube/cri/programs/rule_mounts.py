"""Adds a rule's ``mounts`` and ``working_dir`` to a container, on every kind of node."""

import os
import posixpath
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path, PurePosixPath

from kube.cri.interface import ContainerConfig, Mount
from kube.cri.programs.rules import ImageRule


def is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")


def find_host_path(path: str, mounts: Iterable[Mount]) -> str | None:
    """Returns where the innermost mount keeps a path of the pod, or None if it is in none."""
    path = posixpath.normpath(path)
    for mount in sorted(mounts, key=lambda each: len(each.container_path), reverse=True):
        if is_within(path, mount.container_path):
            return str(Path(mount.host_path, PurePosixPath(path).relative_to(mount.container_path)))
    return None


def choose_working_dir(rule: ImageRule, container: ContainerConfig) -> str:
    """Returns a path in the pod, or an empty string. Only a host image lets the pod choose."""
    return container.working_dir if rule.host_image and container.working_dir else rule.working_dir


def build_read_only_mount(path: str, source: str) -> Mount:
    """It also covers the mounts below the source, such as those of the nodes in a data directory."""
    return Mount(
        path, source, readonly=True, recursive_read_only=Path(source).is_dir()
    )  # crun 1.8 fails for a file


def list_rule_mounts(rule: ImageRule) -> list[Mount]:
    return [
        Mount(path, source) if path in rule.writable_mounts else build_read_only_mount(path, source)
        for path, source in sorted(rule.mounts.items())
    ]


def fit_rule_mounts(rule: ImageRule, volumes: Iterable[Mount]) -> list[Mount]:
    """Returns the rule's mounts that no volume hides. Raises OSError."""
    covering = [each.container_path for each in volumes]
    fitted: list[Mount] = []
    for mount in list_rule_mounts(rule):
        path = mount.container_path
        inner = [each for each in rule.mounts if each != path and is_within(each, path)]
        fitted += _split_around(mount, (*covering, *inner))
    return fitted


def _split_around(mount: Mount, covering: Sequence[str]) -> Iterator[Mount]:
    """A directory that lacks a mount point is mounted entry by entry, so that none is created in the user's project."""
    if any(is_within(mount.container_path, each) for each in covering):
        return
    points = filter(None, (find_host_path(each, [mount]) for each in covering))
    if all(Path(each).exists() for each in points):
        yield mount
        return
    prefix = f"{mount.container_path}/"
    names = {each.removeprefix(prefix).partition("/")[0] for each in covering if each.startswith(prefix)}
    for entry in sorted(os.scandir(mount.host_path), key=lambda each: each.name):
        if not entry.is_symlink() or Path(entry).exists():
            inner = (build_read_only_mount if mount.readonly else Mount)(prefix + entry.name, entry.path)
            yield from _split_around(inner, covering) if entry.name in names else (inner,)
