"""Creates the mirror pod of a static pod and writes the status to it.

Semantics: pkg/kubelet/pod/mirror_client.go, and ``tryReconcileMirrorPods`` of pkg/kubelet/kubelet.go.
"""

from collections.abc import Callable

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod, PodStatus
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.base.logging import Logger
from kube.client.typed import TypedClient
from kube.kubelet.pods.static_manifests import build_mirror_pod, is_mirror_of
from kube.kubelet.pods.status_manager import StatusManager


class MirrorPodManager(StatusManager):
    """Writes one static pod's status to its mirror pod. ``node_uid`` returns the UID of the Node, which owns
    the mirror pod.
    """

    def __init__(self, client: TypedClient, node_uid: Callable[[], str], log: Logger) -> None:
        super().__init__(client)
        self._node_uid = node_uid
        self._log = log
        self.mirror: Pod | None = None
        """The latest known version of the mirror pod."""

    async def write(self, pod: Pod, status: PodStatus) -> Pod | None:
        """Writes the status to the mirror pod, and returns the static pod. The static pod keeps running even
        if the API server rejects the mirror pod. Raises ApiError.
        """
        try:
            self.mirror = await super().write(await self._ensure_mirror_pod(pod), status)
        except ApiError as error:
            if not (errors.is_forbidden(error) or errors.is_invalid(error)):
                raise
            self._log.warning(
                "the API server rejected the mirror pod", pod=pod.metadata.name, error=str(error)
            )
        return replace(pod, status=status)

    async def _ensure_mirror_pod(self, pod: Pod) -> Pod:
        """Returns a mirror pod for this version of the static pod, replacing an outdated mirror if necessary."""
        mirror = self.mirror or await self._fetch_pod(pod)
        if mirror is not None and not is_mirror_of(mirror, pod):
            await self.delete(mirror)
            mirror = None
        return mirror or await self._client.create(build_mirror_pod(pod, self._node_uid()))
