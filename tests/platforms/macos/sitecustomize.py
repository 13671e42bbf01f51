"""The part of ``.ci/like-macos`` that runs at the start of each Python process."""

import fcntl
import os
import subprocess
import sys
from contextlib import suppress
from types import ModuleType

OWN_PACKAGES = {"benchmarks", "examples", "kube", "tests"}


class System(ModuleType):
    def __new__(cls, *arguments):
        """importlib creates each module by calling the type of ``sys``."""
        return ModuleType(*arguments)

    @property
    def platform(self):
        """Libraries get the true answer, or they would load the frameworks of macOS."""
        caller = sys._getframe(1).f_globals.get("__name__", "")
        return "darwin" if caller.partition(".")[0] in OWN_PACKAGES else "linux"


def start_process(self, args, *rest, start=subprocess.Popen._execute_child, **options):
    """The watchdog's options would keep it from loading this module."""
    if isinstance(args, tuple) and args[1:3] == ("-I", "-S") and str(args[3]).endswith("watchdog_script.py"):
        args = (args[0], "-P", *args[3:])
    start(self, args, *rest, **options)


subprocess.Popen._execute_child = start_process

with suppress(ImportError):  # on macOS, psutil needs no /proc
    import psutil

    psutil.PROCFS_PATH = "/sys/proc"

sys.__class__ = System
del vars(sys)["platform"]  # once a function has run a few times, Python would read this past the property
for name in ("pidfd_open", "posix_fallocate", "sched_getaffinity", "sched_setaffinity"):
    vars(os).pop(name, None)  # not every build of Python for Linux has them all
os.process_cpu_count = os.cpu_count
fcntl.F_FULLFSYNC = 51  # Linux rejects it, as some file systems of macOS do
