"""Runs a dedicated containerd for one node, inside the node's Linux namespaces (``kube.cri.machine``).

Inside those namespaces, containerd uses its default paths. To inspect it, run ``nsenter --target PID --all
ctr --namespace k8s.io containers ls``. CNI plugins give each pod a link to the node, an IP from the node's
CIDR, and host ports.
"""

import json
import os
import shutil
import socket
import sys
from asyncio.subprocess import DEVNULL
from pathlib import Path
from typing import Final

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.cri.containerd.pause_image import PAUSE, has_static_busybox, write_pause_image
from kube.cri.host import programs
from kube.cri.interface import RuntimeServiceError
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.registries import RegistrySettings

assert sys.platform == "linux", "only Linux has namespaces"

SOCKET: Final = "/run/containerd/containerd.sock"
PLUGINS: Final = ("opt/cni/bin", "usr/lib/cni", "usr/libexec/cni")
"""The directories in which CNI plugins may be installed, relative to the root directory."""
_START_SECONDS: Final = 20.0
_EXIT_LOG_LINE: Final = "containerd has ended"
_DISABLED_SNAPSHOTTERS: Final = ("aufs", "btrfs", "devmapper", "zfs")

_PRIVATE_VAR_LIB_SCRIPT: Final = """
exec 9<"$0" 8<"${1:-$0}"    # the folders of the node and of claims stay visible even if they lie below /var/lib
mount -t tmpfs state /var/lib
mkdir -p "$0"
mount --no-canonicalize --bind /proc/self/fd/9 "$0"
[ -e "${1:-$0}" ] || { mkdir -p "$1"; mount --no-canonicalize --bind /proc/self/fd/8 "$1"; }
"""
"""A script that gives the node a private /var/lib, because CNI stores its state in /var/lib/cni."""

_RESOLV_CONF_SCRIPT: Final = """
cat >/run/resolv.conf
file=$(readlink -m /etc/resolv.conf)
case $file in /run/*) mkdir -p "${file%/*}"; touch "$file" ;; esac
[ ! -e "$file" ] || [ "$file" -ef /run/resolv.conf ] || mount --bind /run/resolv.conf "$file"
"""
"""A script that installs the node's resolv.conf. If /etc/resolv.conf is a symlink into /run (as with
systemd-resolved), the script creates its target in the node's private /run.
"""

_RUN_CONTAINERD_SCRIPT: Final = f"""
cd "$0"
setsid --fork sh -c 'while :; do containerd --config config.toml; echo {_EXIT_LOG_LINE}; sleep 0.5; done' >log 2>&1 </dev/null
"""
"""A script that restarts containerd whenever it exits. Containers keep running in the meantime."""

_CONFIG: Final = """\
version = 2
root = {root}
disabled_plugins = {disabled}

[debug]
level = "warn"

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = {pause}
restrict_oom_score_adj = true
stream_server_address = "127.0.0.1"
stream_server_port = "0"

[plugins."io.containerd.grpc.v1.cri".registry]
config_path = {hosts}

[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = {plugins}
conf_dir = {networks}
conf_template = {template}

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
BinaryName = {engine}
"""
_CNI_CONFIG_TEMPLATE: Final = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "plugins": [
        {
            "type": "ptp",
            "ipam": {
                "type": "host-local",
                "ranges": [[{"subnet": "{{.PodCIDR}}"}]],
                "routes": [{"dst": "0.0.0.0/0"}],
            },
        },
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ],
}
"""The CNI configuration template. containerd fills in the subnet when it receives the node's pod CIDR."""


def find_missing_executables() -> list[str]:
    """Returns the programs that containerd needs and that are not installed on this host."""
    names = programs.find_missing_programs(
        "containerd", "ctr", programs.OCI_RUNTIME_PROGRAMS, path=os.environ.get("PATH", "")
    )
    if not has_static_busybox():
        names.append(programs.STATIC_BUSYBOX)
    if not _find_cni_plugin_dir():
        names.append(programs.CNI_PLUGINS)
    return names


def _find_cni_plugin_dir() -> str:
    return next((f"/{folder}" for folder in PLUGINS if Path("/", folder, "ptp").exists()), "")


