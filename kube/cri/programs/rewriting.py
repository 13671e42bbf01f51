"""Rewrites the paths and ports in a pod's arguments and environment variables to their host equivalents. Does
no I/O.

The programs of all pods share the host's ports. A declared port is therefore replaced with a free host port
where it is clearly meant: in ``--port=8443``, ``PORT=8443``, ``:8443`` and ``0.0.0.0:8443``, but not in
``BATCH_SIZE=8443``. A port that is never mentioned stays the same on the host.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from kube.base.cache import memoize

_UNSAFE_ENV_VAR_PATTERN: Final = re.compile(
    r"PATH|HOME|SHELL|TMPDIR|IFS|ENV|BASH_\w+|(?:LD|DYLD|GLIBC|MALLOC|PYTHON|PERL|RUBY|NODE|JAVA|JDK|GIT|SSL|OPENSSL)_?\w*"
    r"|\w*_(?:OPTIONS|OPTS|PRELOAD)|GCONV_PATH|CLASSPATH|COMSPEC|PATHEXT"
)
"""Environment variables that pods may not set, because they could make the host run other programs."""
_HARMLESS_ENV_VAR_PATTERN: Final = re.compile(
    r"NODE_?(?:NAME|IP|ID|ENV)|GIT(?:HUB|LAB)_TOKEN|LDAP_(?:UR[IL]|HOST|USER|PASSWORD)|SSL_?MODE|PYTHONUNBUFFERED"
    r"|\w+_(?:SERVICE_HOST|SERVICE_PORT\w*|PORT|PORT_\d+_TCP\w*)"
)
"""The exceptions to the pattern above."""
_PORT_NAME_PATTERN: Final = re.compile(
    r"(?<!im)(?<!ex)(?<!sup)(?<!trans)(?<!\bre)ports?\d*\b|\b(?:listen|bind|serve|addr|address|https?|grpc|metrics)$"
)
_URL_PATH_NAME_PATTERN: Final = re.compile(
    r"(?:ROUTES?|URL_PATH|(?:API|URL|PATH|ROUTE)_PREFIX)$", re.IGNORECASE
)
_OPTION_PATTERN: Final = re.compile(r"(?:([\w.-]{2,})=|(?:^|\s)--([\w.-]+)\s+|(?:^|\s)-\w\s+)[\d,]*$")
"""Matches the end of a text that the value of an option follows. The name of a long option is captured."""
_PROSE_PATTERN: Final = re.compile(r"(?:^|\s)[^\W\d]+\s+$")
_MAX_OPTION_LENGTH: Final = 80
_OWN_HOSTS: Final = ("", "0.0.0.0", "127.0.0.1", "localhost", "::", "::1")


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

    def with_port(self, port: Callable[[int], int]) -> "PortAndPathRewriter":
        return PortAndPathRewriter(self._declared, port, self._folders)

    def rewrite_arguments(self, arguments: Sequence[str]) -> list[str]:
        rewritten = []
        for previous, text in zip(("", *arguments), arguments, strict=False):
            is_option_value = previous.startswith("--") and "=" not in previous
            option = previous.lstrip("-") if is_option_value else ""
            rewritten.append(self._rewrite_paths(self._rewrite_ports(text, option), skip_prose=False))
        return rewritten

    def rewrite_environment(self, variables: Mapping[str, str]) -> dict[str, str]:
        rewritten = {}
        for name, given in variables.items():
            value = given
            if not _is_port_of_other_host(name, variables):
                value = self._rewrite_ports(value, name)
            is_relative_url = name.upper().endswith("URL") and value.startswith("/")
            if not is_relative_url and not _URL_PATH_NAME_PATTERN.search(name):
                value = self._rewrite_paths(value, skip_prose=True)
            rewritten[self._rewrite_env_name(name)] = value
        return rewritten

    def _rewrite_ports(self, text: str, name: str) -> str:
        """``name`` is the variable or option whose value is ``text``, or empty for a positional argument."""

        def replace(found: re.Match[str]) -> str:
            if not found[1]:  # a number without a host
                option = _OPTION_PATTERN.search(_text_before(found))
                label = name if option is None else option[1] or option[2]
                if label and not _is_port_name(label):
                    return found[0]
            return f"{found[1]}{self._port(int(found[2]))}"

        return text if self._ports is None else self._ports.sub(replace, text)

    def _rewrite_paths(self, text: str, *, skip_prose: bool) -> str:
        def replace(found: re.Match[str]) -> str:
            if skip_prose and _PROSE_PATTERN.search(_text_before(found)):
                return found[0]
            return self._folders[found[0]]

        return text if self._paths is None else self._paths.sub(replace, text)

    def _rewrite_env_name(self, name: str) -> str:
        """Rewrites a port at the end of an environment variable's name, as in ``SERVE_PORT_80``."""
        before, _, number = name.rpartition("_")
        is_port = number.isascii() and number.isdecimal() and int(number[:6]) in self._declared
        return f"{before}_{self._port(int(number))}" if is_port and _is_port_name(before) else name


def _text_before(found: re.Match[str]) -> str:
    return found.string[max(0, found.start() - _MAX_OPTION_LENGTH) : found.start()]


def _is_port_name(name: str) -> bool:
    return _PORT_NAME_PATTERN.search(name.lower().replace("_", " ")) is not None


def _is_port_of_other_host(name: str, variables: Mapping[str, str]) -> bool:
    """Recognizes ``DB_PORT`` next to ``DB_HOST=db``, and the variables of Services."""
    prefix, _, suffix = name.rpartition("PORT")
    if not prefix:
        return False
    if suffix == "" and f"{prefix}ADDR" in variables and prefix.endswith("_TCP_"):
        return True
    return variables.get(f"{prefix}HOST", "") not in _OWN_HOSTS


@memoize(256)
def _ports_pattern(ports: tuple[int, ...]) -> re.Pattern[str] | None:
    if not ports:
        return None
    numbers = "|".join(map(str, ports))
    own = r"(?:0\.0\.0\.0|127\.0\.0\.1|localhost|\[::1?\]|\*)?:"
    return re.compile(rf"((?<![^=\s,/]){own}|(?<![^=\s,]))({numbers})(?=$|[\s,/])")


@memoize(256)
def _paths_pattern(paths: tuple[str, ...]) -> re.Pattern[str] | None:
    if not paths:
        return None
    start = r"(?:(?<![\w./-])|(?<=file://)|(?<=unix://)|(?<=sqlite:///))"
    return re.compile(rf"{start}(?:{'|'.join(map(re.escape, paths))})(?=$|[/\s,:;\"'])")


def is_safe_env_var(variable: str) -> bool:
    """Returns whether a pod may set this environment variable for a host program."""
    name = variable.upper()
    return not _UNSAFE_ENV_VAR_PATTERN.fullmatch(name) or bool(_HARMLESS_ENV_VAR_PATTERN.fullmatch(name))
