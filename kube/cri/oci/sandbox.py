"""Creates what the containers of a pod share: namespaces, shared memory, host name and resolv.conf.

Bind mounts inside the node keep the namespaces alive (``/run/sandboxes`` and ``/run/netns/SANDBOX_ID``). A
``pause`` process is needed only for a shared PID namespace.
"""

import os
from asyncio.subprocess import DEVNULL
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

from kube.base.process.interpreter import require_python
from kube.cri.host.user_namespace import in_user_namespace
from kube.cri.interface import DNSConfig, Mount, PodSandboxConfig
from kube.cri.linux import NamespaceMode, UserNamespace
from kube.cri.local_sockets import open_reply_pipe
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.oci import pause, user_namespace
from kube.cri.oci.user_namespace import PodUserNamespace

_SANDBOXES_DIR: Final = "/run/sandboxes"
_CREATE_SANDBOX_SCRIPT: Final = """
mount -t tmpfs -o nosuid,nodev,noexec,mode=1777,size=65536k shm "$0/shm"
[ -z "$1" ] || hostname "$1"
shift
for setting; do echo "${setting#*=}" >"/proc/sys/${setting%%=*}"; done
"""
_START_PAUSE_SCRIPT: Final = (
    'echo $$ >"$0/pause"; exec unshare --mount --pid="$0/pid" --fork --kill-child "$@"'
)
_REMOVE_SANDBOX_SCRIPT: Final = """
[ -e "$0/pause" ] && kill -KILL "$(cat "$0/pause")"
umount -l "$0"/* 2>/dev/null
rm -rf --one-file-system "$0" "$1"
"""
_DEFAULT_SYSCTLS: Final = {
    "net/ipv4/ip_unprivileged_port_start": "0",
    "net/ipv4/ping_group_range": "0 2147483647",
}
"""Default sysctls that let any user bind low ports and send pings in a pod's private network, as in containerd 2."""


def network_namespace(sandbox_id: str) -> str:
    return f"/run/netns/{sandbox_id}"


