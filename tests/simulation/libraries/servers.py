"""Runs a server as a real process for the length of a block."""

import os
import shutil
import signal
import socket
import subprocess
import time
from contextlib import contextmanager, suppress

from tests.e2e.harness import READY, missing


def find_program(name, package=None):
    # The rabbitmq-server in /usr/sbin would use the system's account and directories.
    path = os.pathsep.join(["/usr/lib/rabbitmq/bin", os.environ["PATH"], "/usr/sbin"])
    return shutil.which(name, path=path) or missing(name, f"apt install {package or name}")


def wait_until(condition):
    deadline = time.monotonic() + 2 * READY
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@contextmanager
def run_server(command, port, home, **variables):
    def is_listening():
        assert process.poll() is None
        with socket.socket() as sock:
            return sock.connect_ex(("127.0.0.1", port)) == 0

    environment = {name: str(value) for name, value in {**os.environ, "HOME": home, **variables}.items()}
    words = ["timeout", "900", *map(str, command)]
    with subprocess.Popen(
        words, cwd=home, env=environment, stdin=subprocess.DEVNULL, start_new_session=True
    ) as process:
        try:
            wait_until(is_listening)
            yield f"127.0.0.1:{port}"
        finally:
            with suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, signal.SIGINT)  # Postgres must release its shared memory
                process.wait(3)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
