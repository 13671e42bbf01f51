"""Sets up volumes for pods whose containers use files on this host.

Semantics: pkg/kubelet/volumemanager, and ``makeMounts`` of pkg/kubelet/kubelet_pods.go.
"""

import shutil
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from math import inf
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, FileKeySelector, Pod, Volume, VolumeMount
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
from kube.cri.interface import Device, Mount, MountPropagation, RuntimeServiceError
from kube.kubelet.config import ExtraMount
from kube.kubelet.container import RECURSIVE_READ_ONLY_MODES, VolumeError
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.objects import references
from kube.kubelet.objects.manager import PodDependencyWatcher, ReferencedObjectReader
from kube.kubelet.volumes import atomic_writer, env_file, sub_paths
from kube.kubelet.volumes.files import mount_path, nested_mount_points
from kube.kubelet.volumes.ownership import set_volume_ownership
from kube.kubelet.volumes.plugins import registry
from kube.kubelet.volumes.plugins.interface import MountSource, Run, VolumeSetupContext
from kube.kubelet.volumes.plugins.projected import ProjectedVolumeBuilder, has_projected_files
from kube.kubelet.volumes.provisioned import ProvisionedVolumes

TOKEN_RENEWAL_FRACTION: Final = 0.8
"""The fraction of a token's lifetime after which it is renewed."""
RETRY_SECONDS: Final = 10.0
"""The retry delay after a volume's files could not be updated."""
_VOLUME_SETUP_ERRORS: Final = (ApiError, RuntimeServiceError, OSError, ValueError)
_PROPAGATION: Final = frozendict(
    {
        "HostToContainer": MountPropagation.HOST_TO_CONTAINER,
        "Bidirectional": MountPropagation.BIDIRECTIONAL,
    }
)


class InMemoryVolumeStorage(NamedTuple):
    """The in-memory storage that keeps Secrets and tokens off the disk.
    - ``folder(uid)`` returns a pod's private directory, as the node sees it.
    - ``reach(path)`` translates such a path to one that this process can open.
    """

    folder: Callable[[str], Path]
    reach: Callable[[Path], Path] = Path


class _PodVolumes:
    """The state of one pod's volumes, keyed by volume name."""

    def __init__(self, facts: PodRuntimeInfo) -> None:
        self.facts = facts
        self.sources: dict[str, MountSource] = {}
        self.warnings: list[str] = []
        self.renew_at: dict[str, float] = {}
        """Maps each projected volume to the wall time of its next refresh, for example to renew a token."""
        self.file_names: dict[str, tuple[str, ...]] = {}
        """The files that were last written to each projected volume."""
        self.sub_paths: dict[Path, tuple[str, str, Path]] = {}
        """The volume's name, the subPath and its host path, by the ``place`` of ``_prepare_sub_path``."""
        self.on_disk: set[str] = set()
        """The Secret and token volumes that an older kube-actors release wrote to disk instead of memory.
        They stay on disk, because running containers still mount them.
        """


