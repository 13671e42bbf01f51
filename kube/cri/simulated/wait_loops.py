"""Recognizes a command that only waits for Services, such as ``until nc -z db 5432; do sleep 1; done``. Does no I/O."""

import re
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.simulated.transcript import parse_shell_script

_OWN_NAMESPACE_PATTERN: Final = re.compile(r"\$\(cat \S+/serviceaccount/namespace\)")
_VARIABLE_PATTERN: Final = re.compile(r"\$(?:(\w+)|\{(\w+)(?::-([\w.-]*))?\}|\((\w+)\))")
_NOISE_PATTERN: Final = re.compile(r"""\\\n|[12&]?> ?(?:/dev/null|&[12])|\| *grep [\w '"-]+|(?m:^ *#.*)""")
_QUOTED_MESSAGE_PATTERN: Final = re.compile(r"""\b(echo|printf) +(?:"[^"`(]*"|'[^']*')""")
_SEPARATOR_PATTERN: Final = re.compile(r";|\n|&&|\|\|")
_KEYWORDS_PATTERN: Final = re.compile(r"^(?:(?:until|while|do|done|!)(?: +|$))+")
_LOOP_PATTERN: Final = re.compile(r"\b(?:until|while)\b|\bwait-for")
_IDLE_PATTERN: Final = re.compile(r"(?:(?:echo|printf|sleep|set)\b.*)?")
_SIDE_EFFECT_PATTERN: Final = re.compile(
    r"[<>|&`]|\$\(| -- |^(?:curl|wget) (?:.* )?(?:-[XdFT]|--(?:data|post|request|json)|-\w*[oO] (?!/dev/null|-))"
)
_HOST: Final = r"(?P<host>\w[\w.-]*)"
_PORT_OPTION: Final = r"(?=(?:.* (?:-[pP] ?|--port[ =])(?P<port>\d+))?)"
_HOST_OPTION: Final = rf"(?=.* (?:-h ?|--host[ =]){_HOST})"
_CHECKS: Final = frozendict(
    {
        rf"(?:nc|ncat)(?=.* -\w*z)(?: -\w+(?: \d+s?)?)* {_HOST} (?P<port>\d+)(?: -\w+(?: \d+)?)*": 0,
        rf"(?:nslookup|getent hosts|host)(?: -\S+)* {_HOST}": 0,
        rf"pg_isready{_HOST_OPTION}{_PORT_OPTION}.*": 5432,
        rf"redis-cli{_HOST_OPTION}{_PORT_OPTION}.* (?i:ping)": 6379,
        rf"mysqladmin(?=.* ping){_HOST_OPTION}{_PORT_OPTION}.*": 3306,
        rf"(?:curl|wget)(?: \S+)*? (?:http://)?{_HOST}:(?P<port>\d+).*": 0,
        rf"(?:curl|wget)(?: \S+)*? http://{_HOST}(?:[/ ].*)?": 80,
        rf"\S*wait-for(?:-it)?(?:\.sh)?(?: \S+)*? {_HOST}:(?P<port>\d+).*": 0,
    }
)
"""Maps the pattern of each command that checks a server to its default port."""
_CLUSTER_NAME_PATTERN: Final = re.compile(r"[\w-]+(?:\.[\w-]+)?|.+\.svc(?:\.cluster\.local\.?)?")


class AwaitedService(NamedTuple):
    host: str
    port: int
    """0 if the command only waits for the name to resolve."""


def is_wait_loop(words: Sequence[str]) -> bool:
    """Takes a container's ``command`` and ``args``, whose variables have no values yet."""
    found = parse_wait_loop(words, "default")
    return bool(found) and all(_CLUSTER_NAME_PATTERN.fullmatch(each.host) for each in found)


def parse_wait_loop(
    words: Sequence[str], namespace: str, variables: Mapping[str, str] = EMPTY_MAP
) -> list[AwaitedService]:
    """Returns an empty list if the command does anything but wait and print."""

    def expand(found: re.Match[str]) -> str:
        # The digit is valid as a host and as a port.
        return variables.get(found[1] or found[2] or found[4]) or found[3] or "1"

    shell = parse_shell_script(words)
    script = " ".join(words) if shell is None else shell.operands[0]
    if not _LOOP_PATTERN.search(script):
        return []
    script = _VARIABLE_PATTERN.sub(expand, _OWN_NAMESPACE_PATTERN.sub(namespace, script))
    script = _NOISE_PATTERN.sub(" ", _QUOTED_MESSAGE_PATTERN.sub(r"\1", script))
    awaited = []
    for statement in _SEPARATOR_PATTERN.split(re.sub("['\"]", "", script)):
        command = _KEYWORDS_PATTERN.sub("", " ".join(statement.split()))
        if _SIDE_EFFECT_PATTERN.search(command):
            return []
        if service := _parse_check(command):
            awaited.append(service)
        elif not _IDLE_PATTERN.fullmatch(command):
            return []
    return awaited


def _parse_check(command: str) -> AwaitedService | None:
    for pattern, default_port in _CHECKS.items():
        if found := re.fullmatch(pattern, command):
            return AwaitedService(found["host"], int(found.groupdict().get("port") or default_port))
    return None
