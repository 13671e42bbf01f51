"""Computes the files of a pod's volumes. Does no I/O.

Semantics: pkg/volume/{configmap,secret,projected,downwardapi}.
"""

import posixpath
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from kube.api.types.core_v1 import DownwardAPIVolumeFile, KeyToPath, Pod, VolumeMount
from kube.kubelet.container import all_containers
from kube.kubelet.containers.downward import PodRuntimeInfo, resolve_field_ref, resolve_resource_field_ref
from kube.kubelet.volumes.atomic_writer import FileProjection, Files

DEFAULT_MODE: Final = 0o644


def map_keys_to_volume_files(
    data: Mapping[str, bytes], items: Iterable[KeyToPath], mode: int | None = None
) -> Files:
    """Returns a file for each key that ``items`` selects from ``data``, or for all keys if ``items`` is
    empty. ``mode`` is the volume's defaultMode.
    """
    default = DEFAULT_MODE if mode is None else mode
    chosen = {
        item.path: FileProjection(data[item.key], default if item.mode is None else item.mode)
        for item in items
        if item.key in data
    }
    return chosen if items else {key: FileProjection(value, default) for key, value in data.items()}


def build_downward_api_files(
    items: Iterable[DownwardAPIVolumeFile], facts: PodRuntimeInfo, mode: int | None = None
) -> Files:
    """Returns the files of a downward API volume. Raises ValueError for an unknown field."""
    default = DEFAULT_MODE if mode is None else mode
    files = {}
    for item in items:
        text = ""
        if item.field_ref is not None:
            text = resolve_field_ref(facts, item.field_ref)
        elif item.resource_field_ref is not None:
            text = resolve_resource_field_ref(facts, item.resource_field_ref, "")
        files[item.path] = FileProjection(text.encode(), default if item.mode is None else item.mode)
    return files


def mount_path(mount: VolumeMount) -> str:
    """The absolute path in the container."""
    return posixpath.normpath(f"/{mount.mount_path.lstrip('/')}")


def nested_mount_points(pod: Pod, volume: str) -> Iterator[str]:
    """Yields the mount points of other volumes that lie inside this volume. The kubelet must create these
    directories, because the container engine can't if the outer mount is read-only.

    Mounts with a subPath are left to the container engine, because their mount point may have to be a file.
    """
    for container in all_containers(pod.spec):
        whole = [each for each in container.volume_mounts if not each.sub_path and not each.sub_path_expr]
        for outer in (f"{mount_path(each)}/" for each in whole if each.name == volume):
            yield from (path.removeprefix(outer) for path in map(mount_path, whole) if path.startswith(outer))
