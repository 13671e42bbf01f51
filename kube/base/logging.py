"""Structured logging on top of the standard library's `kube.*` loggers.

This library does not configure the application's logging or structlog. It only adds `_LastResortLogHandler`
to the `kube` logger. Each line is an ordinary `logging.LogRecord`, which also has the attributes `event` and
`fields`. Applications that own their process can call `configure`.
"""

import json
import logging
import sys
import traceback
from collections.abc import Mapping, MutableMapping
from typing import IO, Any, Final

from kube.base.cause import CURRENT
from kube.base.errors import HostFunctionError

ROOT: Final = "kube"

USER: Final = f"{ROOT}.user"
"""The name of the logger for failures in user code, such as custom controllers."""

_PACKAGE: Final = __file__[: -len("base/logging.py")]


class _LastResortLogHandler(logging.Handler):
    """Prints log records from user code, such as custom controllers, if logging is not configured."""

    def emit(self, record: logging.LogRecord) -> None:
        handlers = (each for name in (record.name, ROOT, None) for each in logging.getLogger(name).handlers)
        is_unheard = all(isinstance(each, _LastResortLogHandler | logging.NullHandler) for each in handlers)
        if logging.lastResort and is_unheard and _is_from_user_code(record):
            logging.lastResort.handle(record)


def _is_from_user_code(record: logging.LogRecord) -> bool:
    """Returns whether user code (an actor, handler or plugin) logged the record or raised its exception."""
    if record.name == USER or not record.pathname.startswith(_PACKAGE):
        return True
    error = record.exc_info[1] if record.exc_info else None
    if isinstance(error, HostFunctionError):
        return True
    frames = traceback.walk_tb(record.exc_info[2] if record.exc_info else None)
    packages = {frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in frames}
    return bool(packages - sys.stdlib_module_names - {ROOT})


logging.getLogger(ROOT).addHandler(_LastResortLogHandler(logging.WARNING))


class Logger:
    """Provides structlog's methods (`bind`, `info("event", key=value)`, …) on top of a standard logger.

    A call below the log level costs only a comparison. structlog takes 60 ms to import, so it is imported on
    the first write.
    """

    __slots__ = ("_context", "_logger", "_structured")

    def __init__(self, logger: logging.Logger, context: Mapping[str, Any]) -> None:
        self._logger = logger
        self._context = context
        self._structured: Any = None

    def bind(self, **fields: Any) -> "Logger":
        """A logger that adds `fields` to every line."""
        return Logger(self._logger, {**self._context, **fields})

    def debug(self, event: str, **fields: Any) -> None:
        """Logs a message with key-value fields at the level DEBUG."""
        if self._logger.isEnabledFor(logging.DEBUG):
            self._write("debug", event, fields)

    def info(self, event: str, **fields: Any) -> None:
        """Logs a message with key-value fields at the level INFO."""
        if self._logger.isEnabledFor(logging.INFO):
            self._write("info", event, fields)

    def warning(self, event: str, **fields: Any) -> None:
        """Logs a message with key-value fields at the level WARNING."""
        if self._logger.isEnabledFor(logging.WARNING):
            self._write("warning", event, fields)

    def error(self, event: str, **fields: Any) -> None:
        """Logs an error. As in the other methods, `exc_info=exception` adds a traceback."""
        if self._logger.isEnabledFor(logging.ERROR):
            self._write("error", event, fields)

    def exception(self, event: str, **fields: Any) -> None:
        """Log an error with the traceback of the exception that is being handled."""
        if self._logger.isEnabledFor(logging.ERROR):
            self._write("error", event, {"exc_info": True, **fields})

    def is_enabled_for(self, level: int) -> bool:
        return self._logger.isEnabledFor(level)

    def _write(self, method: str, event: str, fields: dict[str, Any]) -> None:
        if self._structured is None:
            try:
                import structlog  # noqa: PLC0415  # lazy import: slow to import
            except (
                OSError,
                ImportError,
            ):  # without a free file descriptor; logging must not end the caller's loop
                text, arguments = _to_stdlib_logger_arguments(
                    None, method, {**self._context, **fields, "event": event}
                )
                getattr(self._logger, method)(*text, **arguments)
                return

            self._structured = structlog.wrap_logger(
                self._logger,
                processors=_PROCESSORS,
                wrapper_class=structlog.BoundLoggerBase,
                context_class=dict,
                **self._context,
            )
        self._structured._proxy_to_logger(method, event, **fields)  # noqa: SLF001  # intended for wrapper classes


