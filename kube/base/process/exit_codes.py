"""The exit codes that shells and container runtimes report for a process that a signal has ended."""

from typing import Final

KILLED_EXIT_CODE: Final = 137
TERMINATED_EXIT_CODE: Final = 143
