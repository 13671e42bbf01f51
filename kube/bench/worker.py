"""The fresh process in which one benchmark runs. Its arguments are ``RESULT_FILE NAME ARGUMENTS...``."""

import signal
import sys
import time
from collections.abc import Callable
from math import inf
from pathlib import Path

import msgspec

from kube.bench.errors import BenchmarkError
from kube.bench.lifeline import stop_with_parent
from kube.bench.reporting.results import RunResult

STOP_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)]


def _handle_stop_requests() -> None:
    """Ctrl-C arrives twice, from the terminal and from the command. The second must not interrupt the cleanup."""
    last = -inf

    def interrupt(*_: object) -> None:
        nonlocal last
        if time.perf_counter() - last > 1:
            last = time.perf_counter()
            raise KeyboardInterrupt

    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)
    stop_with_parent(is_stopping=lambda: last > -inf)


def run_worker(measure: Callable[[str, list[str]], RunResult]) -> None:
    _handle_stop_requests()
    try:
        result = measure(sys.argv[2], sys.argv[3:])
    except BenchmarkError as error:
        sys.exit(f"Error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
    Path(sys.argv[1]).write_bytes(msgspec.json.encode(result, enc_hook=str))
