"""The pod lifecycle steps that depend on the type of runtime. Named after pkg/kubelet/container/helpers.go."""

# ruff: noqa: ARG002  # the subclasses need the arguments

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, LifecycleHandler, ObjectReference, Pod
from kube.api.types.core_v1 import PodStatus as ApiPodStatus
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.cri.interface import (
    ContainerConfig,
    ContainerState,
    ContainerStatus,
    Image,
    ImageService,
    ImageSpec,
    Mount,
    PodSandboxConfig,
    PodStatus,
    RuntimeService,
)
from kube.cri.linux import DEFAULT_POD, HOST_NETWORK, LinuxContainerConfig
from kube.cri.simulated.images import SimulatedImages
from kube.kubelet import events
from kube.kubelet.container import all_containers
from kube.kubelet.containers.downward import PodRuntimeInfo, resolve_field_ref
from kube.kubelet.containers.linux_resources import build_linux_container_resources
from kube.kubelet.host import PodWorkerHost
lazy from kube.kubelet.containers import hooks

_NO_OP_TIMER: Final = nullcontext()


class RuntimeHelper:
    """Performs the runtime-specific steps of a pod's lifecycle. This base class is for simulated containers,
    which have no files or cgroups, and whose hooks are interpreted. The subclasses are in
    ``kube.kubelet.runtimes``.

    The ``script`` argument is a function that returns the annotations that control a pod's simulated
    containers. The async methods raise RuntimeServiceError. In subclasses, they may also raise ApiError,
    OSError and ValueError.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        images: ImageService,
        script: Callable[[Pod], Mapping[str, str]],
        clock: Clock,
        record_warning: Callable[[ObjectReference, str, str], None],
    ) -> None:
        self._record_warning = record_warning
        self._clock = clock
        self._runtime = runtime
        self._images = images
        self._script = script

    def start(self, host: PodWorkerHost) -> None:
        """Starts the node's periodic tasks."""

    # Pods

    async def run_sandbox(self, pod: Pod, attempt: int) -> str | None:
        """Creates the pod's sandbox and returns its ID.

        A subclass may return None to make the caller fetch the sandbox's status and IPs before starting
        containers.
        """
        return await self._runtime.run_pod_sandbox(self._build_sandbox_config(pod, attempt))

    def _build_sandbox_config(self, pod: Pod, attempt: int) -> PodSandboxConfig:
        metadata, script = pod.metadata, self._script(pod)
        return PodSandboxConfig(
            name=metadata.name,
            uid=metadata.uid,
            namespace=metadata.namespace,
            attempt=attempt,
            hostname=pod.spec.hostname or metadata.name,
            labels=metadata.labels,
            annotations=script,
            container_names=_container_names(pod) if script else (),
            linux=HOST_NETWORK if pod.spec.host_network else DEFAULT_POD,
        )

    def add_kubelet_fields_to_status(self, pod: Pod, status: PodStatus, hooked: Collection[str]) -> PodStatus:
        """Adds information that only the kubelet has to the runtime's pod status. ``hooked`` holds the IDs of
        containers whose postStart hook is running.
        """
        if not hooked:
            return status
        containers = tuple(
            replace(each, state=ContainerState.CREATED)
            if each.id in hooked and each.state is ContainerState.RUNNING
            else each
            for each in status.containers
        )
        return replace(status, containers=containers)

    def update_simulation_annotations(self, pod: Pod) -> bool:
        """Passes the pod's updated annotations to a simulated runtime. Returns whether the update affects the
        pod's containers. Raises ValueError.
        """
        # Only simulated runtimes define apply_simulation_annotations.
        apply = getattr(self._runtime, "apply_simulation_annotations", None)
        return apply is not None and apply(pod.metadata.uid, self._script(pod), _container_names(pod))

    async def resize_pod_containers(self, pod: Pod, status: PodStatus, restarting: Collection[str]) -> None:
        """Applies the pod's current limits to its running containers, except the IDs in ``restarting``."""
        for container in all_containers(pod.spec):
            known = status.find_container_status(container.name)
            if known is not None and known.state is ContainerState.RUNNING and known.id not in restarting:
                await self._runtime.update_container_resources(
                    known.id, build_linux_container_resources(pod, container, 0)
                )

    async def finish_interrupted_resize(self, pod: Pod, status: PodStatus) -> None:
        """Finishes a resize that a previous kubelet process started."""

    def on_pod_terminated(self, pod: Pod) -> None:
        """Called when all of the pod's containers have exited and will not restart."""

    async def remove(self, pod: Pod) -> None:
        """Removes the pod's resources on the node, other than its sandbox."""

    # Containers

    def is_image_pull_instant(self, spec: ImageSpec) -> bool:
        return isinstance(self._images, SimulatedImages) and self._images.is_pull_instant(spec)

    async def pull_image(self, pod: Pod, spec: ImageSpec) -> Image:
        return await self._images.pull_image(spec)

    def begin_container_start(self, pod: Pod, container: Container) -> str:
        """Returns why the host has no room for the container. After "", call ``end_container_start``."""
        return ""

    def end_container_start(self, pod: Pod) -> None:
        """Called whether or not the start has succeeded."""

    async def add_env_mounts_and_limits(
        self, config: ContainerConfig, container: Container, pod: Pod, status: PodStatus
    ) -> ContainerConfig:
        """Adds environment variables, mounts and limits to a config that has only the image and command.
        Raises VolumeError.
        """
        if not _needs_full_container_config(container, self._script(pod)):
            return config
        return replace(
            config,
            linux=LinuxContainerConfig(build_linux_container_resources(pod, container, 0)),
            envs=tuple(iter_statically_known_env_vars(pod, container)),
            mounts=tuple(iter_simulated_mounts(pod, container)),
        )

    async def create_container(
        self, sandbox_id: str, config: ContainerConfig, pod: Pod, status: PodStatus
    ) -> str:
        return await self._runtime.create_container(sandbox_id, config, None)

    async def start_container(self, container_id: str, config: ContainerConfig) -> None:
        await self._runtime.start_container(container_id)

    def post_start(
        self, pod: Pod, container: Container, container_id: str, status: PodStatus
    ) -> Callable[[], Awaitable[str]] | None:
        """Returns the container's postStart hook if it needs to run. The hook returns an error message, or an
        empty string on success.
        """
        hook = None if container.lifecycle is None else container.lifecycle.post_start
        return None if hook is None else partial(self._interpret_hook, hook, pod, container, container_id)

    async def _interpret_hook(
        self, hook: LifecycleHandler, pod: Pod, container: Container, container_id: str
    ) -> str:
        runner = hooks.HandlerRunner(self._runtime, None, self._clock.sleep)
        return await runner.run(hook, pod, container, container_id, "")

    async def pre_stop(self, pod: Pod, status: PodStatus, known: ContainerStatus, grace: float) -> float:
        """Runs the container's preStop hook and returns its duration in seconds."""
        hook = find_pre_stop_hook(pod, known)
        if hook is None or grace <= 0:
            return 0.0
        container = next(each for each in all_containers(pod.spec) if each.name == known.name)
        began = self._clock.monotonic()
        # The grace period follows the cluster's clock, which a test can advance.
        async with TaskOwner("preStop") as tasks:
            run = tasks.start(self._interpret_hook(hook, pod, container, known.id), name=known.name)
            expiry = tasks.start(self._clock.sleep(grace), name="grace period")
            run.add_done_callback(lambda _: expiry.cancel())
            await wait_for_task(expiry)
        if not run.cancelled() and run.result():
            reference = events.pod_reference(pod, events.container_field_path(pod.spec, known.name))
            self._record_warning(reference, events.FAILED_PRE_STOP_HOOK, "PreStopHook failed")
        return min(self._clock.monotonic() - began, grace)

    # Files

    def supports_downward_api_volumes(self) -> bool:
        """Returns whether containers can have volumes that expose their pod's labels and annotations as files."""
        return False

    def has_volumes(self, uid: str) -> bool:
        """Whether the volumes of this pod are set up already."""
        return False

    async def refresh_volumes(self, pod: Pod, status: PodStatus, *, changed: bool) -> float | None:
        """Rewrites volume files if ``changed`` is true or a token expires soon. Returns the wall time of the
        next refresh.
        """
        return None

    # Metrics

    def measure_pod_sync_duration(self, pod: Pod) -> AbstractContextManager[None]:
        return _NO_OP_TIMER

    def record_status_change(self, pod: Pod, old: ApiPodStatus, new: ApiPodStatus) -> None:
        """Updates the metrics when the pod worker writes a new status."""


