"""Socket options. Each is modelled, harmless or refused."""

import socket
from contextlib import suppress
from typing import Final

from kube.simulation.network.findings import REAL_TIME_ADVICE, Findings

Option = tuple[int, int]
"""A level and a number."""

_LEVELS: Final = frozendict(
    {
        "SO": socket.SOL_SOCKET,
        "TCP": socket.IPPROTO_TCP,
        "IP": socket.IPPROTO_IP,
        "IPV6": socket.IPPROTO_IPV6,
    }
)


def _find_option(name: str) -> Option:
    """The number is -1 if this platform lacks the option."""
    return _LEVELS[name.partition("_")[0]], getattr(socket, name, -1)


LINGER: Final = _find_option("SO_LINGER")
KEEPALIVE: Final = _find_option("SO_KEEPALIVE")
KEEP_IDLE: Final = _find_option("TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE")
KEEP_INTERVAL: Final = _find_option("TCP_KEEPINTVL")
KEEP_COUNT: Final = _find_option("TCP_KEEPCNT")
USER_TIMEOUT: Final = _find_option("TCP_USER_TIMEOUT")

DEFAULTS: Final = {KEEP_IDLE: 7200, KEEP_INTERVAL: 75, KEEP_COUNT: 9, USER_TIMEOUT: 0, KEEPALIVE: 0}
"""Linux's values of the options that set timers. ``USER_TIMEOUT`` is in milliseconds."""

_HARMLESS: Final = (
    *("SO_REUSEADDR", "SO_REUSEPORT", "SO_EXCLUSIVEADDRUSE", "SO_SNDBUF", "SO_RCVBUF", "SO_PRIORITY"),
    *("TCP_NODELAY", "TCP_CORK", "TCP_QUICKACK", "TCP_FASTOPEN", "TCP_NOTSENT_LOWAT", "TCP_CONGESTION"),
    *("IP_TOS", "IPV6_TCLASS", "IPV6_V6ONLY"),
)
_ACCEPTED: Final = frozenset((LINGER, *DEFAULTS, *map(_find_option, _HARMLESS)))


def check_option(option: Option, findings: Findings) -> None:
    if option not in _ACCEPTED:
        names = [name for name in dir(socket) if name.partition("_")[0] in _LEVELS]
        name = next((name for name in names if _find_option(name) == option), option)
        raise findings.refuse(f"the socket option {name}", f"leave it out, or {REAL_TIME_ADVICE}")


def read_options(real: socket.socket) -> dict[Option, int | bytes]:
    """Returns the modelled options of a real socket, which were set before it joined the network."""
    values: dict[Option, int | bytes] = {LINGER: real.getsockopt(*LINGER, 8)}
    relevant = DEFAULTS if real.getsockopt(*KEEPALIVE) else (USER_TIMEOUT,)
    for option in relevant:
        with suppress(OSError):  # the platform lacks it
            values[option] = real.getsockopt(*option)
    return values
