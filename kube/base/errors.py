"""The base of exceptions whose constructors take other arguments than their message."""

from typing import Any


class PicklableError(Exception):
    """``pickle`` and ``copy`` would call the constructor with ``args``, so a process pool could not return the error."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self), self.args), vars(self)


def _restore(cls: type[PicklableError], args: tuple[Any, ...]) -> PicklableError:
    error = cls.__new__(cls)
    error.args = args
    return error
