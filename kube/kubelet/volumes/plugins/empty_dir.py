"""The volume type emptyDir. Semantics: pkg/volume/emptydir."""

from kube.api.types.core_v1 import EmptyDirVolumeSource, Volume
from kube.apimachinery.quantity import value
from kube.kubelet.containers.linux_resources import build_pod_cgroup_resources
from kube.kubelet.volumes.ownership import set_volume_ownership
from kube.kubelet.volumes.plugins.interface import MountSource, VolumeSetupContext


async def set_up(volume: Volume, context: VolumeSetupContext) -> MountSource:
    source, folder, group = volume.empty_dir, context.folder, context.group
    assert source is not None
    if source.medium not in ("", "Memory"):
        raise ValueError(f'unknown storage medium "{source.medium}": this node has only "" and "Memory"')
    if not folder.exists():  # don't reset the permissions of an existing directory
        folder.mkdir(parents=True)
        folder.chmod(0o777)
        set_volume_ownership(folder, None if source.medium else group)
    if source.medium:
        options = [f"mode={0o1777 if group is None else 0o3777:o}"]  # a tmpfs is sticky by default
        if group is not None:
            options.append(f"gid={group}")
        if size := _tmpfs_size_limit(source, context):
            options.append(f"size={size}")
        script = 'mountpoint -q "$1" || mount -t tmpfs -o "$2" tmpfs "$1"'
        await context.run("sh", "-c", script, "sh", str(folder), ",".join(options))
    return MountSource(folder)


def _tmpfs_size_limit(source: EmptyDirVolumeSource, context: VolumeSetupContext) -> int:
    """Returns the smallest of the volume's size limit, the pod's memory limit and the node's memory, in bytes."""
    sizes = [
        value(each) for each in (source.size_limit, context.allocatable.get("memory")) if each is not None
    ]
    sizes.append(build_pod_cgroup_resources(context.pod).memory_limit_in_bytes)
    return min((size for size in sizes if size > 0), default=0)
