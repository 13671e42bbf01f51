"""Standard loggers that write to a container's log."""

import logging
from collections.abc import Callable

from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.cri.programs.log import Stream


class _ContainerLogHandler(logging.Handler):
    def __init__(self, write: Callable[[str, Stream], None]) -> None:
        super().__init__()
        self.setFormatter(logging.Formatter("%(levelname)s %(message)s"))
        self._write = write

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info and (process := CURRENT_PROCESS.get()):
            process.record_exception(record.exc_info[1])
        try:
            self._write(self.format(record), "stderr")
        except Exception:  # noqa: BLE001  # a handler must not raise
            self.handleError(record)


def create_logger(name: str, write: Callable[[str, Stream], None]) -> logging.Logger:
    """Returns a logger in a hierarchy of its own, because the global one never frees a logger."""
    logger = logging.Manager(logging.RootLogger(logging.INFO)).getLogger(name)
    logger.addHandler(_ContainerLogHandler(write))
    return logger
