"""The argument and result types of volume plugins."""

from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import Quantity
from kube.client.typed import TypedClient
from kube.cri.interface import ImageSpec
from kube.kubelet.config import ExtraMount
from kube.kubelet.volumes.provisioned import ProvisionedVolumes

Run = Callable[..., Awaitable[bytes]]
"""Runs a program in the namespaces in which the node mounts volumes. Raises RuntimeServiceError."""


class VolumeSetupContext(NamedTuple):
    """The inputs for setting up one volume. ``folder`` is the volume's own directory, which is removed with
    the pod. ``group`` is the pod's fsGroup, and ``allocatable`` holds the node's allocatable resources.
    ``reach`` translates a path inside the node to one that this process can open.
    """

    pod: Pod
    folder: Path
    group: int | None
    allocatable: Mapping[str, Quantity]
    run: Run
    reach: Callable[[Path], Path]
    client: TypedClient
    provisioned: ProvisionedVolumes | None
    extra_mounts: tuple[ExtraMount, ...] = ()


class MountSource(NamedTuple):
    """What containers mount for a volume: a host path or an image. ``is_device`` means that the path is a raw
    block device. ``warning`` says that the volume has lost its files.
    """

    path: Path | None = None
    image: ImageSpec | None = None
    read_only: bool = False
    recursive_read_only: bool = False
    is_device: bool = False
    warning: str = ""