def get_logger(name: str) -> Logger:
    """Returns the logger `kube.NAME`. `name` may be a module's `__name__`. Call this once and keep the
    result.

    Each line has a `cause` field, which names the request, timer or event that led to it.
    """
    full_name = name if f"{name}.".startswith(f"{ROOT}.") else f"{ROOT}.{name}"
    return Logger(logging.getLogger(full_name), {})


def configure(stream: IO[str] | None = None, level: int | str = logging.INFO) -> None:
    """Write the lines of `kube.*` to `stream` (standard error by default). This replaces an earlier
    configuration.

    Only a program that owns the process (`kube up`) should call this, never an embedded cluster.
    `reset_logging_config` undoes it.
    """
    _import_structlog()  # import now, because a lazy import would fail if file descriptors run out
    reset_logging_config()
    handler = _KubeStreamHandler(stream if stream is not None else sys.stderr)
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname).1s %(name)s: %(message)s"))
    root = logging.getLogger(ROOT)
    root.addHandler(handler)
    root.setLevel(level)
    root.propagate = False


def _import_structlog() -> None:
    """Imports structlog without its optional dependency rich, which is unused here and takes three times as
    long to import.
    """
    is_unknown = "rich" not in sys.modules
    if is_unknown:
        sys.modules["rich"] = None  # type: ignore[assignment]  # None makes the import fail
    try:
        import structlog  # noqa: F401, PLC0415  # lazy import: keeps structlog from importing rich, which is slow
    finally:
        if is_unknown:
            del sys.modules["rich"]


def reset_logging_config() -> None:
    """Undoes `configure`, restoring the loggers to their initial state."""
    root = logging.getLogger(ROOT)
    for handler in [handler for handler in root.handlers if isinstance(handler, _KubeStreamHandler)]:
        root.removeHandler(handler)
    root.setLevel(logging.NOTSET)
    root.propagate = True


class _KubeStreamHandler(logging.StreamHandler[IO[str]]):
    """A marker subclass, so that `reset_logging_config` does not remove the application's handlers."""


def _add_trace_cause_to_log_event(
    _: Any, __: str, event: MutableMapping[str, Any]
) -> MutableMapping[str, Any]:
    cause = CURRENT.get()
    if cause is not None:
        event.setdefault("cause", str(cause))
    return event


def _to_stdlib_logger_arguments(
    _: Any, __: str, event: MutableMapping[str, Any]
) -> tuple[tuple[str], dict[str, Any]]:
    """Converts a structlog event to the arguments of a standard logger method."""
    message = str(event.pop("event", ""))
    arguments = {key: event.pop(key) for key in ("exc_info", "stack_info") if key in event}
    fields = dict(event)
    text = " ".join((message, *(f"{key}={_quote_log_value(value)}" for key, value in fields.items())))
    return (text,), {
        "extra": {"event": message, "fields": fields},
        "stacklevel": _CALLER_STACK_LEVEL,
        **arguments,
    }


def _quote_log_value(value: object) -> str:
    text = value if isinstance(value, str) else repr(value)
    return json.dumps(text, ensure_ascii=False) if not text or any(c in text for c in ' "=\n\r\t') else text


_PROCESSORS: Final = (_add_trace_cause_to_log_event, _to_stdlib_logger_arguments)

_CALLER_STACK_LEVEL: Final = 4
"""The number of stack frames between the standard logger and the code that logged the message."""
