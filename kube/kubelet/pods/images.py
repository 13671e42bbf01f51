"""Pulls the images that containers need, in the background.

Semantics: pkg/kubelet/images/image_manager.go.
"""

import re
from collections.abc import Coroutine, Iterable
from typing import Any, Final

from kube.api.helpers.images import parse_image_name
from kube.api.types.core_v1 import Container, ObjectReference, Pod
from kube.apimachinery.gofmt import quote
from kube.apimachinery.time import duration_from_seconds
from kube.cri.interface import ImageSpec, RuntimeServiceError
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.references import is_host_program_image
from kube.kubelet import events
from kube.kubelet.host import BackgroundRunner
from kube.kubelet.node.state import NodeState

PULL_ERROR_DISPLAY_SECONDS: Final = 1.0
"""How many seconds the status shows ErrImagePull before it changes to ImagePullBackOff."""
RETRY_SECONDS: Final = 10.0
_IMAGE_ID_PATTERN: Final = re.compile("[a-f0-9]{64}")


class ImagePuller:
    """Tracks one pod's image pulls. Containers with the same image share a pull.

    ``waiting`` maps each container name to the (reason, message) of its waiting state.
    """

    def __init__(self, node: NodeState, waiting: dict[str, tuple[str, str]]) -> None:
        self._node = node
        self._waiting = waiting
        self._pulling: dict[str, None] = {}
        self._pulled: dict[str, str] = {}
        self._errors: dict[str, str] = {}

    @property
    def is_idle(self) -> bool:
        """Whether no pull state is left, so that this object can be discarded."""
        return not (self._pulling or self._pulled or self._errors)

    async def ensure_image(
        self, pod: Pod, container: Container, reference: ObjectReference, background: BackgroundRunner
    ) -> tuple[str | None, float | None]:
        """Pulls the container's image if necessary. Returns one of:
        - (image ID, None) if the node has the image.
        - (None, None) while a pull is in progress.
        - (None, time of the next attempt) otherwise.

        With the Always pull policy, a pull is reused until ``discard_pull_results`` is called. Raises
        RuntimeServiceError.
        """
        if container.image in self._pulling:
            return None, None
        if parse_image_name(container.image) is None and not self._is_host_program(container.image):
            self._report_invalid_name(container, reference)
            return None, self._node.steady.now() + RETRY_SECONDS
        pulled = self._pulled.get(container.image)
        if pulled is not None:
            return pulled, None
        spec = ImageSpec(container.image, self._node.script(pod))
        policy = container.image_pull_policy
        if policy != "Always":
            image = await self._node.images.image_status(spec)
            if image is not None:
                self._node.record_event(
                    reference,
                    events.PULLED_IMAGE,
                    f'Container image "{container.image}" already present on machine and can be accessed by the pod',
                )
                return image.id, None
            if policy == "Never":
                return None, self._report_err_image_never_pull(container, reference)
        # If the pull takes no time, await it here, so that the container is never reported as waiting for it.
        if self._node.helper.is_image_pull_instant(spec):
            await self._begin_pull(pod, container.name, spec, reference)
            return self._pulled[container.image], None
        return None, self._start_pull_unless_backing_off(pod, container, spec, reference, background)

    def _is_host_program(self, image: str) -> bool:
        return self._node.runtime.name == PROCESS and is_host_program_image(image)

    def discard_pull_results(self, images: Iterable[str]) -> None:
        """Forgets the completed pulls of these images when a container starts, so that the Always pull policy
        pulls them again for the next start.
        """
        for image in images:
            self._pulled.pop(image, None)

    def _report_err_image_never_pull(self, container: Container, reference: ObjectReference) -> float:
        message = f'Container image "{container.image}" is not present with pull policy of Never'
        if self._waiting.get(container.name) != ("ErrImageNeverPull", message):
            self._node.record_warning(reference, events.ERR_IMAGE_NEVER_PULL, message)
            self._node.record_warning(reference, events.FAILED, "Error: ErrImageNeverPull")
        self._waiting[container.name] = "ErrImageNeverPull", message
        return self._node.steady.now() + RETRY_SECONDS

    def _report_invalid_name(self, container: Container, reference: ObjectReference) -> None:
        image = quote(container.image)
        why = f"couldn't parse image name {image}: {describe_invalid_image_name(container.image)}"
        message = f"Failed to apply default image tag {image}: {why}"
        if self._waiting.get(container.name) != ("InvalidImageName", message):
            self._node.record_warning(reference, events.FAILED_TO_INSPECT_IMAGE, message)
            self._node.record_warning(reference, events.FAILED, "Error: InvalidImageName")
        self._waiting[container.name] = "InvalidImageName", message

    def _start_pull_unless_backing_off(
        self,
        pod: Pod,
        container: Container,
        spec: ImageSpec,
        reference: ObjectReference,
        background: BackgroundRunner,
    ) -> float | None:
        name, image = container.name, container.image
        now = self._node.steady.now()
        backoff = self._node.image_backoff(pod.metadata.uid)
        due = backoff.retry_time_after_last_attempt(image, now)
        if due > now:
            shown = self._waiting.get(name, ("", ""))[0]
            failed_at = due - backoff.get(image)
            if shown == "ErrImagePull" and now < failed_at + PULL_ERROR_DISPLAY_SECONDS:
                return failed_at + PULL_ERROR_DISPLAY_SECONDS
            if shown != "ImagePullBackOff":
                message = f'Back-off pulling image "{image}"'
                self._node.record_event(reference, events.BACK_OFF, message)
                self._node.record_warning(reference, events.FAILED, "Error: ImagePullBackOff")
                error = self._errors.get(image, "")
                self._waiting[name] = "ImagePullBackOff", f"{message}: ErrImagePull: {error}"
            return due
        background(self._begin_pull(pod, name, spec, reference), f"pull {image}")
        return None

    def _begin_pull(
        self, pod: Pod, name: str, spec: ImageSpec, reference: ObjectReference
    ) -> Coroutine[Any, Any, None]:
        self._node.record_event(reference, events.PULLING_IMAGE, f'Pulling image "{spec.image}"')
        self._pulling[spec.image] = None
        return self._pull_image(pod, name, spec, reference)

    async def _pull_image(self, pod: Pod, name: str, spec: ImageSpec, reference: ObjectReference) -> None:
        started = self._node.steady.now()
        try:
            image = await self._node.helper.pull_image(pod, spec)
        except RuntimeServiceError as error:
            now = self._node.steady.now()
            self._node.image_backoff(pod.metadata.uid).next(spec.image, now, now)
            self._errors[spec.image] = str(error)
            self._waiting[name] = "ErrImagePull", str(error)
            self._node.record_warning(
                reference, events.FAILED, f'Failed to pull image "{spec.image}": {error}'
            )
            self._node.record_warning(reference, events.FAILED, "Error: ErrImagePull")
        else:
            took = duration_from_seconds(round(self._node.steady.now() - started, 3))
            self._pulled[spec.image] = image.id
            self._errors.pop(spec.image, None)
            self._node.notify_node_changed()
            self._node.record_event(
                reference,
                events.PULLED_IMAGE,
                f'Successfully pulled image "{spec.image}" in {took} ({took} including waiting). '
                f"Image size: {image.size} bytes.",
            )
        finally:
            self._pulling.pop(spec.image, None)


def describe_invalid_image_name(image: str) -> str:
    """Returns the reason that an image name is invalid, worded as in github.com/distribution/reference."""
    if _IMAGE_ID_PATTERN.fullmatch(image):
        return f"invalid repository name ({image}), cannot specify 64-byte hexadecimal strings"
    domain, slash, rest = image.partition("/")
    if not slash or not ("." in domain or ":" in domain or domain == "localhost" or domain.lower() != domain):
        domain, rest = "docker.io", image
    if domain in ("docker.io", "index.docker.io") and "/" not in rest:
        rest = f"library/{rest}"
    repository = rest.partition(":")[0]
    if repository.lower() != repository:
        return f"invalid reference format: repository name ({repository}) must be lowercase"
    return "invalid reference format"