class VolumeManager(ABC):
    """Sets up and refreshes pod volumes. ``folder`` maps a pod UID to the pod's private directory."""

    def __init__(
        self,
        folder: Callable[[str], Path],
        memory: InMemoryVolumeStorage,
        client: TypedClient,
        reader: ReferencedObjectReader,
    ) -> None:
        self._pod_directory = folder
        self._memory = memory
        self._client = client
        self._reader = reader
        self._projections = ProjectedVolumeBuilder(client, reader)
        self._pods: dict[str, _PodVolumes] = {}

    @abstractmethod
    async def _set_up_non_projected_volume(
        self, volume: Volume, facts: PodRuntimeInfo, folder: Path, /
    ) -> MountSource | None:
        """Sets up a volume that is not a projected volume. Returns None if containers should start without
        this volume.
        """

    @abstractmethod
    async def _prepare_sub_path(self, source: MountSource, part: str, place: Path, /) -> Path:
        """Returns the path to mount for the subPath ``part`` of a volume. If an implementation needs a bind
        mount, it may create it at ``place``, which is in the pod's directory.
        """

    @abstractmethod
    async def _read_file(self, volume: Path, part: str, size: int, /) -> bytes:
        """The first ``size`` bytes of a file in a volume. Raises OSError, ValueError."""

    @abstractmethod
    def _get_fs_group(self, pod: Pod, /) -> int | None:
        """Returns the GID that owns the pod's files, if any."""

    async def set_up_all_volumes(self, facts: PodRuntimeInfo, objects: PodDependencyWatcher) -> None:
        """Sets up the volumes of all containers, because no container may start while any volume is missing.
        Raises VolumeError.
        """
        for volume in facts.pod.spec.volumes:
            if references.is_volume_mounted(facts.pod, volume.name):
                await self._ensure_volume(volume.name, facts, objects)

    async def set_up_container_mounts(
        self,
        container: Container,
        facts: PodRuntimeInfo,
        variables: Mapping[str, str],
        objects: PodDependencyWatcher,
    ) -> tuple[Mount, ...]:
        """Sets up the volumes that a container mounts. Raises VolumeError, or ApiError, RuntimeServiceError,
        OSError or ValueError if a subPath can't be mounted.
        """
        mounts = []
        for index, wanted in enumerate(container.volume_mounts):
            if (source := await self._ensure_volume(wanted.name, facts, objects)) is not None:
                place = f"{container.name}/{index}"
                mounts.append(await self._build_container_mount(source, wanted, variables, facts, place))
        return tuple(mounts)

    async def read_env_file_value(
        self, facts: PodRuntimeInfo, objects: PodDependencyWatcher, ref: FileKeySelector
    ) -> str | None:
        """Returns the value of a key in an env file in an emptyDir, or None if an optional key is missing.
        Raises ValueError or VolumeError.
        """
        source = await self._ensure_volume(ref.volume_name, facts, objects)
        assert source is not None
        assert source.path is not None
        file = f'file "{ref.path}" of volume "{ref.volume_name}"'
        try:
            value = env_file.lookup_env_value(
                await self._read_file(source.path, ref.path, env_file.MAX_SIZE + 1), ref.key
            )
        except (OSError, ValueError) as error:
            raise ValueError(f"couldn't parse env {file}: {error}") from None
        if not value and not ref.optional:
            raise ValueError(f'environment variable key "{ref.key}" not found in {file}')
        return value or None

    async def _ensure_volume(
        self, name: str, facts: PodRuntimeInfo, objects: PodDependencyWatcher
    ) -> MountSource | None:
        """Sets up a volume unless it is already set up. Raises VolumeError."""
        mounted = self._pods.setdefault(facts.pod.metadata.uid, _PodVolumes(facts))
        source = mounted.sources.get(name)
        if source is None:
            volume = next(each for each in facts.pod.spec.volumes if each.name == name)
            try:
                source = await self._set_up_volume(volume, mounted, objects)
            except _VOLUME_SETUP_ERRORS as error:
                raise VolumeError(references.mount_failed_message(name, [str(error)])) from None
            if source is not None:
                mounted.sources[name] = source
                if source.warning:
                    mounted.warnings.append(source.warning)
        return source

    def pop_warnings(self, uid: str) -> Iterator[str]:
        """Yields a message for each of the pod's volumes that was set up without its earlier files."""
        mounted = self._pods.get(uid)
        while mounted is not None and mounted.warnings:
            yield mounted.warnings.pop(0)

    async def _build_container_mount(
        self,
        source: MountSource,
        wanted: VolumeMount,
        variables: Mapping[str, str],
        facts: PodRuntimeInfo,
        place: str,
    ) -> Mount:
        path, part = mount_path(wanted), sub_paths.resolve_sub_path(wanted, variables)
        if source.image is not None:
            return Mount(path, readonly=True, image=source.image, image_sub_path=part)
        assert source.path is not None
        if source.is_device:
            raise ValueError(f"volume {wanted.name} has volumeMode Block, but is specified in volumeMounts")
        recursive = wanted.recursive_read_only
        if recursive == "Enabled" and not facts.recursive_read_only:
            raise ValueError(
                f'volume "{wanted.name}" requested recursive read-only mode, but it is not supported by the runtime'
            )
        claim = next(
            each for each in facts.pod.spec.volumes if each.name == wanted.name
        ).persistent_volume_claim
        host = source.path
        if part:
            own = self._pod_directory(facts.pod.metadata.uid) / "volume-subpaths" / wanted.name / place
            host = await self._prepare_sub_path(source, part, own)
            self._pods[facts.pod.metadata.uid].sub_paths[own] = wanted.name, part, host
        is_recursive = recursive in RECURSIVE_READ_ONLY_MODES or (source.recursive_read_only and not part)
        return Mount(
            path,
            str(host),
            readonly=wanted.read_only or source.read_only or (claim is not None and claim.read_only),
            recursive_read_only=is_recursive and facts.recursive_read_only,
            propagation=_PROPAGATION.get(wanted.mount_propagation or "", MountPropagation.PRIVATE),
        )

    async def refresh_projected_volumes(
        self, pod: Pod, objects: PodDependencyWatcher, warn: Callable[[str], None], *, changed: bool
    ) -> float | None:
        """Rewrites the pod's projected volumes that are due for a refresh, or all of them if ``changed`` is
        true. Returns the wall time of the next refresh.

        If a write fails, the volume keeps its old files and ``warn`` receives the reason.
        """
        mounted = self._pods.get(pod.metadata.uid)
        if mounted is None:
            return None
        is_resized = pod.spec.containers != mounted.facts.pod.spec.containers
        mounted.facts, now = replace(mounted.facts, pod=pod), self._reader.clock.now()
        for volume in pod.spec.volumes:
            due = mounted.renew_at.get(volume.name)
            if due is not None and (changed or is_resized or now >= due):
                try:
                    await self._write_projected_volume(volume, mounted, objects)
                except _VOLUME_SETUP_ERRORS as error:
                    mounted.renew_at[volume.name] = now + RETRY_SECONDS
                    warn(references.mount_failed_message(volume.name, [str(error)]))
        due = min(mounted.renew_at.values(), default=inf)
        return due if due < inf else None

    def needs_refresh(self, uid: str) -> bool:
        mounted = self._pods.get(uid)
        return mounted is not None and self._reader.clock.now() >= min(mounted.renew_at.values(), default=inf)

    def stop_refreshing(self, uid: str) -> None:
        if uid in self._pods:
            self._pods[uid].renew_at.clear()

    def list_pods(self) -> list[str]:
        return list(self._pods)

    def has_pod(self, uid: str) -> bool:
        return uid in self._pods

    def get_volume_path(self, uid: str, volume: str) -> Path | None:
        """Returns the host directory of a pod's volume, or None if the volume is not mounted or has no host
        directory.
        """
        mounted = self._pods.get(uid)
        source = None if mounted is None else mounted.sources.get(volume)
        return None if source is None else source.path

    def forget_pod(self, uid: str) -> None:
        self._pods.pop(uid, None)
        self._projections.forget_pod(uid)

    async def _set_up_volume(
        self, volume: Volume, mounted: _PodVolumes, objects: PodDependencyWatcher
    ) -> MountSource | None:
        path, on_disk = self._volume_directory(volume, mounted), self._disk_path(volume, mounted)
        if not has_projected_files(volume):
            return await self._set_up_non_projected_volume(volume, mounted.facts, path)
        await self._write_projected_volume(volume, mounted, objects)
        if path != on_disk:
            shutil.rmtree(on_disk, ignore_errors=True)  # older versions kept this in-memory volume on disk
        return MountSource(path, read_only=True)

    def _volume_directory(self, volume: Volume, mounted: _PodVolumes) -> Path:
        """Returns the directory, inside the node, of a volume that is deleted with its pod."""
        if may_contain_secrets(volume) and volume.name not in mounted.on_disk:
            return self._memory.folder(mounted.facts.pod.metadata.uid) / "volumes" / volume.name
        return self._disk_path(volume, mounted)

    def _disk_path(self, volume: Volume, mounted: _PodVolumes) -> Path:
        return self._pod_directory(mounted.facts.pod.metadata.uid) / "volumes" / volume.name

    async def _write_projected_volume(
        self, volume: Volume, mounted: _PodVolumes, objects: PodDependencyWatcher
    ) -> None:
        """Writes the data of the source objects into a volume's files, and starts watching those objects.
        Raises ApiError, OSError, or ValueError if a required object or key is missing.
        """
        facts, now = mounted.facts, self._reader.clock.now()
        meta = facts.pod.metadata
        seen = [
            (each, await self._reader.get(each, meta.namespace))
            for each in references.volume_references(volume)
        ]
        try:
            for reference, found in seen:
                _raise_if_object_or_key_missing(reference, found)
            files, expires = await self._projections.build_files(volume, facts)
        finally:
            # Pass the version that was read, so that a change since then also notifies the pod.
            for reference, found in seen:
                objects.notify_pod_on_object_change(
                    reference, meta.namespace, found, meta.uid, deletion=reference.optional
                )
        folder = self._memory.reach(self._volume_directory(volume, mounted))
        folder.mkdir(parents=True, exist_ok=True)
        for path in nested_mount_points(facts.pod, volume.name):
            atomic_writer.make_directories(folder, path)
        group = self._get_fs_group(facts.pod)
        atomic_writer.write_files(
            folder, files, now, lambda target: set_volume_ownership(target, group, read_only=True)
        )
        mounted.file_names[volume.name] = tuple(files)
        mounted.renew_at[volume.name] = now + (expires - now) * TOKEN_RENEWAL_FRACTION


