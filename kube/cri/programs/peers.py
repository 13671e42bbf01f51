"""Finds the names of Services in a process's variables and arguments, and the listeners that replace them. Does no I/O.

The host's resolver does not know cluster DNS. A name is replaced only if it stands where a host does, and cluster DNS
knows it.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple, NoReturn

_NAME: Final = r"(?P<host>[A-Za-z0-9][A-Za-z0-9.-]{0,252})(?::(?P<port>[0-9]{1,5}))?"
_URL_PATTERN: Final = re.compile(rf"(?P<scheme>[A-Za-z][\w+.:-]*)://(?:[^/?#\s]*@)?{_NAME}(?:[/?#;]\S*)?")
_ADDRESS_PATTERN: Final = re.compile(rf"(?P<scheme>){_NAME}(?(port)(?:/\S*)?)")
_LIST_SEPARATOR_PATTERN: Final = re.compile(r"(,\s*)")
_WORD_PATTERN: Final = re.compile(r"""[^\s,;="']+|[;\n]""")
_COMMAND_SEPARATORS: Final = (";", "\n", "&", "&&", "|", "||")
_HOST_LABELS: Final = ("HOST", "HOSTNAME", "SERVER", "ADDR", "ADDRESS")
"""A bare name is a host only after one of these, because it may also be that of a user or a database."""
_DEFAULT_PORTS: Final = frozendict(
    {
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
)


def _refuse_link(*_: object) -> NoReturn:
    raise LookupError("this node has no Services")


class PeerDirectory(NamedTuple):
    """Cluster DNS as one pod sees it. A link that can't be made raises LookupError with the reason."""

    has_name: Callable[[str], bool] = lambda _: False
    link_port: Callable[[str, int], tuple[str, int]] = _refuse_link
    """Returns an address on the host that leads to a port of a Service."""
    link_host: Callable[[str], str] = _refuse_link
    """Returns an IP address of the host at which a Service has its own port numbers."""


class Edit(NamedTuple):
    """Replaces a part of a text. An edit that changes nothing protects that part from other edits."""

    start: int
    end: int
    text: str


class PeerFinder:
    def __init__(self, directory: PeerDirectory) -> None:
        self.unknown: set[str] = set()
        """The hosts that cluster DNS does not know."""
        self.skipped: dict[str, str] = {}
        """Why a variable that names a Service was not rewritten, by the variable's name."""
        self._directory = directory
        self._bare_names: set[str] = set()

    def is_default_port(self, port: int) -> bool:
        """Returns whether a Service that was named without a port has this one."""
        return any(self._has_port(name, str(port)) for name in sorted(self._bare_names))

    def find_in_variable(self, name: str, variables: Mapping[str, str]) -> list[Edit]:
        value = variables[name]
        if name == "HOSTNAME":
            return []
        prefix = name.upper().rpartition("PORT")[0]
        if prefix and value.isdecimal():
            labels = [prefix + each for each in _HOST_LABELS]
            if any(
                self._directory.has_name(host) for key, host in variables.items() if key.upper() in labels
            ):
                return [Edit(0, len(value), value)]
        items = _LIST_SEPARATOR_PATTERN.split(value)
        if "," in value.rpartition("@")[0].rpartition("/")[2]:  # the comma is part of a password
            items = [value]
        edits = []
        start = 0
        for item in items:
            edits += self._find_address(item, start, name, is_host=name.upper().endswith(_HOST_LABELS))
            start += len(item)
        if not edits and any(map(self._is_name, _WORD_PATTERN.findall(value))):
            self.skipped.setdefault(name, "")
        return edits

    def find_in_arguments(self, arguments: Sequence[str]) -> list[list[Edit]]:
        """Returns the edits of each argument. It looks at each word, because an argument may be a shell script."""
        edits: list[list[Edit]] = [[] for _ in arguments]
        places = [
            (own, word)
            for own, text in zip(edits, arguments, strict=True)
            for word in _WORD_PATTERN.finditer(text)
        ]
        for _, group in groupby(places, lambda place: place[1][0] in _COMMAND_SEPARATORS):
            command = list(group)
            words = [word[0] for _, word in command]
            for index, (own, word) in enumerate(command):
                port_options = _list_port_options(words[index - 1]) if index else ()
                port_index = self._find_port_word(words, index, port_options)
                is_host = bool(port_options) or port_index is not None
                own.extend(self._find_address(word[0], word.start(), "args", is_host=is_host))
                if port_index is not None:
                    of_port, port = command[port_index]
                    of_port.append(Edit(*port.span(), port[0]))
        return edits

    def _find_port_word(self, words: Sequence[str], host: int, options: Sequence[str]) -> int | None:
        """A host's port follows it, as in ``nc -z db 5432``, or is the value of one of the options."""
        candidates = [host + 1]
        if options:
            candidates += (index + 1 for index, word in enumerate(words) if word.upper() in options)
        return next(
            (each for each in candidates if each < len(words) and self._has_port(words[host], words[each])),
            None,
        )

    def _find_address(self, text: str, offset: int, label: str, *, is_host: bool) -> list[Edit]:
        found = _URL_PATTERN.fullmatch(text.rstrip()) or _ADDRESS_PATTERN.fullmatch(text.rstrip())
        if found is None:
            return []
        host = found["host"]
        port = int(found["port"] or _find_default_port(found["scheme"]))
        if not (port or found["scheme"] or is_host):
            return []
        if not self._directory.has_name(host):
            if port or not found["scheme"]:
                self.unknown.add(host)
            return []
        try:
            if port:
                address = "{}:{}".format(*self._directory.link_port(host, port))
            elif found["scheme"]:
                raise LookupError("the URL has no port")
            else:
                address = self._directory.link_host(host)
                self._bare_names.add(host)
        except LookupError as error:
            self.skipped[label] = str(error)
            return []
        return [
            Edit(offset + found.start("host"), offset + max(found.end("host"), found.end("port")), address)
        ]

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


def _list_port_options(option: str) -> tuple[str, ...]:
    """If an option takes a host, returns those that may take its port, in upper case."""
    if option == "-h":
        return "-P", "--PORT"
    for label in _HOST_LABELS:
        if option.startswith("-") and option.upper().endswith(label):
            prefix = option.upper().removesuffix(label)
            return (f"{prefix}PORT",) if prefix.strip("-") else (f"{prefix}PORT", "-P")
    return ()


def _find_default_port(scheme: str) -> int:
    """Also knows schemes with a driver, such as ``postgresql+asyncpg`` and ``jdbc:mysql``."""
    return next(
        (_DEFAULT_PORTS[each] for each in re.split("[+:]", scheme.lower()) if each in _DEFAULT_PORTS), 0
    )
