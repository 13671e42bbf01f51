"""Finds pods that exceed their ephemeral storage limits. Does no I/O.

Semantics: ``localStorageEviction`` of pkg/kubelet/eviction.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from kube.api.helpers.resources import container_limits, is_restartable_init_container
from kube.api.types.core_v1 import Pod
from kube.apimachinery.gofmt import quote
from kube.apimachinery.quantity import QuantityFormat, format_quantity, value

_STORAGE: Final = "ephemeral-storage"


class PodDiskUsage(msgspec.Struct, frozen=True):
    """A pod's disk usage in bytes, by volume and container name. A container's usage is its logs plus its
    writable layer.
    """

    volumes: Mapping[str, int]
    containers: Mapping[str, int]


def has_storage_limits(pod: Pod) -> bool:
    """Returns whether the pod has any storage limit, so that its disk usage must be measured."""
    sized = any(each.empty_dir is not None and each.empty_dir.size_limit for each in pod.spec.volumes)
    return sized or _STORAGE in container_limits(pod.spec)


def describe_exceeded_storage_limit(pod: Pod, used: PodDiskUsage) -> str:
    """Returns an eviction message if the pod exceeds a storage limit, or an empty string."""
    for volume in pod.spec.volumes:
        limit = None if volume.empty_dir is None else volume.empty_dir.size_limit
        if limit and used.volumes.get(volume.name, 0) > value(limit) > 0:
            return f"Usage of EmptyDir volume {quote(volume.name)} exceeds the limit {quote(limit)}. "
    whole = container_limits(pod.spec).get(_STORAGE)
    if whole is not None and sum([*used.volumes.values(), *used.containers.values()]) * 10**9 > whole:
        total = format_quantity(whole, QuantityFormat.BINARY_SI)
        return f"Pod ephemeral local storage usage exceeds the total limit of containers {total}. "
    for container in (*pod.spec.containers, *filter(is_restartable_init_container, pod.spec.init_containers)):
        own = container.resources.limits.get(_STORAGE)
        if own and used.containers.get(container.name, 0) > value(own) > 0:
            return f"Container {container.name} exceeded its local ephemeral storage limit {quote(own)}. "
    return ""
