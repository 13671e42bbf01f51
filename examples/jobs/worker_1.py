"""Release 1 of the worker. Each Job runs it as a process, with a task and its input as hexadecimal arguments.

A task runs again after a failure or a crash, so it must be safe to repeat.
"""

import hashlib
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def sleep(seconds: bytes) -> str:
    time.sleep(float(seconds))
    return "slept"


TASKS: dict[str, Callable[[bytes], str]] = {"digest": digest, "sleep": sleep}
"""Add your own tasks here."""


def main() -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # when the service stops, finish within the grace period
    task, data = bytes.fromhex(sys.argv[1]).decode(), bytes.fromhex(sys.argv[2])
    print(f"{Path(__file__).stem} runs {task}", flush=True)  # noqa: T201  # the Job's log
    # The kubelet stores this file's text, up to 4 KiB, together with the exit code.
    Path(os.environ["RESULT_FILE"]).write_text(TASKS[task](data), encoding="utf-8")


if __name__ == "__main__":
    main()
