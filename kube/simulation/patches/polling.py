"""``select``, ``poll`` and selectors, for blocking sockets on the in-memory network."""

import select
import selectors
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.simulation.patches.native_sockets import get_ports
from kube.simulation.scope import SCOPE

_READ: Final = selectors.EVENT_READ
_WRITE: Final = selectors.EVENT_WRITE
_POLL_IN: Final[int] = getattr(select, "POLLIN", 1)
_POLL_OUT: Final[int] = getattr(select, "POLLOUT", 4)
_real_select: Final = select.select


def _get_descriptor(file: Any) -> int:
    return file if isinstance(file, int) else int(file.fileno())


def _leads_to_tunnel(descriptor: int) -> bool:
    if not SCOPE.loop.tunnels:
        return False
    return get_ports(descriptor)[1] in [each.port for each in SCOPE.loop.tunnels]


def _wait(wanted: Mapping[int, int], timeout: float | None) -> dict[int, int] | None:
    """Takes and returns events by descriptor. Returns None at once if all descriptors are real."""
    loop = SCOPE.loop
    if loop is None:
        return None
    stand_ins = {sock.fileno(): each for sock, each in loop.stand_ins.items() if sock.fileno() in wanted}
    if wanted and not stand_ins and -1 not in wanted and not any(map(_leads_to_tunnel, wanted)):
        return None

    def get_events(descriptor: int) -> int:
        if descriptor == -1:  # a global pool has kept a connection of an earlier run
            return _READ
        if each := stand_ins.get(descriptor):
            is_readable, is_writable = each.is_readable() or each.is_closed, each.is_writable()
        else:
            try:
                is_readable, is_writable, _ = _real_select([descriptor], [descriptor], [], 0)
            except OSError:  # another thread has closed it
                return _READ
        return (_READ if is_readable else 0) | (_WRITE if is_writable else 0)

    def find_ready() -> dict[int, int]:
        return {each: events for each in wanted if (events := get_events(each) & wanted[each])}

    loop.wait_until(find_ready, timeout)
    return find_ready()


def select_files(
    real: Any, readers: Iterable[Any], writers: Iterable[Any], others: Any, timeout: float | None = None
) -> Any:
    readers, writers = list(readers), list(writers)
    wanted = dict.fromkeys(map(_get_descriptor, readers), _READ)
    for descriptor in map(_get_descriptor, writers):
        wanted[descriptor] = wanted.get(descriptor, 0) | _WRITE
    ready = _wait(wanted, timeout)
    if ready is None:
        return real(readers, writers, others, timeout)
    return (
        [each for each in readers if ready.get(_get_descriptor(each), 0) & _READ],
        [each for each in writers if ready.get(_get_descriptor(each), 0) & _WRITE],
        [],
    )


def select_keys(real: Any, selector: selectors.BaseSelector, timeout: float | None = None) -> Any:
    keys = selector.get_map()
    ready = _wait({key.fd: key.events for key in keys.values()}, timeout)
    if ready is None:
        return real(selector, timeout)
    return [(keys[descriptor], events) for descriptor, events in ready.items() if descriptor in keys]


class Poll:
    def __init__(self, real: Any) -> None:
        self._create_real = real
        self._masks: dict[int, int] = {}

    def register(self, file: Any, mask: int = _POLL_IN | _POLL_OUT) -> None:
        self._masks[_get_descriptor(file)] = mask

    modify = register

    def unregister(self, file: Any) -> None:
        del self._masks[_get_descriptor(file)]

    def poll(self, milliseconds: float | None = None) -> Any:
        wanted = {
            descriptor: (_READ if mask & _POLL_IN else 0) | (_WRITE if mask & _POLL_OUT else 0)
            for descriptor, mask in self._masks.items()
        }
        ready = _wait(wanted, None if milliseconds is None or milliseconds < 0 else milliseconds / 1000)
        if ready is None:
            real = self._create_real()
            for descriptor, mask in self._masks.items():
                real.register(descriptor, mask)
            return real.poll(milliseconds)
        return [
            (descriptor, (_POLL_IN if events & _READ else 0) | (_POLL_OUT if events & _WRITE else 0))
            for descriptor, events in ready.items()
        ]
