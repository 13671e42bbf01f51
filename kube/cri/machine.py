"""The namespaces of one node on this host, so that several nodes with real containers fit one machine.

A node has its own mounts, network, processes and host name, as if it were a machine of its own. Its first process
(``machine_init``) holds the namespaces. When that process ends, the kernel ends all others and removes the mounts and
network devices with them.

To look around in a node, run ``nsenter --target PID --all``, with the process number that ``Machine.pid`` gives.
"""

import asyncio
import errno
import os
import signal
import socket
import struct
import sys
from asyncio.subprocess import DEVNULL, PIPE
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, Final

from kube.base.child_process import Process, start_process
from kube.cri import machine_init
from kube.cri.host import cgroups
from kube.cri.host.programs import search_path
from kube.cri.host.user_namespace import NEW_USER
from kube.cri.interface import RuntimeServiceError
from kube.cri.local_sockets import answer_pipe, connect

_NEW: Final = (
    "--mount",
    "--net",
    "--pid",
    "--ipc",
    "--uts",
    "--fork",
    "--mount-proc",
    "--propagation",
    "slave",
)
LISTENER: Final = "machine.sock"
"""The Unix socket of a machine's first process, in the machine's folder."""
_SETUP: Final = """
mount --make-rshared /      # containers can take part in later mounts of the node, but not this host
exec 9<"$0"                 # the node's folder stays visible even if it lies below /run
mount -t tmpfs run /run
mkdir -p "$0" /run/netns
mount --no-canonicalize --bind /proc/self/fd/9 "$0"
mount --make-private "$0"   # otherwise each mount in it would appear a second time, below it
mount --make-shared "$0"
ip link set lo up
"""
ENDED: Final = "the first process of the node has ended, and all containers with it"
_COMPLETE: Final = "run/machine-is-complete"
_HIDE_UNIFIED: Final = """
if mountpoint -q /sys/fs/cgroup/unified; then
    umount /sys/fs/cgroup/unified || true  # root of a user namespace can only cover it
    mount -t tmpfs hidden /sys/fs/cgroup/unified
fi
"""
"""Beside the controllers of cgroup v1, an empty second hierarchy only confuses crun, which then starts no container.
containerd writes there nevertheless, and without the new mount its files would stay on the host.
"""
_HIDE_CGROUPS: Final = """
cd /sys/fs/cgroup
if [ ! -e cgroup.controllers ]; then
    names=$(ls)
    mount -t tmpfs cgroup /sys/fs/cgroup
    (cd /sys/fs/cgroup && mkdir -p . $names)
fi
mount -o remount,bind,ro /sys/fs/cgroup
"""
"""Containers of ordinary users get no control groups. runc then needs a folder that can't be changed. With cgroup v1, crun
needs one that looks as if there were none; with v2, runc needs the real one.
"""
_NO_REASON: Final = ("Command failed", "dmesg(1) may")
"""The beginnings of lines that ``ip -batch`` and ``mount`` write below the reason for a failure."""


class MachineError(RuntimeServiceError):
    """A program inside the machine has failed. The message is the last line that it wrote."""


