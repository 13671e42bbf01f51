"""The fresh process in which one benchmark runs: ``python -m benchmarks.worker RESULT_FILE NAME ARGUMENTS...``."""

import signal
import sys
import time
from math import inf
from pathlib import Path

import msgspec

from benchmarks.harness import STOP_SIGNALS, BenchmarkError, measure


def interrupt_once() -> None:
    """Ctrl-C arrives twice, from the terminal and from `command.py`. The second must not interrupt the cleanup."""
    last = -inf

    def interrupt(*_: object) -> None:
        nonlocal last
        if time.monotonic() - last > 1:
            last = time.monotonic()
            raise KeyboardInterrupt

    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)


if __name__ == "__main__":
    interrupt_once()
    try:
        result = measure(sys.argv[2], sys.argv[3:])
    except BenchmarkError as error:
        sys.exit(f"Error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
    Path(sys.argv[1]).write_bytes(msgspec.json.encode(result, enc_hook=str))
