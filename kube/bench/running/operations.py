from collections.abc import Callable
from dataclasses import dataclass

from kube.bench.rows import COPY_GONE, COPY_READY, Measurement


@dataclass(slots=True)
class CopyOperation:
    """The requests of one verb for one copy. It ends when nothing is ``outstanding``."""

    verb: str
    copy: int
    due: float
    measurement: Measurement
    on_end: Callable[[CopyOperation, float], None]
    outstanding: int = 1
    stage: int = 0
    """How far a deletion has come."""
    _position: int | None = None
    _arrival: int | None = None

    def complete_part(self, now: float) -> None:
        self.outstanding -= 1
        if not self.outstanding:
            self.on_end(self, now)

    def count_as_finished(self, now: float) -> None:
        """Adds the operation to the step's throughput."""
        measurement = self.measurement
        self._arrival = len(measurement.ended)
        measurement.due.append(self.due)
        measurement.ended.append(now)

    def extend_to(self, now: float) -> None:
        """Records that the operation lasted at least until now. Its pods can take longer than its objects."""
        times = self.measurement.times[COPY_GONE if self.verb == "delete" else COPY_READY]
        if self._position is None:
            self._position = len(times)
            times.append(0)
        times[self._position] = max(times[self._position], now - self.due)
        if self._arrival is not None:
            self.measurement.ended[self._arrival] = self.due + times[self._position]