class Machine:
    """``folder`` belongs to this node alone, and names it: a machine that still runs there is taken over.

    With ``lasting``, containers keep running after the end of this process, until the next one calls ``close``. Otherwise
    the machine ends with this process, even if that is killed.

    Without root, a user namespace gives the rights. Network devices can't move between two of them, so machines that
    are connected share one: that of the machine ``within``.
    """

    def __init__(
        self, name: str, folder: Path, *, lasting: bool = False, within: "Machine | None" = None
    ) -> None:
        self.name = name
        self.folder = folder
        self.is_root = os.geteuid() == 0
        """Without root, containers run without limits."""
        self.cgroup = f"/kube-{name}-{_mark(folder)}"
        """The node's control group, below the root of each hierarchy. The machine removes it at its end."""
        self.pid = 0
        """The first process, as this process sees it."""
        self._lasting = lasting
        self._within = within
        self._life: socket.socket | None = None

    @property
    def is_running(self) -> bool:
        """Whether the first process lives."""
        if self._life is None:
            return False
        try:
            return bool(self._life.recv(1, socket.MSG_PEEK))
        except BlockingIOError:
            return True
        except OSError:
            return False

    @property
    def netns(self) -> str:
        """The path of the machine's network namespace, for programs outside of it."""
        return f"/proc/{self.pid}/ns/net"

    @property
    def _socket_path(self) -> Path:
        return self.folder.absolute() / LISTENER

    async def start(self) -> bool:
        """Returns False if the machine ran already. Raises MachineError if this host can't have one."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        if await self._connect():
            if (self.root / _COMPLETE).exists():
                return False
            await self.close()  # the last process was killed before it had set the machine up
        await self._start_init()
        if not await self._connect():
            raise MachineError("the machine's first process has ended")
        try:
            await self.run(
                "sh",
                "-ec",
                f"{_SETUP}{_HIDE_UNIFIED if self.is_root else _HIDE_CGROUPS}\ntouch /{_COMPLETE}",
                str(self.folder.absolute()),
            )
        except BaseException:
            await self.close()
            raise
        return True

    async def _connect(self) -> bool:
        """Connect to the first process. If it is ending, wait for that, and return False."""
        try:
            connection = connect(self._socket_path)
        except OSError:
            return False
        connection.setblocking(False)
        greeting = b""
        try:
            with suppress(ConnectionError):
                greeting = await asyncio.get_running_loop().sock_recv(connection, len(machine_init.READY))
        finally:
            if not greeting:
                connection.close()
        if greeting:
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
            self.pid = struct.unpack("3i", credentials)[0]
            self._life = connection
        return bool(greeting)

    async def _start_init(self) -> None:
        enter: tuple[str, ...] = ()
        new = _NEW if self.is_root else (*NEW_USER, *_NEW)
        if self._within is not None and not self.is_root:
            enter, new = ("nsenter", "--target", str(self._within.pid), "--user"), _NEW
        init = (sys.executable, "-I", "-S", machine_init.__file__)
        arguments = (self.name, str(self._socket_path), self.cgroup, "lasting" if self._lasting else "")
        async with answer_pipe() as (output, writing):
            try:
                process = await start_process(
                    *("setsid", "--fork", *enter, "unshare", *new, *init, *arguments),
                    stdin=DEVNULL,
                    stdout=writing,
                    stderr=writing,
                )
            except FileNotFoundError as error:
                raise MachineError(
                    f"a node with real containers needs the program {error.filename}"
                ) from None
            finally:
                os.close(writing)
            await process.wait()
            last = b""
            while line := await output.readline():
                if line == machine_init.READY:
                    return
                last = line
        raise MachineError(last.decode(errors="replace").strip() or "the machine's first process has ended")

    @property
    def root(self) -> Path:
        """The machine's root folder, as this process sees it."""
        return Path(f"/proc/{self.pid}/root")

    def path(self, inside: Path | str) -> Path:
        """An absolute path of the machine, as this process reaches it. The machine's ``/run`` is in memory, and ends
        with it. Raises OSError if the machine has ended, because another process may have its number now.
        """
        if not self.is_running:
            raise OSError(errno.ESRCH, ENDED)
        return self.root / Path(inside).relative_to("/")

    async def remove(self, *paths: Path) -> None:
        """Remove folders with the files of all users of containers, but with nothing that is mounted in them. Raises
        MachineError.
        """
        await self.run("rm", "-rf", "--one-file-system", "--", *[str(each.absolute()) for each in paths])

    async def spawn(
        self, *command: str, cwd: Path | str = "/", namespace: str = "", **options: Any
    ) -> Process:
        """Start a program inside. ``namespace`` is the path of a pod's network namespace inside the machine, and
        ``options`` are those of ``subprocess.Popen``.

        The program leads a process group, so ``os.killpg(process.pid, ...)`` reaches it. Raises MachineError if the
        machine has ended.
        """
        if not self.is_running:
            raise MachineError(ENDED)
        if "env" not in options:
            options["env"] = {**os.environ, "PATH": search_path()}
        if cwd != "/":  # nsenter has --wdns only since util-linux 2.38
            command = ("sh", "-c", 'cd "$0" && exec "$@"', str(cwd), *command)
        # Not --all, because ordinary users can't enter a control group's namespace.
        network = f"--net={self.root}{namespace}" if namespace else "--net"
        spaces = ("--mount", network, "--pid", "--ipc", "--uts", *(() if self.is_root else ("--user",)))
        return await start_process(
            *("nsenter", "--target", str(self.pid), *spaces, *command),
            start_new_session=True,
            **options,
        )

    async def run(self, *command: str, stdin: bytes = b"", **options: Any) -> bytes:
        """Run a program inside, and return its output. Raises MachineError if it fails. A cancellation kills it.

        ``options`` are those of ``spawn``.
        """
        with TemporaryFile() as given:
            given.write(stdin)
            given.seek(0)
            process = await self.spawn(
                *command, stdin=given if stdin else DEVNULL, stdout=PIPE, stderr=PIPE, **options
            )
        try:
            output, errors = await process.communicate()
        except asyncio.CancelledError:
            with suppress(OSError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
            raise
        if process.returncode:
            lines = errors.decode(errors="replace").splitlines()
            words = [line for line in map(str.strip, lines) if line and not line.startswith(_NO_REASON)]
            raise MachineError(
                words[-1] if words else f"{command[0]} has failed with exit code {process.returncode}"
            )
        return output

    async def open_socket(
        self,
        family: int = socket.AF_INET,
        kind: int = socket.SOCK_STREAM,
        protocol: int = 0,
        *,
        namespace: str = "",
    ) -> socket.socket:
        """A new socket of the machine's network, which this process can use like its own.

        With ``namespace``, the path of a pod's network namespace inside the machine, it belongs to the pod's network.
        """
        request = f"{family} {kind} {protocol} {namespace}"
        opening = asyncio.get_running_loop().run_in_executor(None, self._request_socket, request)
        try:
            return await asyncio.shield(opening)
        except asyncio.CancelledError:
            opening.add_done_callback(_close)  # the thread can't be cancelled
            raise

    def _request_socket(self, request: str) -> socket.socket:
        with connect(self._socket_path) as connection:
            connection.recv(len(machine_init.READY))
            connection.send(request.encode())
            answer, files, _, _ = socket.recv_fds(connection, 4096, 1)
        if not files:
            raise MachineError(answer.decode() or "the machine has ended")
        given = socket.socket(fileno=files[0])
        given.set_inheritable(False)  # a program that has it would keep its address in use
        given.setblocking(False)
        return given

    def leave(self) -> None:
        """Disconnect. A ``lasting`` machine runs on, until a process starts and closes it."""
        if self._life is not None:
            self._life.close()
            self._life = None

    async def close(self) -> None:
        """End all processes of the machine, and remove what it has changed on the host except its folder."""
        if self._life is None:
            return
        was_killed = not self.is_running
        life, self._life = self._life, None
        with life, suppress(ConnectionError):
            life.send(machine_init.END)
            await asyncio.get_running_loop().sock_recv(life, 1)
        if was_killed and self.is_root:
            await asyncio.to_thread(machine_init.remove_groups, self.cgroup)


def _close(opened: "asyncio.Future[socket.socket]") -> None:
    if not opened.cancelled() and opened.exception() is None:
        opened.result().close()


def remove_groups_of(folder: Path) -> None:
    """Remove the control groups of the machine in a folder, whose first process was killed."""
    name = f"kube-*-{_mark(folder)}"
    for group in {each.name for place in (name, f"*/{name}") for each in cgroups.ROOT.glob(place)}:
        machine_init.remove_groups(f"/{group}")


def _mark(folder: Path) -> str:
    return sha256(os.fsencode(folder.absolute())).hexdigest()[:8]