def find_pre_stop_hook(pod: Pod, known: ContainerStatus) -> LifecycleHandler | None:
    """Returns the container's preStop hook, or None if it has none or is not running."""
    for each in all_containers(pod.spec):
        if each.lifecycle is not None and each.name == known.name and known.state is ContainerState.RUNNING:
            return each.lifecycle.pre_stop
    return None


def _container_names(pod: Pod) -> tuple[str, ...]:
    return tuple(each.name for each in all_containers(pod.spec))


def _needs_full_container_config(container: Container, script: Mapping[str, str]) -> bool:
    """Returns whether a simulated container needs more than its image, command and literal environment variables."""
    return (
        (bool(script) and "memory" in container.resources.limits)
        or any(each.value_from is not None for each in container.env)
        or any("touch " in each or "[ -" in each for each in (*container.command, *container.args))
    )


def iter_statically_known_env_vars(pod: Pod, container: Container) -> Iterator[tuple[str, str]]:
    """Yields the environment variables that have a literal value or refer to a known pod field."""
    facts = PodRuntimeInfo(pod, (), "", {})
    for each in container.env:
        if each.value_from is None:
            yield each.name, each.value
        elif each.value_from.field_ref is not None:
            with suppress(ValueError):
                yield each.name, resolve_field_ref(facts, each.value_from.field_ref)


def iter_simulated_mounts(pod: Pod, container: Container) -> Iterator[Mount]:
    """Yields the container's mounts. A hostPath volume is shared by all pods on the node; any other volume is
    private to the pod. Only a volume that Kubernetes fills is read-only.
    """
    host_paths = {each.name: each.host_path.path for each in pod.spec.volumes if each.host_path is not None}
    filled = {
        each.name
        for each in pod.spec.volumes
        if each.config_map or each.secret or each.projected or each.downward_api or each.image
    }
    for mount in container.volume_mounts:
        source = host_paths.get(mount.name, f"{pod.metadata.uid}/{mount.name}")
        yield Mount(mount.mount_path, source, readonly=mount.name in filled)
