"""Runs pytest so that this project's modules see roughly what they would on Windows.

``python -m tests.like_windows ARGUMENTS...`` hides the Unix modules from them, and the Unix names of ``os``, ``signal``
and ``socket``, and tells them that ``sys.platform`` is "win32". Libraries still see the real system.
"""

import builtins
import sys
from types import ModuleType
from typing import Any

import pytest

PACKAGES = {"kube", "tests", "benchmarks", "scripts", "examples"}
UNIX_MODULES = {"fcntl", "grp", "posix", "pty", "pwd", "resource", "syslog", "termios", "tty", "uvloop"}
UNIX_NAMES = {
    "os": "O_CLOEXEC O_DIRECTORY O_NOFOLLOW O_NONBLOCK O_PATH chown fdatasync fork getegid geteuid getgid getloadavg "
    "getuid killpg mkfifo pread pwrite register_at_fork sched_getaffinity setsid sysconf uname",
    "signal": "SIGALRM SIGCHLD SIGCONT SIGHUP SIGKILL SIGPIPE SIGQUIT SIGSTOP SIGUSR1 SIGUSR2 SIGWINCH",
    "socket": "AF_NETLINK AF_UNIX SOCK_CLOEXEC",
    "subprocess": "",
    "sys": "",
}
WINDOWS_VALUES: dict[str, dict[str, object]] = {
    "sys": {"platform": "win32"},
    "os": {"name": "nt", "O_BINARY": 0},
    "subprocess": {"DETACHED_PROCESS": 0x8, "CREATE_NEW_PROCESS_GROUP": 0x200},
}
_import = builtins.__import__


class WindowsModule(ModuleType):
    def __getattr__(self, name: str) -> Any:
        if name in UNIX_NAMES[self.__name__].split():
            raise AttributeError(f"on Windows, {self.__name__} has no attribute {name}")
        values = WINDOWS_VALUES.get(self.__name__, {})
        return values[name] if name in values else getattr(sys.modules[self.__name__], name)


def import_like_windows(name: str, globals: Any = None, *arguments: Any, **keywords: Any) -> ModuleType:  # noqa: A002  # the signature of __import__
    is_own = (globals or {}).get("__name__", "").partition(".")[0] in PACKAGES
    if is_own and name in UNIX_MODULES:
        raise ModuleNotFoundError(f"Windows has no module {name}", name=name)
    module = _import(name, globals, *arguments, **keywords)
    return WindowsModule(name) if is_own and name in UNIX_NAMES else module


def import_or_skip(name: str, *arguments: Any, original: Any = pytest.importorskip, **keywords: Any) -> Any:
    if name in UNIX_MODULES:
        pytest.skip(f"Windows has no module {name}", allow_module_level=True)
    return original(name, *arguments, **keywords)


if __name__ == "__main__":
    builtins.__import__ = import_like_windows  # type: ignore[assignment]  # it takes the same arguments
    pytest.importorskip = import_or_skip  # type: ignore[assignment]  # it takes the same arguments
    sys.exit(pytest.main(sys.argv[1:]))