class OnDiskVolumeManager(VolumeManager):
    """The volume manager for real containers. ``run`` executes the mount commands in the node's namespaces."""

    def __init__(
        self,
        folder: Callable[[str], Path],
        memory: InMemoryVolumeStorage,
        client: TypedClient,
        reader: ReferencedObjectReader,
        *,
        run: Run,
        provisioned: ProvisionedVolumes | None,
        extra_mounts: tuple[ExtraMount, ...] = (),
    ) -> None:
        super().__init__(folder, memory, client, reader)
        self._run = run
        self._provisioned = provisioned
        self._extra_mounts = extra_mounts

    async def _set_up_non_projected_volume(
        self, volume: Volume, facts: PodRuntimeInfo, folder: Path
    ) -> MountSource:
        group = self._get_fs_group(facts.pod)
        context = VolumeSetupContext(
            facts.pod,
            folder,
            group,
            facts.allocatable,
            self._run,
            self._memory.reach,
            self._client,
            self._provisioned,
            self._extra_mounts,
        )
        return await registry.set_up_volume(volume, context)

    async def _prepare_sub_path(self, source: MountSource, part: str, place: Path) -> Path:
        assert source.path is not None
        return await sub_paths.bind_mount_sub_path(source.path, part, place, self._run)

    async def _read_file(self, volume: Path, part: str, size: int) -> bytes:
        return await sub_paths.read_sub_path(volume, part, size, self._run)

    def _get_fs_group(self, pod: Pod) -> int | None:
        context = pod.spec.security_context
        return None if context is None else context.fs_group

    async def set_up_block_devices(
        self, container: Container, facts: PodRuntimeInfo, objects: PodDependencyWatcher
    ) -> tuple[Device, ...]:
        """The raw block devices of a container. Raises ValueError, VolumeError."""
        devices = []
        for wanted in container.volume_devices:
            source = await self._ensure_volume(wanted.name, facts, objects)
            if source is None or not source.is_device:
                raise ValueError(
                    f"volume {wanted.name} is specified in volumeDevices, but is not a local volume with volumeMode Block"
                )
            devices.append(Device(wanted.device_path, str(source.path), "r" if source.read_only else "rwm"))
        return tuple(devices)

    def adopt_pod_volumes(self, facts: PodRuntimeInfo) -> None:
        """Registers the volumes that an earlier kubelet process set up for a pod. The next
        ``refresh_projected_volumes`` call rewrites their files.
        """
        mounted = self._pods[facts.pod.metadata.uid] = _PodVolumes(facts)
        for volume in facts.pod.spec.volumes:
            if may_contain_secrets(volume) and self._disk_path(volume, mounted).exists():
                mounted.on_disk.add(volume.name)
            if has_projected_files(volume) and references.is_volume_mounted(facts.pod, volume.name):
                mounted.renew_at[volume.name] = -inf

    def remove_secrets_from_disk(self, pod: Pod) -> None:
        """Removes a terminated pod's Secrets and tokens that an earlier release wrote to disk."""
        for volume in filter(may_contain_secrets, pod.spec.volumes):
            shutil.rmtree(self._pod_directory(pod.metadata.uid) / "volumes" / volume.name, ignore_errors=True)


def _raise_if_object_or_key_missing(
    reference: references.RequiredObjectReference, found: references.Referable | None
) -> None:
    if found is None and not reference.optional:
        raise ValueError(references.not_found_message(reference))
    if found is not None and (key := references.find_missing_required_key(reference, found, binary=True)):
        raise ValueError(references.missing_volume_key_message(reference, key))


def may_contain_secrets(volume: Volume) -> bool:
    """Returns whether a volume may contain Secrets, tokens or private keys."""
    return volume.secret is not None or volume.projected is not None
