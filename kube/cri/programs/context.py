"""What a runtime provides to a coroutine that runs as a container. ``kube.PodProgram`` is its public form."""

import posixpath
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from msgspec import Struct, field

from kube.api.types.core_v1 import Pod
from kube.cri.interface import ContainerConfig
from kube.cri.programs.log import Stream


class PodProcessLaunchHooks(NamedTuple):
    """Callbacks for starting a pod's process outside the runtime.

    For example, ``kube shake`` starts the operator under test this way.
    """

    command: Callable[[Sequence[str]], list[str]]
    """A function that appends the container's arguments to a command. It raises RuntimeServiceError on failure."""
    adopt: Callable[[int], None]
    """Registers the PID of the started process, which must be a session leader."""
    address: Callable[[int], Awaitable[tuple[str, int] | None]]
    """Returns the host address for a pod port, or None if the process is not listening."""


class ContainerContext(Struct, frozen=True, kw_only=True):
    name: str
    namespace: str
    container: str
    args: Sequence[str]
    environment: Mapping[str, str]
    host: str
    port: Callable[[int], int]
    address: Callable[[str, int], Awaitable[tuple[str, int]]]
    path: Callable[[str], Path]
    write_log: Callable[[str, Stream], None]
    is_killed: Callable[[], bool] = bool
    """Returns whether the container has no time to shut down gracefully."""
    pod: Pod | None = None
    """The Pod object. Only simulated nodes provide it."""
    launch: PodProcessLaunchHooks | None = None
    cleanups: list[Callable[[], Coroutine[Any, Any, None]]] = field(default_factory=list)
    """The functions that the runtime calls after the container has exited."""


def resolve_mounted_path(container: ContainerConfig, path: str) -> Path:
    """Returns the host path of a path in the container. The innermost mount wins. Raises KeyError."""
    # A path from an environment variable has been rewritten already.
    if any(Path(path).is_relative_to(mount.host_path) for mount in container.mounts):
        return Path(path)
    wanted = "/" + posixpath.normpath(
        posixpath.join("/", container.working_dir, Path(path).as_posix())
    ).lstrip("/")
    for mount in sorted(container.mounts, key=lambda each: len(each.container_path), reverse=True):
        if f"{wanted}/".startswith(f"{mount.container_path.rstrip('/')}/"):
            return Path(mount.host_path, wanted.removeprefix(mount.container_path).lstrip("/"))
    raise KeyError(
        f"{path} is in no volume of the container {container.name}: mount an emptyDir or a PVC there"
    )
