"""Reloads configuration files that change while the server is running."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.reload_metrics import ReloadMetrics
from kube.base.callbacks import call_host_function
from kube.base.clock import Clock
from kube.base.logging import USER, Checked, get_logger
from kube.base.metrics import Metrics
from kube.health.evidence import LastCall

type Changes[T] = Callable[[], T | None]
"""Returns a file's newly parsed content, or None if it has not changed. Raises ConfigurationError or OSError."""

_POLL_SECONDS: Final = 1.0
"""The interval at which a file is polled."""
_RETRY_SECONDS: Final = 10.0


def make_file_poller[T](path: Path, data: bytes, read: Callable[[bytes], T]) -> Changes[T]:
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


async def reload_on_change[T](
    name: str, changes: Changes[T], use: Callable[[T], Awaitable[None]], clock: Clock, metrics: Metrics
) -> None:
    """Polls a file and applies each new version. An invalid version is logged and ignored.

    The ``use`` callback applies a new version. It raises ConfigurationError if the change requires a restart,
    and ConnectionError if it should be retried.
    """
    log, known, reloads = get_logger(USER), "", ReloadMetrics(metrics, name, clock)
    pending: T | None = None
    last_call = LastCall(f"reloading of the {name} configuration", clock)
    is_rejected = False
    while True:
        await clock.sleep(_POLL_SECONDS if pending is None else _RETRY_SECONDS)
        problem, found, pending = "", pending, None
        try:
            if (found := call_host_function(changes) or found) is not None:
                await use(found)
                log.info("configuration has changed", configuration=name)
                reloads.record_reload(failed=False)
                is_rejected = False
        except ConfigurationError as error:
            problem = str(error)
            is_rejected = True
        except OSError as error:
            problem, pending = str(error), found
        except Exception as error:  # noqa: BLE001  # a program may pass its own function
            problem = repr(error)
        # A file that was rejected is not read again until it changes.
        is_unchanged = is_rejected and not problem and found is None
        last_call.record((last_call.error or "") if is_unchanged else problem)
        if problem and problem != known:
            log.error(Checked("failed to reload configuration"), configuration=name, error=problem)
            reloads.record_reload(failed=True)
        known = problem
