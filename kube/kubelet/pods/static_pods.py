"""Runs the static pods in a node's manifest directory, and tracks their mirror pods.

Semantics: pkg/kubelet/config/file.go, and the mirror pods of pkg/kubelet/pod. The directory is polled every
second.
"""

from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final, Protocol

from msgspec import Struct

from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.client.typed import TypedClient
from kube.kubelet.host import Host
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.mirror_pods import MirrorPod
from kube.kubelet.pods.static_manifests import MAX_SIZE, read_static_pod
from kube.kubelet.pods.status_manager import StatusManager

PERIOD: Final = 1.0

Name = tuple[str, str]
"""A pod's (namespace, name)."""


class StaticHost(Host, Protocol):
    """The kubelet operations that ``StaticPods`` can call."""

    def run_static(self, pod: Pod, manager: StatusManager) -> None:
        """Runs a static pod, using ``manager`` to write its status."""

    def end_static(self, uid: str) -> None:
        """Stops a static pod. ``StaticPods.ended`` is called once it has been removed."""

    def wake(self, uid: str) -> None:
        """Sync a pod soon."""


class _Running(Struct):
    pod: Pod
    mirror: MirrorPod
    is_ending: bool = False


class StaticPods:
    """Manages the pods whose manifests are in ``static_pod_path``. If that path is empty, the node has no
    static pods.
    """

    def __init__(self, state: NodeState, client: TypedClient, host: StaticHost) -> None:
        self._state = state
        self._client = client
        self._host = host
        self._folder = Path(state.config.static_pod_path) if state.config.static_pod_path else None
        self._files: dict[Path, tuple[tuple[int, int], Pod | None]] = {}
        """Maps each manifest path to the file's (mtime, size) and its pod, which is None if the manifest is invalid."""
        self._running: dict[Name, _Running] = {}
        self._complaint = ""
        """The last error from reading the manifest directory."""

    @property
    def uids(self) -> Collection[str]:
        return {each.pod.metadata.uid for each in self._running.values()}

    def start(self) -> None:
        """Polls the manifest directory now and then periodically."""
        if self._folder is None:
            return
        self._host.after(PERIOD, self.start)
        try:
            wanted = self._wanted()
            self._complaint = ""
        except OSError as error:  # keep the pods running, because their manifests may still exist
            if str(error) != self._complaint:
                self._complaint = str(error)
                self._host.log.warning("unable to read config path", error=self._complaint)
            return
        for name, running in self._running.items():
            found = wanted.get(name)
            is_same = found is not None and found.metadata.uid == running.pod.metadata.uid
            if not is_same and not running.is_ending:
                running.is_ending = True
                self._host.end_static(running.pod.metadata.uid)
        for name, pod in wanted.items():
            if name not in self._running:
                self._run(pod)

    def _run(self, pod: Pod) -> None:
        mirror = MirrorPod(self._client, lambda: self._state.node.metadata.uid, self._host.log)
        self._running[_name(pod)] = _Running(pod, mirror)
        self._host.run_static(pod, mirror)

    def _wanted(self) -> dict[Name, Pod]:
        found = {path: self._read(path) for path in self._paths()}
        self._files = found
        return {_name(pod): pod for _, pod in found.values() if pod is not None}

    def _paths(self) -> Iterator[Path]:
        """Yields the manifest file, or the files in the manifest directory. Hidden files, such as editor swap
        files, are ignored.
        """
        assert self._folder is not None
        if self._folder.is_file():
            yield self._folder
        elif self._folder.is_dir():
            yield from sorted(
                each for each in self._folder.iterdir() if each.name[0] != "." and each.is_file()
            )

    def _read(self, path: Path) -> tuple[tuple[int, int], Pod | None]:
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

    def see(self, mirror: Pod, *, gone: bool) -> None:
        """Handles a change to a mirror pod. A mirror without a static pod is deleted, except on a simulated
        copy of a real node, which lacks the manifests.
        """
        running = self._running.get(_name(mirror))
        if running is None:
            if not gone and (self._state.config.described is None or mirror.metadata.deletion_timestamp):
                self._host.start(self._delete(mirror), "delete mirror pod")
            return
        known = running.mirror.mirror
        if gone and (known is None or known.metadata.uid != mirror.metadata.uid):
            return  # the mirror has already been replaced
        running.mirror.mirror = None if gone else mirror
        if gone or mirror.metadata.deletion_timestamp is not None:
            self._host.wake(running.pod.metadata.uid)

    def ended(self, uid: str) -> None:
        """Deletes the mirror of a static pod that was removed from the node, for example because its manifest
        was changed or deleted.
        """
        for name, running in tuple(self._running.items()):
            if running.pod.metadata.uid == uid:
                del self._running[name]
                mirror = running.mirror.mirror
                if mirror is not None:
                    self._host.start(self._delete(mirror), "delete mirror pod")

    async def _delete(self, mirror: Pod) -> None:
        try:
            await StatusManager(self._client).delete(mirror)
        except ApiError as error:
            self._host.log.warning(
                "mirror pod could not be deleted", pod=mirror.metadata.name, error=str(error)
            )


def _name(pod: Pod) -> Name:
    return pod.metadata.namespace, pod.metadata.name
