"""Job objects, which Windows has in place of process groups."""

import ctypes
import struct
import sys
from ctypes.wintypes import HANDLE
from typing import Final

from kube.base.process.exit_codes import KILLED_EXIT_CODE

assert sys.platform == "win32"

CREATE_SUSPENDED: Final = 0x4
_PROCESS_ALL_ACCESS: Final = 0x1FFFFF
_EXTENDED_LIMIT_INFORMATION: Final = 9
_KILL_ON_JOB_CLOSE: Final = struct.pack("qqINNINII6Q4N", 0, 0, 0x2000, *[0] * 16)
"""A JOBOBJECT_EXTENDED_LIMIT_INFORMATION with only the flag that ends the job when this process dies."""

_kernel: Final = ctypes.WinDLL("kernel32", use_last_error=True)
_kernel.CreateJobObjectW.restype = HANDLE
_kernel.OpenProcess.restype = HANDLE
_jobs: Final[dict[int, tuple[HANDLE, HANDLE]]] = {}
"""The handles of each job and of its first process, by PID. Windows doesn't reuse a PID while a handle is open."""


def resume_in_new_job(pid: int) -> None:
    """Takes a process that was created suspended, so that no child of it can start outside the job. Raises OSError."""
    job = HANDLE(_kernel.CreateJobObjectW(None, None))
    process = HANDLE(_kernel.OpenProcess(_PROCESS_ALL_ACCESS, False, pid))
    _jobs[pid] = (job, process)
    _kernel.SetInformationJobObject(
        job, _EXTENDED_LIMIT_INFORMATION, _KILL_ON_JOB_CLOSE, len(_KILL_ON_JOB_CLOSE)
    )
    if not _kernel.AssignProcessToJobObject(job, process):
        error = ctypes.WinError(ctypes.get_last_error())
        kill_job(pid)
        raise error
    ctypes.WinDLL("ntdll").NtResumeProcess(process)


def kill_job(pid: int) -> None:
    """Kills the process and all its descendants. Raises ProcessLookupError if that was done before."""
    if pid not in _jobs:
        raise ProcessLookupError(pid)
    job, process = _jobs.pop(pid)
    _kernel.TerminateJobObject(job, KILLED_EXIT_CODE)
    _kernel.CloseHandle(job)
    _kernel.CloseHandle(process)
