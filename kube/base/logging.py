"""Structured log lines over the standard library's `kube.*` loggers.

This library does not configure the host's logging. The `kube` logger has only `_LastResort`, structlog's global
configuration is neither read nor changed, and every line is an ordinary `logging.LogRecord`. Its message is
complete, and `record.event` and `record.fields` have the parts. `configure` is for programs that own their
process.
"""

import json
import logging
import sys
import traceback
from collections.abc import Mapping, MutableMapping
from typing import IO, Any, Final

from kube.base.cause import CURRENT

ROOT: Final = "kube"

USER: Final = f"{ROOT}.user"
"""The logger for failures of the program's own code, such as its controllers."""

_PACKAGE: Final = __file__[: -len("base/logging.py")]


class _LastResort(logging.Handler):
    """Does what Python does in a program without logging, for the program's own code. Other lines are dropped."""

    def emit(self, record: logging.LogRecord) -> None:
        handlers = (each for name in (record.name, ROOT, None) for each in logging.getLogger(name).handlers)
        is_unheard = all(isinstance(each, _LastResort | logging.NullHandler) for each in handlers)
        if logging.lastResort and is_unheard and _is_about_program(record):
            logging.lastResort.handle(record)


def _is_about_program(record: logging.LogRecord) -> bool:
    """Whether the program's own code has written the line or raised its exception: an actor, a handler, a plugin."""
    if record.name == USER or not record.pathname.startswith(_PACKAGE):
        return True
    frames = traceback.walk_tb(record.exc_info[2] if record.exc_info else None)
    packages = {frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in frames}
    return bool(packages - sys.stdlib_module_names - {ROOT})


logging.getLogger(ROOT).addHandler(_LastResort(logging.WARNING))


class Logger:
    """structlog's methods (`bind`, `info("event", key=value)`, …) on a standard logger.

    A line below the log level costs only a comparison. structlog takes 60 ms to import, so the first written
    line imports it.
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
        if self._logger.isEnabledFor(logging.DEBUG):
            self._write("debug", event, fields)

    def info(self, event: str, **fields: Any) -> None:
        if self._logger.isEnabledFor(logging.INFO):
            self._write("info", event, fields)

    def warning(self, event: str, **fields: Any) -> None:
        if self._logger.isEnabledFor(logging.WARNING):
            self._write("warning", event, fields)

    def error(self, event: str, **fields: Any) -> None:
        """`exc_info=exception` adds its traceback, as in the other methods."""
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
            import structlog  # noqa: PLC0415  # see the class

            self._structured = structlog.wrap_logger(
                self._logger,
                processors=_PROCESSORS,
                wrapper_class=structlog.BoundLoggerBase,
                context_class=dict,
                **self._context,
            )
        self._structured._proxy_to_logger(method, event, **fields)  # noqa: SLF001  # made for wrappers


def get_logger(name: str) -> Logger:
    """The logger `kube.NAME` (`name` may be a module's `__name__`). Its owner calls this once.

    Every line gets the current cause as `cause`.
    """
    full_name = name if f"{name}.".startswith(f"{ROOT}.") else f"{ROOT}.{name}"
    return Logger(logging.getLogger(full_name), {})


def configure(stream: IO[str] | None = None, level: int | str = logging.INFO) -> None:
    """Write the lines of `kube.*` to `stream` (standard error by default). This replaces an earlier
    configuration.

    It is for the owner of the process (`kube up`), never for an embedded cluster. `unconfigure` undoes it.
    """
    _import_structlog()  # now, because the first line may say that no file can be opened
    unconfigure()
    handler = _OwnHandler(stream if stream is not None else sys.stderr)
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname).1s %(name)s: %(message)s"))
    root = logging.getLogger(ROOT)
    root.addHandler(handler)
    root.setLevel(level)
    root.propagate = False


def _import_structlog() -> None:
    """Import structlog without rich, which it would import for coloured tracebacks. Nothing here uses them, and rich
    takes three times as long as structlog.
    """
    is_unknown = "rich" not in sys.modules
    if is_unknown:
        sys.modules["rich"] = None  # type: ignore[assignment]  # Python's sign for a module that can't be imported
    try:
        import structlog  # noqa: F401, PLC0415  # as above
    finally:
        if is_unknown:
            del sys.modules["rich"]


def unconfigure() -> None:
    """Reset the loggers to their state after the import."""
    root = logging.getLogger(ROOT)
    for handler in [handler for handler in root.handlers if isinstance(handler, _OwnHandler)]:
        root.removeHandler(handler)
    root.setLevel(logging.NOTSET)
    root.propagate = True


class _OwnHandler(logging.StreamHandler[IO[str]]):
    """A class of its own, so that `unconfigure` does not remove the host's handlers."""


def _add_cause(_: Any, __: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    cause = CURRENT.get()
    if cause is not None:
        event.setdefault("cause", str(cause))
    return event


def _to_record(_: Any, __: str, event: MutableMapping[str, Any]) -> tuple[tuple[str], dict[str, Any]]:
    """Turn the event into the arguments of the standard logger's method."""
    message = str(event.pop("event", ""))
    arguments = {key: event.pop(key) for key in ("exc_info", "stack_info") if key in event}
    fields = dict(event)
    text = " ".join((message, *(f"{key}={_quote(value)}" for key, value in fields.items())))
    return (text,), {"extra": {"event": message, "fields": fields}, "stacklevel": _FRAMES, **arguments}


def _quote(value: object) -> str:
    text = value if isinstance(value, str) else repr(value)
    return json.dumps(text, ensure_ascii=False) if not text or any(c in text for c in ' "=\n\r\t') else text


_PROCESSORS: Final = (_add_cause, _to_record)

_FRAMES: Final = 4
"""The stack frames between the standard logger and the caller: structlog's proxy, `_write` and the method."""
