"""Names the pods of ``kube up`` that succeed although their command was not run."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from kube.base.logging import USER
from kube.base.recent_output import SIMULATED_SUCCESS_LISTENERS, SIMULATED_SUCCESS_REMEDIES
from kube.base.terminal import to_printable

_MAX_NAMED_PODS: Final = 20


@contextmanager
def report_simulated_successes() -> Iterator[None]:
    """Logs each pod or owner once, and the remedies with the first."""
    named: set[str] = set()

    def report(name: str) -> None:
        if name in named or len(named) == _MAX_NAMED_PODS:
            return
        line = f"{to_printable(name.encode())} succeeded only in simulation, because a command was not run."
        if not named:
            line += f" {SIMULATED_SUCCESS_REMEDIES}"
        named.add(name)
        if len(named) == _MAX_NAMED_PODS:
            line += " Further such pods get only the Event SimulatedSuccess."
        # The standard logger bypasses the health checks, for which this is no failure.
        logging.getLogger(USER).warning(line)

    SIMULATED_SUCCESS_LISTENERS.append(report)
    try:
        yield
    finally:
        SIMULATED_SUCCESS_LISTENERS.remove(report)
