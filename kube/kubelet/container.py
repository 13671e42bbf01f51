"""Helpers for containers and their statuses that are shared across the kubelet. Does no I/O."""

from collections.abc import Sequence
from typing import Final

from kube.api.types.core_v1 import Container, PodSpec
from kube.api.types.core_v1 import ContainerStatus as ApiContainerStatus

RESTARTING_ALL_CONTAINERS: Final = "RestartingAllContainers"
"""The status reason of a container that was removed in order to restart all of the pod's containers
(KEP-5532).
"""
RECURSIVE_READ_ONLY_MODES: Final = ("Enabled", "IfPossible")
"""The values of ``recursiveReadOnly`` that ask for a recursive read-only mount."""


class VolumeError(Exception):
    """A volume can't be set up. The pod waits, and the message is reported in a FailedMount event."""


class ResourceClaimError(Exception):
    """A ResourceClaim can't be prepared. The pod waits, and the message is reported in a
    FailedPrepareDynamicResources event.
    """


def is_sidecar(container: Container) -> bool:
    """Whether an init container keeps running (KEP-753)."""
    return container.restart_policy == "Always"


def all_containers(spec: PodSpec) -> tuple[Container, ...]:
    if not spec.init_containers and not spec.ephemeral_containers:
        return spec.containers
    return (*spec.init_containers, *spec.containers, *ephemeral_containers(spec))


def ephemeral_containers(spec: PodSpec) -> tuple[Container, ...]:
    """Returns the ephemeral containers as plain Containers, dropping ``target_container_name``."""
    names = Container.__struct_fields__
    return tuple(
        Container(**{name: getattr(each, name) for name in names}) for each in spec.ephemeral_containers
    )


def find_container_status(statuses: Sequence[ApiContainerStatus], name: str) -> ApiContainerStatus | None:
    for status in statuses:
        if status.name == name:
            return status
    return None
