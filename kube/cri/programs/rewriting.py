"""Rewrites the paths and ports in a pod's arguments and environment variables to their host equivalents. Does
no I/O.

The programs of all pods share the host's ports. Each declared port is therefore replaced with a free host
port wherever an argument or environment variable mentions it: ``--port=8443``, ``:8443``, ``0.0.0.0:8443``. A
port that is never mentioned stays the same on the host.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kube.base.cache import memoize

_UNSAFE_ENV_VAR_PATTERN: Final = re.compile(
    r"PATH|HOME|SHELL|TMPDIR|IFS|ENV|BASH_\w+|(?:LD|DYLD|GLIBC|MALLOC|PYTHON|PERL|RUBY|NODE|JAVA|JDK|GIT|SSL|OPENSSL)_?\w*"
    r"|\w*_(?:OPTIONS|OPTS|PRELOAD)|GCONV_PATH|CLASSPATH"
)
"""Environment variables that pods may not set, because they could make the host run other programs."""


class PortAndPathRewriter:
    """Rewrites ports and paths in strings. ``folders`` maps each mount path to its host directory. ``port``
    maps a pod port to a host port.
    """

    def __init__(self, ports: Iterable[int], port: Callable[[int], int], folders: Mapping[str, str]) -> None:
        self._declared = frozenset(ports)
        self._ports = _ports_pattern(tuple(self._declared))
        self._port = port
        self._folders = folders
        self._paths = _paths_pattern(tuple(sorted(folders, key=len, reverse=True)))

    def __call__(self, text: str) -> str:
        if self._ports is not None:
            text = self._ports.sub(lambda found: f"{found[1]}{self._port(int(found[2]))}", text)
        if self._paths is not None:
            text = self._paths.sub(lambda found: self._folders[found[0]], text)
        return text

    def rewrite_env_name(self, name: str) -> str:
        """Rewrites a port at the end of an environment variable's name, as in ``SERVE_PORT_80``."""
        before, line, number = name.rpartition("_")
        is_port = number.isascii() and number.isdecimal() and int(number[:6]) in self._declared
        return f"{before}{line}{self._port(int(number))}" if before and is_port else name


@memoize(256)
def _ports_pattern(ports: tuple[int, ...]) -> re.Pattern[str] | None:
    if not ports:
        return None
    numbers = "|".join(map(str, ports))
    own = r"(?:0\.0\.0\.0|127\.0\.0\.1|localhost|\[::1?\]|\*)?:"
    return re.compile(rf"((?:^|[=\s,/])(?:{own})?)({numbers})(?=$|[\s,/])")


@memoize(256)
def _paths_pattern(paths: tuple[str, ...]) -> re.Pattern[str] | None:
    if not paths:
        return None
    return re.compile(rf"(?<![\w./-])(?:{'|'.join(map(re.escape, paths))})(?=$|[/\s,:;\"'])")


def is_safe_env_var(variable: str) -> bool:
    """Returns whether a pod may set this environment variable for a host program."""
    return _UNSAFE_ENV_VAR_PATTERN.fullmatch(variable.upper()) is None
