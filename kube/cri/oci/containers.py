"""Manages the containers of one node and implements the CRI container calls."""

from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.cri.images.image_root import ImageConfig, ImageRootfsProvider
from kube.cri.interface import (
    ContainerConfig,
    ContainerState,
    ExecSyncResponse,
    PodSandboxConfig,
    RuntimeNotFoundError,
    RuntimeServiceError,
    SandboxState,
)
from kube.cri.linux import LinuxContainerResources
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.oci import host_images, records, specifications
from kube.cri.oci.bundle import BundleWriter
from kube.cri.oci.conmon import reopen_log
from kube.cri.oci.container import Container
from kube.cri.oci.engine import OciRuntimeCli
from kube.cri.oci.exec_sync import exec_sync
from kube.cri.oci.records import ContainerRecord, SandboxRecord, translate_os_errors
from kube.cri.oci.rootfs import (
    HOST,
    copy_image_declared_volumes,
    create_missing_mount_sources,
    mount_image_volumes,
    mount_rootfs,
)
from kube.cri.oci.sandbox import SandboxManager
from kube.cri.oci.spec import build_resources_spec
from kube.cri.oci.user_namespace import mount_idmapped, prepare_idmapped_volumes

_LOG: Final = get_logger(__name__)
_UNKNOWN_EXIT: Final = 255
_START_ERROR: Final = 128


