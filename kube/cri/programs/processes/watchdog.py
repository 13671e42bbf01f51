"""Starts ``watchdog_script``, and tells it what to clean up if this process is killed."""

import os
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from kube.base.process.forks import close_in_forks
from kube.base.process.interpreter import can_start_python, require_python
from kube.base.unpatched import asyncio
from kube.cri.programs.processes import watchdog_script


class Watchdog:
    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._directories: set[Path] = set()

    def watch_directories(self, directories: Iterable[Path]) -> None:
        """Starts the script unless it is running. Raises OSError."""
        if not can_start_python():
            return
        # On Windows, asyncio's selector loop can't start processes.
        self._process = self._process or subprocess.Popen(  # noqa: S603  # the script is part of this package
            (
                require_python(),
                "-I",
                "-S",
                watchdog_script.__file__,
                str(Path(__file__).parents[4]),
                *sys.path,
            ),
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        close_in_forks(self._process.stdin)
        for directory in set(directories) - self._directories:
            self._directories.add(directory)
            self._send(f"d{directory}")

    def watch_mount_point(self, path: Path) -> None:
        if "\n" not in str(path):
            self._send(f"m{path}")

    def watch_process(self, pid: int, mark: int) -> None:
        self._send(f"+{pid} {mark}")

    def forget_process(self, pid: int) -> None:
        self._send(f"-{pid}")

    def _send(self, line: str) -> None:
        if self._process is not None:
            assert self._process.stdin is not None
            with suppress(OSError):
                self._process.stdin.write(os.fsencode(f"{line}\n"))

    async def aclose(self) -> None:
        """Call this after the cleanup, when the script has nothing left to do."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()  # it would not see the end of its input while a child that C code has forked holds the pipe
            await asyncio.to_thread(process.communicate)
