"""Manages the open file limit and reserves file descriptors for the process's own use.

Without a reserve, client connections could use up all descriptors, and a server could no longer write its
log. etcd has the same reserve (``ReservedInternalFDNum``).
"""

import errno
import os
import sys
from typing import Final

RESERVED_DESCRIPTORS: Final = 150
"""The number of file descriptors that connections must leave free. It is capped at a quarter of the open
file limit, so that a limit of 256 has room for one busy client.
"""
_FALLBACK_OPEN_FILE_LIMIT: Final = 2**20

if sys.platform == "win32":

    def raise_open_file_limit() -> None:
        """Does nothing, because Windows has no open file limit to raise."""

    def get_open_file_limit() -> int:
        return _FALLBACK_OPEN_FILE_LIMIT

    def are_file_descriptors_scarce() -> bool:
        """Returns False, because Windows has no open file limit."""
        return False

    def is_reserved(descriptor: int) -> bool:  # noqa: ARG001  # same signature as on other platforms
        return False

    def count_free_descriptors() -> int:
        return _FALLBACK_OPEN_FILE_LIMIT
else:

    def raise_open_file_limit() -> None:
        """Raises the soft limit on open files as high as the system allows."""
        import resource  # noqa: PLC0415  # lazy import: every cluster imports this module, also where that one is missing

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        # macOS reports no hard limit, but rejects values above kern.maxfilesperproc.
        wanted = _FALLBACK_OPEN_FILE_LIMIT if hard == resource.RLIM_INFINITY else hard
        while soft != resource.RLIM_INFINITY and wanted > soft:
            try:
                resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
                return
            except ValueError, OSError:
                wanted //= 2

    def get_open_file_limit() -> int:
        import resource  # noqa: PLC0415  # see above

        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        return _FALLBACK_OPEN_FILE_LIMIT if limit == resource.RLIM_INFINITY else limit

    def are_file_descriptors_scarce() -> bool:
        """Returns whether the process has almost run out of file descriptors. The OS always allocates the
        lowest free descriptor, so opening a file shows how many are in use.
        """
        try:
            descriptor = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            return True
        os.close(descriptor)
        return is_reserved(descriptor)

    def is_reserved(descriptor: int) -> bool:
        return descriptor >= _get_first_reserved()

    def count_free_descriptors() -> int:
        """Leaves out the reserve. The time grows with the number of open files."""
        try:
            used = len(os.listdir("/dev/fd")) - 1  # noqa: PTH208  # faster than pathlib
        except OSError:
            return 0 if are_file_descriptors_scarce() else _get_first_reserved()
        return _get_first_reserved() - used

    def _get_first_reserved() -> int:
        limit = get_open_file_limit()
        return limit - min(RESERVED_DESCRIPTORS, limit // 4)


def describe_shortage() -> str:
    return f"too many open files: raise the limit of {get_open_file_limit()} with ulimit -n"


def require_free_descriptor() -> None:
    """Raises OSError if only the reserve is left."""
    if are_file_descriptors_scarce():
        raise OSError(errno.EMFILE, describe_shortage())
