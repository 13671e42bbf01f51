"""A command that a reader leaves running in another terminal."""

import os
import select
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from tests.e2e.harness import READY


class Background:
    def __init__(self, command: str, environment: dict[str, str], folder: Path) -> None:
        self._process = subprocess.Popen(
            ["bash", "-c", command],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            cwd=folder,
            env=environment,
            start_new_session=True,
        )

    def type_lines(self, lines: list[str]) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write("".join(f"{line}\n" for line in lines).encode())

    def read_until(self, is_complete: Callable[[str], bool]) -> str:
        """Returns the output since the previous call."""
        output = self._process.stdout
        assert output is not None
        deadline = time.monotonic() + READY
        printed = ""
        while not is_complete(printed):
            readable, _, _ = select.select([output], [], [], max(0, deadline - time.monotonic()))
            chunk = output.read(65536) if readable else b""
            assert chunk, f"{self._process.args} printed only: {printed}"
            printed += chunk.decode(errors="replace")
        return printed

    def close(self) -> None:
        """Stops all processes of the command, which may be a pipeline."""
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGTERM)
        self._process.communicate(timeout=READY)
