"""The init process (PID 1) of a node's Linux namespaces (see ``kube.cri.machine``).

It keeps the namespaces alive. Clients connect to its Unix socket to have it open sockets inside the node.

It shuts the node down on SIGTERM, on SHUTDOWN_MESSAGE, or when the last client disconnects. With the
``lasting`` argument, it keeps running without clients.

Arguments: the node name, the Unix socket path, the node's cgroup, and ``lasting`` or an empty string.
"""

import ctypes
import os
import select
import signal
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

assert sys.platform == "linux"

READY: Final = b"ready\n"
SHUTDOWN_MESSAGE: Final = b"end"
_CLONE_NEWNET: Final = 0x4000_0000
_MAX_POLL_ATTEMPTS: Final = 5000
_POLL_INTERVAL_SECONDS: Final = 0.002
_FIRST_CONNECT_TIMEOUT: Final = 10.0
"""The seconds to wait for the first connection, which comes from the process that started this node."""


def main() -> None:
    name, path, cgroup, lasting = sys.argv[1:]
    # Ignoring SIGCHLD makes the kernel reap orphaned processes.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    os.umask(0o077)
    remove_cgroups(cgroup)  # a killed earlier run may have left cgroups behind
    with suppress(PermissionError):
        socket.sethostname(name)
    place = Path(path)
    os.chdir(place.parent)  # use a relative path, as socket paths are limited to 107 bytes
    place.unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(place.name)
    listener.listen(128)
    os.write(1, READY)
    null = os.open(os.devnull, os.O_RDWR)
    for stream in range(3):
        os.dup2(null, stream)
    connections: set[socket.socket] = set()
    try:
        _serve_control_connections(listener, connections, is_lasting=bool(lasting))
    finally:
        # Don't close ``connections`` yet. Clients take EOF to mean that this cleanup has finished.
        _stop_nested_node_init_processes()
        _kill_all_processes()
        remove_cgroups(cgroup)
        Path(place.name).unlink(missing_ok=True)


def _serve_control_connections(
    listener: socket.socket, connections: set[socket.socket], *, is_lasting: bool
) -> None:
    while True:
        wait = None if connections or is_lasting else _FIRST_CONNECT_TIMEOUT
        ready, _, _ = select.select([listener, *connections], [], [], wait)
        for each in ready:
            if each is listener:
                connection, _ = listener.accept()
                connections.add(connection)
                with suppress(OSError):
                    connection.send(READY)
                continue
            try:
                message = each.recv(4096)
            except ConnectionError:
                message = b""
            if message == SHUTDOWN_MESSAGE:
                return
            if message:
                with suppress(OSError):
                    _handle_socket_request(each, message.decode())
            else:
                connections.remove(each)
                each.close()
        if not connections and not is_lasting:
            return


def _handle_socket_request(connection: socket.socket, request: str) -> None:
    family, kind, protocol, namespace = request.split(" ", 3)
    try:
        with _open_socket(int(family), int(kind), int(protocol), namespace) as opened:
            socket.send_fds(connection, [b"+"], [opened.fileno()])
    except OSError as error:
        connection.send(str(error).encode())


def _open_socket(family: int, kind: int, protocol: int, namespace: str) -> socket.socket:
    if not namespace:
        return socket.socket(family, kind, protocol)
    with Path("/proc/self/ns/net").open("rb") as own, Path(namespace).open("rb") as other:
        _enter_network_namespace(other.fileno())
        try:
            return socket.socket(family, kind, protocol)
        finally:
            _enter_network_namespace(own.fileno())


def _enter_network_namespace(namespace: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(namespace, _CLONE_NEWNET) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def _stop_nested_node_init_processes() -> None:
    """Sends SIGTERM to the init processes of the nodes that run inside this one, and waits for them to remove
    their cgroups and exit.
    """
    script = f"\0{__file__}\0".encode()
    inner = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if int(process.name) != os.getpid() and script in (process / "cmdline").read_bytes():
                os.kill(int(process.name), signal.SIGTERM)
                inner.append(process)
    # Poll until they have exited. wait() works only for child processes, and these may not be children.
    for _ in range(_MAX_POLL_ATTEMPTS):
        if not any(process.exists() for process in inner):
            break
        time.sleep(_POLL_INTERVAL_SECONDS)


def _kill_all_processes() -> None:
    with suppress(ProcessLookupError):
        os.kill(-1, signal.SIGKILL)  # all processes but this one
    with suppress(ChildProcessError):
        os.waitpid(-1, 0)  # with SIGCHLD ignored, this waits for all children


def remove_cgroups(cgroup: str) -> None:
    """Removes a cgroup and its descendants from all hierarchies."""
    root = Path("/sys/fs/cgroup")
    attempts = _MAX_POLL_ATTEMPTS
    for top in (each for each in (root, *root.glob("*/")) if (each / "cgroup.procs").exists()):
        for folder, _, _ in os.walk(f"{top}{cgroup}", topdown=False):
            while attempts:
                try:
                    Path(folder).rmdir()
                    break
                except OSError:  # a process in the cgroup is still exiting
                    attempts -= 1
                    time.sleep(_POLL_INTERVAL_SECONDS)


if __name__ == "__main__":
    main()