class OciContainerManager:
    """The containers of one node.

    - ``engines``: crun or runc, by runtime handler name ("" is the default).
    - ``folder``: the directory of the OCI bundles.
    - ``sandboxes``: the sandbox records, by ID.
    """

    can_map_files = True
    """Whether this runtime can map the UIDs and GIDs of files into a container's user namespace."""

    def __init__(
        self,
        machine: NodeLinuxNamespaces,
        engines: Mapping[str, OciRuntimeCli],
        images: ImageRootfsProvider,
        *,
        shared: SandboxManager,
        sandboxes: Mapping[str, SandboxRecord],
        clock: Clock,
        folder: Path,
        new_id: Callable[[], str],
        on_exit: Callable[[ContainerRecord], None],
    ) -> None:
        self.folder = folder
        self._machine = machine
        self._engines = engines
        self._images = images
        self._sandboxes = sandboxes
        self._clock = clock
        self._new_id = new_id
        self._on_exit = on_exit
        self._shared = shared
        self._bundler = BundleWriter(machine, shared, clock, folder)
        self._containers: dict[str, Container] = {}
        self._tasks = TaskOwner("containers")
        self._is_refreshing = False

    async def start(self, *, is_new: bool) -> None:
        """Recovers the containers that a previous process created. ``is_new`` means that the node's
        namespaces were just created, so no old container is still running.
        """
        self.folder.mkdir(mode=0o700, exist_ok=True)
        for container_id, record in records.load_records(self.folder, ContainerRecord):
            if record is None or record.sandbox_id not in self._sandboxes:
                await self._delete_container(container_id, self._engines[""])
                continue
            self._relocate_log(record)
            container = self._add_container(record)
            # Records from older releases contain the process spec. Saving the record again removes it.
            if record.process:
                container.save()
            record.process = specifications.load_process_spec(self._machine, container.bundle)
            was_starting = container.state is ContainerState.CREATED and (container.bundle / "pid").exists()
            if container.state is ContainerState.RUNNING and not is_new:
                container.start_monitoring()
            elif was_starting or (
                container.state is ContainerState.RUNNING and not container.try_load_exit_code()
            ):
                await container.kill()
                container.mark_exited(_UNKNOWN_EXIT, "Unknown")

    def _relocate_log(self, record: ContainerRecord) -> None:
        """The data directory may have been restored at another path. A log is in logs/POD/CONTAINER of its node."""
        if record.status.state is ContainerState.EXITED and record.status.log_path:
            here = self.folder.parents[1].joinpath(*Path(record.status.log_path).parts[-4:])
            if here.exists():
                record.status = replace(record.status, log_path=str(here))

    def _add_container(self, record: ContainerRecord) -> Container:
        folder = self.folder / record.status.id
        engine = self._engines[self._sandboxes[record.sandbox_id].handler]
        made = Container(record, folder, engine, clock=self._clock, tasks=self._tasks, on_exit=self._on_exit)
        self._containers[record.status.id] = made
        if self._has_host_files(record.config) and not self._is_refreshing:
            self._is_refreshing = True
            self._tasks.start(host_images.refresh_host_files(self._machine), name="refresh")
        return made

    def _has_host_files(self, config: ContainerConfig) -> bool:
        return config.image_ref.startswith(host_images.PREFIX)

    async def aclose(self) -> None:
        """Stops monitoring the containers and leaves them running."""
        for container in self._containers.values():
            container.stop_monitoring()
        await self._tasks.aclose()

    async def release_all_images(self) -> None:
        """Releases the image of every container, and drops the containers from memory. The containers and
        their directories must already be deleted.
        """
        await asyncio.gather(*map(self._images.release_container_rootfs, self._containers))
        self._containers.clear()

    def get_container(self, container_id: str) -> Container:
        """Returns a container by ID. Raises NotFoundError."""
        container = self._containers.get(container_id)
        if container is None:
            raise RuntimeNotFoundError(f"there is no container {container_id}")
        return container

    def records_for_sandboxes(self, sandbox_ids: Collection[str]) -> tuple[ContainerRecord, ...]:
        return tuple(
            each.record for each in self._containers.values() if each.record.sandbox_id in sandbox_ids
        )

    def build_exec_spec(
        self, container_id: str, command: Sequence[str], *, terminal: bool = False
    ) -> dict[str, object]:
        """Returns the OCI process spec for executing a command in a running container."""
        container = self.get_container(container_id)
        if container.state is not ContainerState.RUNNING:
            raise RuntimeServiceError(f"container is in {container.state.value} state")
        return {**container.record.process, "args": list(command), "terminal": terminal}

    # CRI methods

    async def create_container(
        self,
        sandbox_id: str,
        config: ContainerConfig,
        sandbox_config: PodSandboxConfig | None = None,  # noqa: ARG002  # the sandbox record has the config
    ) -> str:
        sandbox = self._sandboxes.get(sandbox_id)
        if sandbox is None or sandbox.status.state is not SandboxState.READY:
            raise RuntimeNotFoundError(f"there is no sandbox {sandbox_id} that is ready")
        container_id = self._new_id()
        folder = self.folder / container_id
        target = config.linux.security_context.namespace_options.target_id
        visibility: dict[str, bool] = {}
        try:
            with translate_os_errors():
                folder.mkdir(mode=0o700)
                image = await self._images.acquire_rootfs(config.image_ref, container_id)
                config = await mount_image_volumes(self._machine, self._images, folder, config)
                await create_missing_mount_sources(self._machine, config.mounts)
                users, given = self._shared.get_user_namespace(sandbox_id, sandbox.config), config
                if HOST in image.layers:
                    if users is not None:
                        raise RuntimeServiceError("a program of the host can't run with hostUsers: false")
                    if config.image_ref.startswith(host_images.PREFIX):
                        assert isinstance(self._images, host_images.HostImageService)
                        config, program = self._images.apply_rule(config), image.config
                    else:
                        env = tuple(f"{name}={value}" for name, value in config.envs)
                        program = ImageConfig(env=env, working_dir=config.working_dir)
                    config, visibility = await host_images.mount_host_rootfs(
                        self._machine, folder, config, program, image.program_files
                    )
                elif users is None:
                    await mount_rootfs(self._machine, folder, image.layers)
                else:
                    config = prepare_idmapped_volumes(self._machine, folder, config)
                    pairs = zip(given.mounts, config.mounts, strict=True)
                    volumes = [(old.host_path, new.host_path) for old, new in pairs if old is not new]
                    await mount_idmapped(self._machine, folder, image.layers, users, volumes)
                config = await copy_image_declared_volumes(
                    self._machine, folder, image.config.volumes, config
                )
                record = self._bundler.write(
                    container_id,
                    sandbox,
                    config,
                    image,
                    self.get_container(target).record.pid if target else 0,
                )
                records.save_record(folder, record)
        except BaseException:
            undo = self._roll_back_creation(container_id, self._engines[sandbox.handler])
            await self._tasks.start(undo, name=f"undo {container_id}")
            raise
        self._add_container(record).visibility = visibility
        return container_id

    async def _roll_back_creation(self, container_id: str, engine: OciRuntimeCli) -> None:
        try:
            await self._delete_container(container_id, engine)
        except NodeCommandError as error:
            _LOG.warning("a container that was not created could not be removed", error=str(error))

    async def _delete_container(self, container_id: str, engine: OciRuntimeCli) -> None:
        await engine.remove(container_id)
        await self._images.release_container_rootfs(container_id)

    async def start_container(self, container_id: str) -> None:
        container = self.get_container(container_id)
        record, engine = container.record, container.engine
        if container.state is not ContainerState.CREATED:
            raise RuntimeServiceError(f"container {container_id} is in {container.state.value} state")
        try:
            with translate_os_errors():
                if record.status.log_path:
                    Path(record.status.log_path).parent.mkdir(parents=True, exist_ok=True)
                record.pid = await engine.conmon.create_container(
                    container_id,
                    container.bundle,
                    record.status.log_path,
                    has_input=record.config.stdin,
                    has_terminal=record.config.tty,
                    once=record.config.stdin_once,
                )
                started_at = self._clock.now()
                await engine.run("start", container_id)
        except RuntimeServiceError as error:
            message = f"failed to create task: {error}"
            container.mark_exited(_START_ERROR, "StartError", message)
            raise RuntimeServiceError(message) from None
        record.status = replace(record.status, state=ContainerState.RUNNING, started_at=started_at)
        container.save()
        container.start_monitoring()

    async def stop_container(self, container_id: str, timeout: float) -> None:  # noqa: ASYNC109  # defined by CRI
        container = self._containers.get(container_id)
        if container is not None and container.state is ContainerState.RUNNING:
            await container.stop(timeout)

    async def remove_container(self, container_id: str) -> None:
        container = self._containers.get(container_id)
        if container is not None:
            await self.stop_container(container_id, 0)
            await self._delete_container(container_id, container.engine)
            self._containers.pop(container_id, None)

    async def update_container_resources(self, container_id: str, resources: LinuxContainerResources) -> None:
        container = self.get_container(container_id)
        if container.record.cgroup and container.state is ContainerState.RUNNING:
            limits = msgspec.json.encode(build_resources_spec(resources))
            await container.engine.run("update", "--resources", "-", container_id, stdin=limits)
        container.record.status = replace(container.record.status, resources=resources)
        container.save()

    async def reopen_container_log(self, container_id: str) -> None:
        container = self.get_container(container_id)
        if container.state is not ContainerState.RUNNING:
            raise RuntimeServiceError("container is not running")
        reopen_log(container.bundle)

    async def exec_sync(self, container_id: str, cmd: Sequence[str], timeout: float) -> ExecSyncResponse:  # noqa: ASYNC109  # defined by CRI
        process = self.build_exec_spec(container_id, cmd)
        return await exec_sync(self.get_container(container_id).engine, container_id, process, timeout)
