"""Runs `kube` on another event loop or with a profiler.

Usage: ``python -m benchmarks.apiserver.serve LOOP FILE ARGUMENTS...``. SIGUSR1 starts the profiler. SIGUSR2 writes
its statistics to the file and exits.
"""

import cProfile
import os
import signal
import sys

from kube.cli.main import main

if __name__ == "__main__":
    loop, path = sys.argv.pop(1), sys.argv.pop(1)
    if loop == "asyncio":
        sys.modules["uvloop"] = None  # type: ignore[assignment]  # as if it were not installed
    if path:
        profile = cProfile.Profile()
        signal.signal(signal.SIGUSR1, lambda *_: profile.enable())
        signal.signal(signal.SIGUSR2, lambda *_: (profile.dump_stats(path), os._exit(0)))
    main()
