"""A base class for exceptions whose constructor takes arguments other than the message."""

from typing import Any


class PicklableError(Exception):
    """An exception with a custom constructor that can still be pickled and copied, as a process pool
    requires. Python's default would call the constructor with ``args``, which may not match its parameters.
    """

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle_error, (type(self), self.args), vars(self)


def _unpickle_error(cls: type[PicklableError], args: tuple[Any, ...]) -> PicklableError:
    error = cls.__new__(cls)
    error.args = args
    return error
