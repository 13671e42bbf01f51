"""A watchdog script that kills a cluster's host programs when the cluster's process exits or is killed.

The cluster's process writes lines to the script's stdin: ``+PID MARK`` when a program starts, ``-PID`` when it
exits, and ``dPATH`` for a directory to remove. When the cluster's process exits, stdin closes, and the script
kills the remaining programs and removes the directories. The arguments are the cluster's import path.
"""

import os
import shutil
import signal
import sys
from contextlib import suppress


def main() -> None:
    groups: dict[int, int] = {}
    folders = []
    for line in map(os.fsdecode, sys.stdin.buffer):
        command, rest = line[0], line[1:].strip()
        if command == "+":
            pid, mark = map(int, rest.split())
            groups[pid] = mark
        elif command == "-":
            groups.pop(int(rest), None)
        elif command == "d":
            folders.append(rest)
    if sys.platform != "win32":  # Windows kills the programs itself, when it closes their job objects
        for group in groups:
            with suppress(OSError):
                os.killpg(group, signal.SIGKILL)
    sys.path += sys.argv[1:]
    try:
        from kube.cri.programs.processes.members import kill_members  # noqa: PLC0415  # lazy import: needed only after a crash

        for mark in groups.values():
            kill_members(mark)
    finally:
        # The directories go last, because they hold the files that mark processes on macOS.
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
