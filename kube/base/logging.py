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
from typing import IO, Any, Final, Protocol

from kube.base.cause import CURRENT
from kube.base.errors import HostFunctionError, format_failure

ROOT: Final = "kube"

USER: Final = f"{ROOT}.user"
"""The name of the logger for failures in user code, such as custom controllers."""

_PACKAGE: Final = __file__[: -len("base/logging.py")]
_REPEAT_SECONDS: Final = 600.0
"""A warning that returns after this long is a new incident."""
_MAX_REMEMBERED: Final = 1000


class Advice(str):
    """Marks the message of a warning that reports no failure. It does not affect the cluster's health."""

    __slots__ = ()


class Routine(Advice):
    """Marks the message of a warning that needs nothing from the user, so only configured handlers get it."""

    __slots__ = ()


class Checked(str):
    """Marks the message of a failure whose part has a health check, which also notices the recovery."""

    __slots__ = ()


class WarningListener(Protocol):
    """A running cluster's record of warnings and errors. It gets them at every log level."""

    is_real_time: bool

    def record_warning(self, event: str, fields: Mapping[str, Any]) -> None: ...


WARNING_LISTENERS: Final[list[WarningListener]] = []


def notify_warning_listeners(event: str, fields: Mapping[str, Any]) -> None:
    if not isinstance(event, Checked):
        for listener in tuple(WARNING_LISTENERS):
            listener.record_warning(event, fields)


class _LastResortLogHandler(logging.Handler):
    """If logging is not configured, prints each warning that needs the user once."""

    def __init__(self, level: int) -> None:
        super().__init__(level)
        self._last_seen: dict[int, float] = {}

    def emit(self, record: logging.LogRecord) -> None:
        handlers = (each for name in (record.name, ROOT, None) for each in logging.getLogger(name).handlers)
        is_unheard = all(isinstance(each, _LastResortLogHandler | logging.NullHandler) for each in handlers)
        if logging.lastResort and is_unheard and self._should_print(record):
            logging.lastResort.handle(record)

    def _should_print(self, record: logging.LogRecord) -> bool:
        if not record.pathname.startswith(_PACKAGE):
            return True
        event, fields = str(getattr(record, "event", record.msg)), getattr(record, "fields", {})
        if _is_from_user_code(record):
            subject = [str(value) for key, value in fields.items() if key not in ("cause", "retries")]
            error = record.exc_info[1] if record.exc_info else None
            return self._is_new(hash((event, *subject, error and format_failure(error))), record.created)
        # On virtual time, failures are planned. A command that is only a client reports its errors itself.
        is_embedded = record.name.startswith((f"{ROOT}.cluster.", f"{ROOT}.store.")) and not WARNING_LISTENERS
        if getattr(record, "is_routine", False) or not (
            is_embedded or any(each.is_real_time for each in WARNING_LISTENERS)
        ):
            return False
        # One cause can fail thousands of pods or nodes, so only the controller tells these warnings apart.
        return self._is_new(hash((event, "key" in fields and fields.get("actor"))), record.created)

    def _is_new(self, key: int, now: float) -> bool:
        before = self._last_seen.pop(key, None)
        self._last_seen[key] = now
        if len(self._last_seen) > _MAX_REMEMBERED:
            del self._last_seen[next(iter(self._last_seen))]
        return before is None or now - before >= _REPEAT_SECONDS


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

    def bind(self, **fields: Any) -> Logger:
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
        self._notify_listeners(event, fields)
        if self._logger.isEnabledFor(logging.WARNING):
            self._write("warning", event, fields)

    def error(self, event: str, **fields: Any) -> None:
        """Logs an error. As in the other methods, `exc_info=exception` adds a traceback."""
        self._notify_listeners(event, fields)
        if self._logger.isEnabledFor(logging.ERROR):
            self._write("error", event, fields)

    def exception(self, event: str, **fields: Any) -> None:
        """Log an error with the traceback of the exception that is being handled."""
        self._notify_listeners(event, {"exc_info": True, **fields})
        if self._logger.isEnabledFor(logging.ERROR):
            self._write("error", event, {"exc_info": True, **fields})

    def is_enabled_for(self, level: int) -> bool:
        return self._logger.isEnabledFor(level)

    def _notify_listeners(self, event: str, fields: Mapping[str, Any]) -> None:
        """What a user's actor logs through its context is the application's own business."""
        if WARNING_LISTENERS and sys._getframe(2).f_code.co_filename.startswith(_PACKAGE):  # noqa: SLF001  # documented
            notify_warning_listeners(event, {**self._context, **fields})

    def _write(self, method: str, event: str, fields: dict[str, Any]) -> None:
        if self._structured is None:
            try:
                import structlog  # noqa: PLC0415  # a failure must be caught here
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
    is_routine = isinstance(event.get("event"), Routine)
    message = str(event.pop("event", ""))
    arguments = {key: event.pop(key) for key in ("exc_info", "stack_info") if key in event}
    fields = dict(event)
    text = " ".join((message, *(f"{key}={_quote_log_value(value)}" for key, value in fields.items())))
    return (text,), {
        "extra": {"event": message, "fields": fields, "is_routine": is_routine},
        "stacklevel": _CALLER_STACK_LEVEL,
        **arguments,
    }


def _quote_log_value(value: object) -> str:
    text = value if isinstance(value, str) else repr(value)
    return json.dumps(text, ensure_ascii=False) if not text or any(c in text for c in ' "=\n\r\t') else text


_PROCESSORS: Final = (_add_trace_cause_to_log_event, _to_stdlib_logger_arguments)

_CALLER_STACK_LEVEL: Final = 4
"""The number of stack frames between the standard logger and the code that logged the message."""
