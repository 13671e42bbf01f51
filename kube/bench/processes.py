"""Runs servers as separate processes, and measures their resource usage."""

import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from kube.base.process.usage import read_cpu_clock, read_memory_bytes
from kube.bench.errors import BenchmarkError

SERVER_PYTHON = "KUBE_BENCH_SERVER_PYTHON"
"""The environment variable with which --against runs only the server on another version."""
KUBE = (os.environ.get(SERVER_PYTHON, sys.executable), "-m", "kube.cli.main")
HAS_PROC = Path("/proc/self/stat").exists()


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@contextmanager
def reserve_port() -> Iterator[int]:
    """Yields a free port for a server that sets SO_REUSEADDR. Only Linux can keep it from others while that starts."""
    if sys.platform == "linux":
        with socket.socket() as reservation:
            reservation.bind(("127.0.0.1", 0))
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            yield reservation.getsockname()[1]
    else:
        yield free_port()


@contextmanager
def directory(below: str | None = None) -> Iterator[Path]:
    """Yields a temporary directory. Raises BenchmarkError."""
    try:
        made = tempfile.TemporaryDirectory(dir=below, prefix="kube-bench-")
    except OSError as error:
        raise BenchmarkError(f"cannot make a folder in {below}: {error.strerror}") from None
    with made:
        yield Path(made.name)


@contextmanager
def process(command: Sequence[str | Path], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process and kills it on exit. Its home is the log's directory, so the user's home stays untouched."""
    with log.open("wb") as output:
        environment = os.environ | dict.fromkeys(("HOME", "USERPROFILE"), str(log.parent))
        started = subprocess.Popen(  # noqa: S603  # runs a server, without a shell
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment
        )
    try:
        yield started
    finally:
        started.kill()
        started.wait()


def require_linux() -> None:
    if not HAS_PROC:
        raise BenchmarkError("this benchmark needs Linux, because it reads /proc")


def processor_seconds(pids: Iterable[int]) -> float:
    """Returns the total CPU time of these processes so far."""
    return sum(map(read_cpu_clock, pids))


def read_run_queue_seconds(pid: int, thread: str = "*") -> float:
    """Returns how long the threads of a process have waited for a processor, or 0 if the system does not report it."""
    nanoseconds = 0
    with suppress(OSError):  # a thread can end at any time
        for path in Path(f"/proc/{pid}/task").glob(f"{thread}/schedstat"):
            nanoseconds += int(path.read_text().split()[1])
    return nanoseconds / 1e9


def megabytes(pid: int | str = "self", kind: str = "VmRSS") -> float:
    """Returns the RSS of a process in units of 2**20 bytes. VmHWM is the peak, and RssAnon the anonymous part."""
    require_linux()
    if not (size := read_memory_bytes(pid, kind)):
        raise ProcessLookupError(f"the process {pid} has ended")
    return size / 2**20
