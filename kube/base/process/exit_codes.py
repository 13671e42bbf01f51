"""The exit codes that shells and container runtimes report for a process that did not exit by itself."""

from typing import Final

START_ERROR_EXIT_CODE: Final = 128
KILLED_EXIT_CODE: Final = 137
TERMINATED_EXIT_CODE: Final = 143
