"""A base class for exceptions whose constructor takes arguments other than the message."""

from typing import Any


class PicklableError(Exception):
    """An exception that can be pickled and copied, whatever parameters its ``__init__`` takes."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle_error, (type(self), self.args), vars(self)


def _unpickle_error(cls: type[PicklableError], args: tuple[Any, ...]) -> PicklableError:
    error = cls.__new__(cls)
    error.args = args
    return error
