"""Runs the static pods in a node's manifest directory, and tracks their mirror pods.

Semantics: pkg/kubelet/config/file.go, and the mirror pods of pkg/kubelet/pod. The directory is polled every
second.
"""

from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final, Protocol

from msgspec import Struct

from kube.api.helpers.pods import is_in_process_component
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
from kube.kubelet.host import Host
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.mirror_pods import MirrorPodManager
from kube.kubelet.pods.static_manifests import MAX_SIZE, read_static_pod
from kube.kubelet.pods.status_manager import StatusManager

POLL_INTERVAL_SECONDS: Final = 1.0

PodKey = tuple[str, str]
"""A pod's (namespace, name)."""


class StaticPodHost(Host, Protocol):
    """The kubelet operations that ``StaticPodManager`` can call."""

    def run_static_pod(self, pod: Pod, manager: StatusManager) -> None:
        """Runs a static pod, using ``manager`` to write its status."""

    def stop_static_pod(self, uid: str) -> None:
        """Stops a static pod. ``StaticPodManager.on_pod_removed`` is called once it has been removed."""

    def request_sync(self, uid: str) -> None:
        """Sync a pod soon."""


class _RunningStaticPod(Struct):
    pod: Pod
    mirror: MirrorPodManager
    is_ending: bool = False


class StaticPodManager:
    """Manages the pods whose manifests are in ``static_pod_path``. If that path is empty, the node has no
    static pods.
    """

    def __init__(self, state: NodeState, client: TypedClient, host: StaticPodHost) -> None:
        self._state = state
        self._client = client
        self._host = host
        self._manifest_path = Path(state.config.static_pod_path) if state.config.static_pod_path else None
        self._files: dict[Path, tuple[tuple[int, int], Pod | None]] = {}
        """Maps each manifest path to the file's (mtime, size) and its pod, which is None if the manifest is invalid."""
        self._running: dict[PodKey, _RunningStaticPod] = {}
        self._last_error = ""
        """The last error from reading the manifest directory."""

    @property
    def uids(self) -> Collection[str]:
        return {each.pod.metadata.uid for each in self._running.values()}

    def start(self) -> None:
        """Polls the manifest directory now and then periodically."""
        if self._manifest_path is None:
            return
        self._host.call_later(POLL_INTERVAL_SECONDS, self.start)
        try:
            wanted = self._load_desired_pods()
            self._last_error = ""
        except OSError as error:  # keep the pods running, because their manifests may still exist
            if str(error) != self._last_error:
                self._last_error = str(error)
                self._host.log.warning("unable to read config path", error=self._last_error)
            return
        for name, running in self._running.items():
            found = wanted.get(name)
            is_same = found is not None and found.metadata.uid == running.pod.metadata.uid
            if not is_same and not running.is_ending:
                running.is_ending = True
                self._host.stop_static_pod(running.pod.metadata.uid)
        for name, pod in wanted.items():
            if name not in self._running:
                self._start_pod(pod)

    def _start_pod(self, pod: Pod) -> None:
        mirror = MirrorPodManager(self._client, lambda: self._state.node.metadata.uid, self._host.log)
        self._running[_pod_key(pod)] = _RunningStaticPod(pod, mirror)
        self._host.run_static_pod(pod, mirror)

    def _load_desired_pods(self) -> dict[PodKey, Pod]:
        found = {path: self._read_manifest(path) for path in self._manifest_paths()}
        self._files = found
        return {_pod_key(pod): pod for _, pod in found.values() if pod is not None}

    def _manifest_paths(self) -> Iterator[Path]:
        """Yields the manifest file, or the files in the manifest directory. Hidden files, such as editor swap
        files, are ignored.
        """
        assert self._manifest_path is not None
        if self._manifest_path.is_file():
            yield self._manifest_path
        elif self._manifest_path.is_dir():
            yield from sorted(
                each for each in self._manifest_path.iterdir() if each.name[0] != "." and each.is_file()
            )

    def _read_manifest(self, path: Path) -> tuple[tuple[int, int], Pod | None]:
        """Reads a manifest. An unchanged file is not parsed again, so each error is reported once."""
        try:
            status = path.stat()
            seen = status.st_mtime_ns, status.st_size
            if path in self._files and self._files[path][0] == seen:
                return self._files[path]
            if status.st_size > MAX_SIZE:
                raise ValueError(f"larger than {MAX_SIZE} bytes")
            return seen, read_static_pod(path.read_bytes(), str(path), self._state.config.node_name)
        except (OSError, ValueError) as error:
            self._host.log.warning("could not process manifest file", path=str(path), error=str(error))
            return (0, 0) if isinstance(error, OSError) else seen, None

    # Notifications from the kubelet

    def on_mirror_pod_event(self, mirror: Pod, *, gone: bool) -> None:
        """Handles a change to a mirror pod, and deletes the mirror pod if its static pod does not exist."""
        running = self._running.get(_pod_key(mirror))
        if running is None:
            # A node copied from a real cluster (``described``) has no manifests, so it keeps its mirror pods.
            config = self._state.config
            is_copy = config.described is not None and not config.static_pod_path
            is_kept = is_copy or is_in_process_component(mirror)
            if not gone and (not is_kept or mirror.metadata.deletion_timestamp):
                self._host.start(self._delete_mirror_pod(mirror), "delete mirror pod")
            return
        known = running.mirror.mirror
        if gone and (known is None or known.metadata.uid != mirror.metadata.uid):
            return  # the mirror has already been replaced
        running.mirror.mirror = None if gone else mirror
        if gone or mirror.metadata.deletion_timestamp is not None:
            self._host.request_sync(running.pod.metadata.uid)

    def on_pod_removed(self, uid: str) -> None:
        """Deletes the mirror pod after its static pod was removed from the node."""
        for name, running in tuple(self._running.items()):
            if running.pod.metadata.uid == uid:
                del self._running[name]
                mirror = running.mirror.mirror
                if mirror is not None:
                    self._host.start(self._delete_mirror_pod(mirror), "delete mirror pod")

    async def _delete_mirror_pod(self, mirror: Pod) -> None:
        try:
            await StatusManager(self._client).delete(mirror)
        except ApiError as error:
            self._host.log.warning(
                "mirror pod could not be deleted", pod=mirror.metadata.name, error=str(error)
            )


def _pod_key(pod: Pod) -> PodKey:
    return pod.metadata.namespace, pod.metadata.name
