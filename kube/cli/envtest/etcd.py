"""The program that ``kube envtest`` installs in place of ``etcd``. It serves ``/health`` itself, and proxies
all other connections to the store (see ``shared_store``).

Every test suite runs it twice at startup, so it must start fast: it imports little and avoids click.
"""

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable
from contextlib import chdir, suppress
from pathlib import Path
from typing import Final, NoReturn
lazy import asyncio

from kube.cli.envtest.handover import GRANTED, REQUEST, SOCKET
lazy from kube.base import logging
lazy from kube.cli.envtest.shared_store import JournaledEtcdStore
lazy from kube.cli.errors import CommandError

_HELP: Final = """Usage: etcd [OPTIONS]

  The store of the kube-apiserver beside it, with etcd's API.

Options:
  --listen-client-urls URL  Where to serve: http://HOST:PORT.
  --data-dir FOLDER         Where the data is kept.  [default: default.etcd]
"""
_IGNORED_FLAGS: Final = (
    *("advertise-client-urls", "initial-advertise-peer-urls", "initial-cluster", "listen-peer-urls"),
    *("unsafe-no-fsync", "wal-dir"),
)
"""etcd flags that are accepted but ignored, because this store has only one member and never syncs to disk."""
_HEALTH_REQUEST_PREFIX: Final = b"GET /health"
_HEALTHY_RESPONSE: Final = (
    b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 29\r\nConnection: close\r\n\r\n"
    b'{"health":"true","reason":""}'
)


class _EtcdProxy:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._handover_lock = threading.Lock()
        """Held while the store is handed over between processes."""
        self._release: Callable[[], None] | None = None
        """The function that releases the store, or None if this process does not own the store."""

    def handle(self, client: socket.socket) -> None:
        with client, suppress(OSError):
            head = b""
            # Read up to the first blank line, which ends both HTTP/1 headers and the first part of the HTTP/2
            # preface.
            while b"\r\n\r\n" not in head and len(head) < 65536:
                if not (data := client.recv(65536)):
                    return
                head += data
            if head.startswith((_HEALTH_REQUEST_PREFIX + b" ", _HEALTH_REQUEST_PREFIX + b"?")):
                client.sendall(_HEALTHY_RESPONSE)
            elif head == REQUEST:
                self._hand_over_store(client)
            else:
                with self._connect_to_store() as holder:
                    holder.sendall(head)
                    responses = threading.Thread(
                        target=_relay_socket_data, args=(holder, client), daemon=True
                    )
                    responses.start()
                    _relay_socket_data(client, holder)
                    responses.join()

    def _hand_over_store(self, client: socket.socket) -> None:
        with self._handover_lock:
            if self._release is not None:
                self._release()
                self._release = None
            client.settimeout(60)
            client.sendall(GRANTED + os.fsencode(self._folder).hex().encode() + b"\r\n")
            client.recv(1)  # the API server closes the connection once it owns the store

    def _connect_to_store(self) -> socket.socket:
        with self._handover_lock:
            with suppress(FileNotFoundError, ConnectionRefusedError):
                return _connect_to_store_socket(self._folder)
            self._acquire_store()
            return _connect_to_store_socket(self._folder)

    def _acquire_store(self) -> None:
        logging.configure(level="WARNING")
        try:
            store, released = JournaledEtcdStore(self._folder), threading.Event()
        except CommandError as error:
            error.show()
            return
        thread = threading.Thread(target=asyncio.run, args=(store.run_until_released(released),), daemon=True)
        thread.start()

        def release_store() -> None:
            released.set()
            thread.join()

        self._release = release_store


def _connect_to_store_socket(folder: Path) -> socket.socket:
    with socket.socket(socket.AF_UNIX) as holder, chdir(folder):
        holder.connect(SOCKET)
        return holder.dup()


def _relay_socket_data(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)  # this also stops the relay in the other direction


def read_flags(args: list[str]) -> dict[str, str]:
    """Parses flags like Go's flag package: one or two dashes, with the value after ``=`` or in the next argument."""
    flags, name = dict[str, str](), ""
    for arg in args:
        if arg.startswith("-"):
            name, equals, value = arg.lstrip("-").partition("=")
            flags[name], name = value, "" if equals else name
        elif name:
            flags[name], name = arg, ""
        else:
            _fail(f"{arg!r} is not a valid flag")
    return flags


def _listen(url: str) -> socket.socket:
    host, _, port = url.removeprefix("http://").removesuffix("/").rpartition(":")
    if not url.startswith("http://") or "," in url or not host or not port.isdigit():
        _fail(f"--listen-client-urls is one URL of the form http://HOST:PORT, not {url!r}")
    try:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host.strip("[]"), int(port)), family=family)
    except (OSError, OverflowError) as error:
        _fail(f"--listen-client-urls: cannot listen on {url}: {error}")


def _fail(message: str) -> NoReturn:
    sys.exit(f"Error: {message}")


def main() -> None:
    flags = read_flags(sys.argv[1:])
    if "help" in flags or "h" in flags:
        sys.stdout.write(_HELP)
        return
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    listener = _listen(flags.pop("listen-client-urls", ""))
    folder = Path(flags.pop("data-dir", "") or "default.etcd").absolute()
    if (folder / "member").exists():
        _fail(
            f"--data-dir {folder} has the data of a real etcd, which can't be read here: give an empty folder"
        )
    try:
        folder.mkdir(0o700, parents=True, exist_ok=True)
    except OSError as error:
        _fail(f"--data-dir: {error}")
    if others := [f"--{name}" for name in flags if name not in _IGNORED_FLAGS]:
        sys.stderr.write(f"Warning: these flags of etcd have no effect: {' '.join(others)}\n")
    etcd = _EtcdProxy(folder)
    while True:
        with suppress(ConnectionError):
            client = listener.accept()[0]
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=etcd.handle, args=(client,), daemon=True).start()


if __name__ == "__main__":
    main()
