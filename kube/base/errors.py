"""Errors that several layers share, and a base class that makes them picklable."""

from typing import Any


class PicklableError(Exception):
    """An exception that can be pickled and copied, whatever parameters its ``__init__`` takes."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle_error, (type(self), self.args), vars(self)


def _unpickle_error(cls: type[PicklableError], args: tuple[Any, ...]) -> PicklableError:
    error = cls.__new__(cls)
    error.args = args
    return error


class HostFunctionError(RuntimeError):
    """A user's function has raised something that is not an ``Exception``, which is the ``__cause__``."""


class ListenError(PicklableError):
    """The server cannot listen on the address. The message is a single line intended for the user."""

    def __init__(self, host: str, port: int, why: str) -> None:
        super().__init__(f"cannot listen on {host}:{port}: {why}")
        self.host = host
        self.port = port


def format_failure(error: BaseException) -> str:
    try:
        text = str(error)
    except Exception:  # noqa: BLE001  # a user's broken __str__ must not hide the failure
        text = ""
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


def require_address(name: str, given: object) -> None:
    """Accepts None or ``(host, port)``. Raises ValueError for an invalid port, otherwise TypeError."""
    match given:
        case (str(), int(port)) if not 0 <= port <= 65535:
            raise ValueError(f"the port of {name} is 0 to 65535, not {port}")
        case None | (str(), int()):
            return
    raise TypeError(f'{name} is a host and a port, as in {name}=("127.0.0.1", 0), not {given!r}')
