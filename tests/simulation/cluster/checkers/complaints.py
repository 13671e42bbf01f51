"""Finds exceptions in the log that neither a refused request nor a simulated crash explains."""

import logging
from typing import Self

from kube.apimachinery.errors import ApiError
from kube.controllers.deployment.sync import TemplateCollisionError
from tests.simulation.cluster.cluster import SimulatedCrashError
from tests.simulation.store.checkers.violation import ViolationError

EXPECTED = (ApiError, SimulatedCrashError, TemplateCollisionError)


class Complaints(logging.Handler):
    """Reads the cluster's log inside a ``with`` block."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self._found: ViolationError | None = None
        self._logger = logging.getLogger("kube")

    def __enter__(self) -> Self:
        self._logger.addHandler(self)
        return self

    def __exit__(self, *_: object) -> None:
        self._logger.removeHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info else None
        if error is None or isinstance(error, EXPECTED) or self._found is not None:
            return
        words = f"{type(error).__name__}: {error} ({record.getMessage()})"
        self._found = ViolationError("no handler raises", words)
        self._found.__cause__ = error

    def check(self) -> None:
        """Raises ViolationError for the first such exception."""
        if self._found is not None:
            raise self._found
