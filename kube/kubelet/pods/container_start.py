"""Starts a pod's containers, and records why any of them are still waiting.

Semantics: ``startContainer`` and ``doBackOff`` of pkg/kubelet/kuberuntime. Images are pulled in the
background, and the pod is synced again after a pull.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from kube.api.types.core_v1 import Container, ImageVolumeSource, ObjectReference, Pod
from kube.apimachinery.time import duration_from_seconds
from kube.base.cache import memoize
from kube.cri.interface import (
    CONTAINER_TYPE,
    RESTART_POLICY,
    ContainerConfig,
    ContainerState,
    PodStatus,
    RuntimeServiceError,
)
from kube.kubelet import events
from kube.kubelet.backoff import Backoff
from kube.kubelet.container import VolumeError, api_status
from kube.kubelet.containers.security_context import non_root_fault
from kube.kubelet.host import Background
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.actions import Start
from kube.kubelet.pods.images import ImagePulls
from kube.kubelet.pods.prerequisites import variable_fault

RETRY_SECONDS: Final = 10.0
"""The delay before a failed runtime operation is retried (upstream's backOffPeriod)."""
CREATE_CONTAINER_CONFIG_ERROR: Final = "CreateContainerConfigError"


class ContainerStarter:
    def __init__(self, node: NodeState) -> None:
        self.waiting: dict[str, tuple[str, str]] = {}
        """Maps each waiting container's name to the reason and message."""
        self.under_way: dict[str, ObjectReference | None] = {}
        """Maps the ID of each container that was started but is not yet running to the object reference for
        its Started event.
        """
        self.hooked: dict[str, None] = {}
        """The IDs of containers whose postStart hook is still running."""
        self.removed: dict[str, int] = {}
        """Maps the name of each container that RestartAllContainers removed to its last attempt number."""
        self._due: float | None = None
        self._node = node
        self._held: dict[str, float] = {}
        self._images: ImagePulls | None = None

    @property
    def is_idle(self) -> bool:
        """Whether the starter has no state left and can be discarded."""
        state = self.waiting, self.under_way, self.hooked, self.removed, self._held
        return not any(state) and self._due is None and self._images is None

    def release(self) -> None:
        """Lets waiting containers retry immediately, because a missing object may now exist."""
        self._held.clear()

    def take_due(self) -> float | None:
        """Returns and clears the earliest wall time at which a waiting container can be retried."""
        due, self._due = self._due, None
        return due

    def note_started(self, status: PodStatus) -> None:
        """Record an event for each container that has started since the last status."""
        for container in status.containers:
            if container.state is not ContainerState.CREATED:
                reference = self.under_way.pop(container.id, None)
                if reference is not None:
                    self._node.note(reference, events.STARTED_CONTAINER, "Container started")
        if not self.under_way:
            self.under_way.clear()  # frees the table's memory, which pop() keeps

    async def start(
        self, pod: Pod, start: Start, status: PodStatus, sandbox_id: str, background: Background
    ) -> bool:
        """Starts a container, or returns False if it has to wait. Raises ApiError or RuntimeServiceError."""
        container = start.container
        reference = events.reference(pod, events.field_path(pod.spec, container.name))
        if self._is_held(pod, start, reference):
            return False
        image = await self._all_images(pod, container, reference, background)
        if image is None:
            return False
        if start.after is not None:
            self._backoff(pod).next(_key(container), start.after.finished_at, self._node.clock.now())
        fault = non_root_fault(pod, container)
        if not fault and (container.env or container.env_from):
            fault = await variable_fault(pod, container, self._node.objects)
        if fault:
            self._fail(container, reference, CREATE_CONTAINER_CONFIG_ERROR, fault)
            return False
        await self._collect(start, status)
        config = self._config(pod, start, status, image)
        helper = self._node.helper
        try:
            config = await helper.complete_config(config, container, pod, status)
        except VolumeError as error:
            self._node.warn(events.reference(pod), events.FAILED_MOUNT_VOLUME, str(error))
            self._wait(container)
            return False
        except (ValueError, OSError, RuntimeServiceError) as error:
            self._fail(container, reference, CREATE_CONTAINER_CONFIG_ERROR, str(error))
            return False
        reason = "CreateContainerError"
        try:
            container_id = await helper.create_container(sandbox_id, config, pod, status)
            self._node.note(reference, events.CREATED_CONTAINER, "Container created")
            reason = "RunContainerError"
            await helper.start_container(container_id, config)
        except RuntimeServiceError as error:
            self._fail(container, reference, error.reason or reason, str(error))
            return False
        self.under_way[container_id] = reference
        self.waiting.pop(container.name, None)
        self._held.pop(container.name, None)
        if (hook := helper.post_start(pod, container, container_id, status)) is not None:
            self.hooked[container_id] = self.under_way[container_id] = None
            self._node.note(reference, events.STARTED_CONTAINER, "Container started")
            background(
                self._post_start(hook, pod, container, container_id, reference), f"postStart {container.name}"
            )
        return True

    def _config(self, pod: Pod, start: Start, status: PodStatus, image: str) -> ContainerConfig:
        container = start.container
        return ContainerConfig(
            name=container.name,
            image=container.image,
            image_ref=image,
            attempt=self._attempt(pod, container, status),
            command=container.command,
            args=container.args,
            working_dir=container.working_dir,
            envs=tuple((each.name, each.value) for each in container.env) if container.env else (),
            annotations=_annotations(start.type, pod.spec.restart_policy),
        )

    def _is_held(self, pod: Pod, start: Start, reference: ObjectReference) -> bool:
        name, now = start.container.name, self._node.clock.now()
        held = self._held.get(name, 0.0)
        if held > now:
            self._wake(held)
            return True
        if start.after is None:
            return False
        key = _key(start.container)
        due = self._backoff(pod).due(key, start.after.finished_at)
        if due <= now:
            return False
        if self.waiting.get(name, ("", ""))[0] != "CrashLoopBackOff":
            who = events.full_name(pod)
            delay = duration_from_seconds(self._backoff(pod).get(key))
            self.waiting[name] = (
                "CrashLoopBackOff",
                f"back-off {delay} restarting failed container={name} pod={who}",
            )
            self._node.warn(
                reference, events.BACK_OFF, f"Back-off restarting failed container {name} in pod {who}"
            )
        self._wake(due)
        return True

    async def _all_images(
        self, pod: Pod, container: Container, reference: ObjectReference, background: Background
    ) -> str | None:
        """Returns the ID of the container's image once it and the images of its volumes are on the node, or
        None until then.
        """
        volumes = _image_volumes(pod, container)
        for source in volumes:
            wanted = Container(
                name=container.name, image=source.reference, image_pull_policy=source.pull_policy
            )
            if await self._image(pod, wanted, events.reference(pod), background) is None:
                return None
        image = await self._image(pod, container, reference, background)
        if image is not None and self._images is not None:
            self._images.use([container.image, *[source.reference for source in volumes]])
            if self._images.is_idle:
                self._images = None
        return image

    async def _image(
        self, pod: Pod, container: Container, reference: ObjectReference, background: Background
    ) -> str | None:
        if self._images is None:
            self._images = ImagePulls(self._node, self.waiting)
        try:
            image, again = await self._images.ensure(pod, container, reference, background)
        except RuntimeServiceError as error:
            message = f'Failed to inspect image "{container.image}": {error}'
            self._node.warn(reference, events.FAILED_TO_INSPECT_IMAGE, message)
            self._hold(container, "ImageInspectError", message)
            return None
        if again is not None:
            self._wake(again)
        return image

    async def _post_start(
        self,
        hook: Callable[[], Awaitable[str]],
        pod: Pod,
        container: Container,
        container_id: str,
        reference: ObjectReference,
    ) -> None:
        """Runs a container's postStart hook, after which the container counts as started. Kills the container
        if the hook fails.
        """
        try:
            if fault := await hook():
                self._node.warn(reference, events.FAILED_POST_START_HOOK, "PostStartHook failed")
                self._node.note(reference, events.KILLING_CONTAINER, "FailedPostStartHook")
                self.waiting[container.name] = "PostStartHookError", fault
                grace = float(pod.spec.termination_grace_period_seconds or 0)
                await self._node.runtime.stop_container(container_id, grace)
        finally:
            self.hooked.pop(container_id, None)

    def _attempt(self, pod: Pod, container: Container, status: PodStatus) -> int:
        """Returns the container's next attempt number, counting from 0. After a power failure, only the pod's
        API status has the previous number.
        """
        known = status.find(container.name)
        if known is not None:
            return known.attempt + 1
        if container.name in self.removed:
            return self.removed[container.name] + 1
        statuses = pod.status.container_statuses or pod.status.init_container_statuses
        if not statuses:
            return 0
        before = api_status((*pod.status.init_container_statuses, *statuses), container.name)
        return 0 if before is None else before.restart_count + bool(before.container_id)

    async def _collect(self, start: Start, status: PodStatus) -> None:
        """Removes a container's earlier instances, except the most recent, whose log may still be read."""
        for known in status.containers:
            if known.name == start.container.name and known is not start.after:
                await self._node.runtime.remove_container(known.id)

    def _fail(self, container: Container, reference: ObjectReference, reason: str, message: str) -> None:
        self._node.warn(reference, events.FAILED, f"Error: {message}")
        self._hold(container, reason, message)

    def _hold(self, container: Container, reason: str, message: str) -> None:
        self.waiting[container.name] = reason, message
        self._wait(container)

    def _wait(self, container: Container) -> None:
        self._held[container.name] = again = self._node.clock.now() + RETRY_SECONDS
        self._wake(again)

    def _wake(self, at: float) -> None:
        if self._due is None or at < self._due:
            self._due = at

    def _backoff(self, pod: Pod) -> Backoff:
        return self._node.container_backoff(pod.metadata.uid)


def _image_volumes(pod: Pod, container: Container) -> list[ImageVolumeSource]:
    volumes = [each for each in pod.spec.volumes if each.image is not None]
    if not volumes:
        return []
    names = [mount.name for mount in container.volume_mounts]
    return [each.image for each in volumes if each.image is not None and each.name in names]


@memoize(64)
def _annotations(type_: str, restart_policy: str) -> Mapping[str, str]:
    return {CONTAINER_TYPE: type_, RESTART_POLICY: restart_policy}


def _key(container: Container) -> str:
    """Returns the container's back-off key. It includes the image, so that changing the image resets the back-off."""
    return f"{container.name}/{container.image}"
