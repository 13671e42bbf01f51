"""Reloads configuration files that change while the server is running."""

from collections.abc import Callable
from pathlib import Path
from typing import Final, TypeVar

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.reload_metrics import ReloadMetrics
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.metrics import Metrics

T = TypeVar("T")

Changes = Callable[[], T | None]
"""Returns a file's newly parsed content, or None if it has not changed. Raises ConfigurationError or OSError."""

_POLL_SECONDS: Final = 1.0
"""The interval at which a file is polled."""


def make_file_poller(path: Path, data: bytes, read: Callable[[bytes], T]) -> Changes[T]:
    """Returns a function that polls a file. ``data`` is its initial content. ``read`` parses each new version
    and may raise ConfigurationError.
    """
    known = data

    def read_file_if_changed() -> T | None:
        nonlocal known
        found = path.read_bytes()
        if found == known:
            return None
        known = found
        return read(found)

    return read_file_if_changed


async def reload_on_change(
    name: str, changes: Changes[T], use: Callable[[T], None], clock: Clock, metrics: Metrics
) -> None:
    """Polls a file and applies each new version. An invalid version is logged and ignored.

    The ``use`` callback applies a new version. It raises ConfigurationError if the change requires a restart.
    """
    log, known, reloads = get_logger(__name__), "", ReloadMetrics(metrics, name, clock)
    while True:
        await clock.sleep(_POLL_SECONDS)
        problem = ""
        try:
            if (found := changes()) is not None:
                use(found)
                log.info("configuration has changed", configuration=name)
                reloads.record_reload(failed=False)
        except (ConfigurationError, OSError) as error:
            problem = str(error)
        if problem and problem != known:
            log.error("failed to reload configuration", configuration=name, error=problem)
            reloads.record_reload(failed=True)
        known = problem
