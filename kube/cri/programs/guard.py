"""A watchdog script that kills a cluster's host programs when the cluster's process exits or is killed.

The cluster's process writes lines to the script's stdin: ``+PID`` when a program starts, ``-PID`` when it
exits, and ``dPATH`` for a directory to remove. When the cluster's process exits, stdin closes, and the script
kills the remaining programs and removes the directories.
"""

import os
import shutil
import signal
import sys
from contextlib import suppress


def main() -> None:
    groups: dict[int, None] = {}
    folders = []
    for line in map(os.fsdecode, sys.stdin.buffer):
        mark, rest = line[0], line[1:].strip()
        if mark == "+":
            groups[int(rest)] = None
        elif mark == "-":
            groups.pop(int(rest), None)
        elif mark == "d":
            folders.append(rest)
    if sys.platform != "win32":  # Windows kills the programs itself, when it closes their job objects
        for group in groups:
            with suppress(OSError):
                os.killpg(group, signal.SIGKILL)
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
