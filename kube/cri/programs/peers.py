"""Redirects the names of Services in a process's variables and arguments to listeners on the host. Does no I/O.

The host's resolver does not know cluster DNS. A name is replaced only if it stands where a host does, and cluster DNS
knows it.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple, NoReturn

_NAME: Final = r"(?P<host>[A-Za-z0-9][A-Za-z0-9.-]{0,252})(?::(?P<port>[0-9]{1,5}))?"
_URL_PATTERN: Final = re.compile(rf"(?P<scheme>[A-Za-z][\w+.:-]*)://(?:[^/?#\s]*@)?{_NAME}(?:[/?#;]\S*)?")
_ADDRESS_PATTERN: Final = re.compile(rf"(?P<scheme>){_NAME}(?(port)(?:/\S*)?)")
_LIST_SEPARATOR_PATTERN: Final = re.compile(r"(,\s*)")
_WORD_SEPARATOR_PATTERN: Final = re.compile(r"""([\s,;="']+)""")
_HOST_LABELS: Final = ("HOST", "HOSTNAME", "SERVER", "ADDR", "ADDRESS")
"""A bare name is a host only after one of these, because it may also be that of a user or a database."""
_DEFAULT_PORTS: Final = {
    "amqp": 5672,
    "amqps": 5671,
    "http": 80,
    "https": 443,
    "mariadb": 3306,
    "memcached": 11211,
    "mongodb": 27017,
    "mqtt": 1883,
    "mysql": 3306,
    "nats": 4222,
    "postgres": 5432,
    "postgresql": 5432,
    "pyamqp": 5672,
    "redis": 6379,
    "rediss": 6379,
    "smtp": 25,
    "ws": 80,
    "wss": 443,
}


def _refuse_link(*_: object) -> NoReturn:
    raise LookupError("this node has no Services")


class PeerDirectory(NamedTuple):
    """Cluster DNS as one pod sees it. A link that can't be made raises LookupError with the reason."""

    has_name: Callable[[str], bool] = lambda _: False
    link_port: Callable[[str, int], tuple[str, int]] = _refuse_link
    """Returns an address on the host that leads to a port of a Service."""
    link_host: Callable[[str], str] = _refuse_link
    """Returns an IP address of the host at which a Service has its own port numbers."""


class PeerRewriter:
    def __init__(self, directory: PeerDirectory) -> None:
        self.unknown: set[str] = set()
        """The hosts that cluster DNS does not know."""
        self.skipped: dict[str, str] = {}
        """Why a variable that names a Service was not rewritten, by the variable's name."""
        self._directory = directory

    def rewrite_environment(self, variables: Mapping[str, str]) -> dict[str, str]:
        rewritten = dict(variables)
        for name in sorted(variables.keys() - {"HOSTNAME"}):
            is_host = name.upper().endswith(_HOST_LABELS)
            value = variables[name]
            items = _LIST_SEPARATOR_PATTERN.split(value)
            if "," in value.rpartition("@")[0].rpartition("/")[2]:  # the comma is part of a password
                items = [value]
            rewritten[name] = "".join(self._rewrite_value(each, name, is_host=is_host) for each in items)
            if rewritten[name] == value and any(map(self._is_name, _split_words(value))):
                self.skipped.setdefault(name, "")
        return rewritten

    def rewrite_arguments(self, arguments: Sequence[str]) -> list[str]:
        """Looks at each word, because an argument may be a shell script."""
        parts = [_WORD_SEPARATOR_PATTERN.split(each) for each in arguments]
        places = [(each, index) for each in parts for index in range(0, len(each), 2) if each[index]]
        words = [each[index] for each, index in places]
        for (each, index), before, after in zip(places, ("", *words), (*words[1:], ""), strict=False):
            is_option = before == "-h" or (before.startswith("-") and before.upper().endswith(_HOST_LABELS))
            is_host = is_option or self._has_port(each[index], after)  # as in nc -z db 5432
            each[index] = self._rewrite_value(each[index], "args", is_host=is_host)
        return ["".join(each) for each in parts]

    def _rewrite_value(self, text: str, label: str, *, is_host: bool) -> str:
        found = _URL_PATTERN.fullmatch(text.rstrip()) or _ADDRESS_PATTERN.fullmatch(text.rstrip())
        if found is None:
            return text
        host = found["host"]
        port = int(found["port"] or _find_default_port(found["scheme"]))
        if not (port or found["scheme"] or is_host):
            return text
        if not self._directory.has_name(host):
            if port or not found["scheme"]:
                self.unknown.add(host)
            return text
        try:
            if port:
                address = "{}:{}".format(*self._directory.link_port(host, port))
            elif found["scheme"]:
                raise LookupError("the URL has no port")
            else:
                address = self._directory.link_host(host)
        except LookupError as error:
            self.skipped[label] = str(error)
            return text
        return f"{text[: found.start('host')]}{address}{text[max(found.end('host'), found.end('port')) :]}"

    def _is_name(self, word: str) -> bool:
        found = _URL_PATTERN.fullmatch(word) or _ADDRESS_PATTERN.fullmatch(word)
        return found is not None and self._directory.has_name(found["host"])

    def _has_port(self, name: str, number: str) -> bool:
        if not (number.isdecimal() and _ADDRESS_PATTERN.fullmatch(f"{name}:{number}")):
            return False
        try:
            self._directory.link_port(name, int(number))
        except LookupError:
            return False
        return True


def _split_words(text: str) -> list[str]:
    return _WORD_SEPARATOR_PATTERN.split(text)[::2]


def _find_default_port(scheme: str) -> int:
    """Also knows schemes with a driver, such as ``postgresql+asyncpg`` and ``jdbc:mysql``."""
    return next(
        (_DEFAULT_PORTS[each] for each in re.split("[+:]", scheme.lower()) if each in _DEFAULT_PORTS), 0
    )