class SandboxManager:
    """Creates and removes sandboxes. ``folder`` has a subdirectory for each sandbox."""

    def __init__(self, machine: NodeLinuxNamespaces, folder: Path) -> None:
        self._machine = machine
        self._folder = folder

    def user_namespace_factory(
        self, sandbox_id: str, config: PodSandboxConfig
    ) -> Callable[[], Awaitable[None]] | None:
        """Returns a function that creates the pod's user namespace and its other namespaces. Returns None if
        the pod uses the host's user namespace.
        """
        users = config.linux.security_context.namespace_options.userns_options
        return None if config.host_users else partial(self._create_user_namespace, sandbox_id, users)

    async def _create_user_namespace(self, sandbox_id: str, users: UserNamespace) -> None:
        paths = f"{_SANDBOXES_DIR}/{sandbox_id}", network_namespace(sandbox_id)
        await self._machine.run(
            "sh",
            "-ec",
            user_namespace.CREATE_USER_NAMESPACE_SCRIPT,
            *paths,
            *user_namespace.format_id_maps(users),
        )

    async def create(self, sandbox_id: str, config: PodSandboxConfig) -> None:
        """Creates a sandbox. Its network namespace must already exist, unless the pod uses the host network."""
        own = self._folder / sandbox_id
        own.mkdir(mode=0o700, parents=True)
        hostname = "" if config.host_network else config.hostname
        (own / "hostname").write_text(f"{hostname or self._machine.name}\n")
        if config.dns_config is not None:
            (own / "resolv.conf").write_text(format_resolv_conf(config.dns_config))
        place = f"{_SANDBOXES_DIR}/{sandbox_id}"
        shared = Path(f"{self._machine.root}{place}")
        for folder in ("shm", "root"):
            (shared / folder).mkdir(parents=True)
        namespace_files = ("ipc", "uts", "pid") if config.host_users else ("pid",)
        for file in namespace_files:
            (shared / file).touch()
        settings = {} if config.host_network else dict(_DEFAULT_SYSCTLS)
        if not self._machine.is_root or in_user_namespace():
            # Skip the default ping_group_range, because it includes GIDs that this user namespace does not
            # map.
            settings.pop("net/ipv4/ping_group_range", None)
        settings |= {_sysctl_path(name): value for name, value in config.linux.sysctls.items()}
        await self._machine.run(
            *("unshare" if config.host_users else "nsenter", f"--ipc={place}/ipc", f"--uts={place}/uts"),
            *(
                "sh",
                "-ec",
                _CREATE_SANDBOX_SCRIPT,
                place,
                hostname,
                *[f"{name}={value}" for name, value in settings.items()],
            ),
            namespace="" if config.host_network else network_namespace(sandbox_id),
        )
        if config.linux.security_context.namespace_options.pid is NamespaceMode.POD:
            await self._start_pause_process(place)

    async def _start_pause_process(self, place: str) -> None:
        async with open_reply_pipe() as (answer, writing):
            try:
                process = await self._machine.spawn(
                    *("setsid", "--fork", "sh", "-ec", _START_PAUSE_SCRIPT, place),
                    *(require_python(), "-I", "-S", pause.__file__, f"{place}/root"),
                    env={},
                    stdin=DEVNULL,
                    stdout=writing,
                    stderr=writing,
                )
            finally:
                os.close(writing)
            await process.wait()
            if (line := await answer.readline()) != pause.READY:
                raise NodeCommandError(
                    f"failed to create the pod's shared PID namespace: {line.decode().strip()}"
                )

    async def remove(self, sandbox_id: str) -> None:
        """Removes a sandbox, even a partially created one. Idempotent."""
        await self._machine.run(
            "sh",
            "-c",
            _REMOVE_SANDBOX_SCRIPT,
            f"{_SANDBOXES_DIR}/{sandbox_id}",
            str(self._folder / sandbox_id),
        )

    def get_user_namespace(self, sandbox_id: str, config: PodSandboxConfig) -> PodUserNamespace | None:
        if config.host_users:
            return None
        users = config.linux.security_context.namespace_options.userns_options
        return PodUserNamespace(
            f"{_SANDBOXES_DIR}/{sandbox_id}/user", users.uids[0].host_id, users.gids[0].host_id
        )

    def iter_shared_namespace_paths(
        self, sandbox_id: str, config: PodSandboxConfig
    ) -> Iterator[tuple[str, str]]:
        """Yields the type and path of each namespace that the pod's containers share."""
        options = config.linux.security_context.namespace_options
        if not config.host_users:
            yield "user", f"{_SANDBOXES_DIR}/{sandbox_id}/user"
        if options.network is not NamespaceMode.NODE:
            yield "network", network_namespace(sandbox_id)
            yield "uts", f"{_SANDBOXES_DIR}/{sandbox_id}/uts"
        if options.ipc is not NamespaceMode.NODE:
            yield "ipc", f"{_SANDBOXES_DIR}/{sandbox_id}/ipc"
        if options.pid is NamespaceMode.POD:
            yield "pid", f"{_SANDBOXES_DIR}/{sandbox_id}/pid"

    def iter_pod_level_mounts(
        self, sandbox_id: str, config: PodSandboxConfig, *, readonly: bool
    ) -> Iterator[Mount]:
        """Yields the pod-level mounts that every container gets."""
        own = self._folder / sandbox_id
        is_node = config.linux.security_context.namespace_options.ipc is NamespaceMode.NODE
        yield Mount("/dev/shm", "/dev/shm" if is_node else f"{_SANDBOXES_DIR}/{sandbox_id}/shm")  # noqa: S108  # a standard mount point
        yield Mount("/etc/hostname", str(own / "hostname"), readonly=readonly)
        resolv = own / "resolv.conf" if config.dns_config is not None else Path("/etc/resolv.conf")
        yield Mount("/etc/resolv.conf", str(resolv), readonly=readonly)


def format_resolv_conf(config: DNSConfig) -> str:
    lines = [f"search {' '.join(config.searches)}"] if config.searches else []
    lines += [f"nameserver {server}" for server in config.servers]
    if config.options:
        lines.append(f"options {' '.join(config.options)}")
    return "".join(f"{line}\n" for line in lines)


def _sysctl_path(name: str) -> str:
    """Converts a sysctl name such as ``net.ipv4.ip_forward`` to its path under /proc/sys. A name that is
    already separated by slashes is returned unchanged.
    """
    has_dots = "." in name.partition("/")[0]
    return name.translate(str.maketrans("./", "/.")) if has_dots else name