class ContainerdDaemon:
    def __init__(self, machine: NodeLinuxNamespaces, clock: Clock, volumes: Path | None = None) -> None:
        """``volumes`` is the directory that holds the data of PVCs."""
        self.machine = machine
        self._volumes = volumes
        self._clock = clock
        self._directory = machine.folder.absolute() / "containerd"
        self.log = self._directory / "log"
        self._hosts = self._directory / "hosts"

    @property
    def _socket(self) -> str:
        """The path of containerd's socket as seen from this process."""
        return f"/proc/{self.machine.pid}/root{SOCKET}"

    @property
    def endpoint(self) -> str:
        return f"unix://{self._socket}"

    async def start(self) -> None:
        """Starts containerd and waits until it accepts connections. Raises RuntimeServiceError if it exits or
        times out first.
        """
        await self.machine.start()
        if self._is_listening():
            return  # an earlier process started containerd, and it is still running
        self._directory.mkdir(exist_ok=True)
        self._write_config()
        visible = [str(each.absolute()) for each in (self.machine.folder, self._volumes) if each is not None]
        await self.machine.run("sh", "-ec", _PRIVATE_VAR_LIB_SCRIPT, *visible)
        # Do not capture the output with pipes. containerd would inherit them and keep them open, so reading
        # would never finish.
        starter = await self.machine.spawn(
            *("sh", "-c", _RUN_CONTAINERD_SCRIPT, str(self._directory)),
            stdin=DEVNULL,
            stdout=DEVNULL,
            stderr=DEVNULL,
        )
        await starter.wait()
        deadline = self._clock.monotonic() + _START_SECONDS
        while not self._is_listening():
            *_, last = ("", *self.log.read_text("utf-8", "replace").splitlines())
            if last == _EXIT_LOG_LINE or self._clock.monotonic() > deadline:
                await self.machine.close()
                raise RuntimeServiceError(f"containerd failed to start: see {self.log}")
            await self._clock.sleep(0.01)

    async def install_resolv_conf(self, resolv_conf: str) -> None:
        """Installs the node's ``/etc/resolv.conf``, which containerd uses to resolve registries. Raises
        NodeCommandError.
        """
        await self.machine.run("sh", "-ec", _RESOLV_CONF_SCRIPT, stdin=resolv_conf.encode())

    def _write_config(self) -> None:
        template = self._directory / "network.json"
        template.write_text(json.dumps(_CNI_CONFIG_TEMPLATE, indent=2), "utf-8")
        values = {
            "root": str(self._directory / "root"),
            "disabled": [f"io.containerd.snapshotter.v1.{name}" for name in _DISABLED_SNAPSHOTTERS]
            + ["io.containerd.internal.v1.opt"],
            "pause": PAUSE,
            "hosts": str(self._hosts),
            "plugins": _find_cni_plugin_dir(),
            "networks": "/run/cni",
            "template": str(template),
            "engine": shutil.which("crun") or shutil.which("runc") or "runc",
        }
        text = _CONFIG.format_map({name: json.dumps(value) for name, value in values.items()})
        (self._directory / "config.toml").write_text(text, "utf-8")

    def configure_registry(self, registry: str, settings: RegistrySettings) -> None:
        """Writes a registry's ``hosts.toml``, which containerd reads for each pull. Raises OSError."""
        file = self._hosts / registry / "hosts.toml"
        file.parent.mkdir(parents=True, exist_ok=True)
        draft = file.with_suffix(".new")  # replace the file atomically, as a pull may be reading it
        draft.write_text(settings.hosts_toml(registry), "utf-8")
        draft.replace(file)

    def _is_listening(self) -> bool:
        with socket.socket(socket.AF_UNIX) as probe:
            try:
                probe.connect(self._socket)
            except OSError:
                return False
        return True

    async def import_image(self, archive: Path) -> None:
        """Imports an image from a ``docker save`` archive, given by its absolute path. Raises NodeCommandError."""
        await self.machine.run("ctr", "--namespace", "k8s.io", "images", "import", str(archive))

    async def add_pause_image(self) -> None:
        archive = self._directory / "pause.tar"
        await asyncio.to_thread(write_pause_image, archive)
        await self.import_image(archive)
        archive.unlink()

    async def aclose(self) -> None:
        """Kills all processes in the node's namespaces, including containerd and the containers."""
        await self.machine.close()

    async def dial(self, host: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Opens a connection from the node's network namespace. Raises OSError."""
        connection = await self.machine.open_socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        try:
            await asyncio.get_running_loop().sock_connect(connection, (host, port))
            return await asyncio.open_connection(sock=connection)
        except BaseException:
            connection.close()
            raise
