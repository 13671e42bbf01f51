"""The errors of the actor runtime."""

from collections.abc import Callable

from kube.base.errors import PicklableError, format_failure


def _describe(error: BaseException, convert: Callable[[object], str] = repr) -> str:
    try:
        return convert(error)
    except Exception:  # noqa: BLE001  # a user's broken __repr__ must not prevent the stop
        return type(error).__name__


class ActorError(PicklableError):
    """The base of all errors of the runtime."""


class ActorStoppedError(ActorError):
    """The receiver is stopped, or stopped before it answered."""

    def __init__(self, path: str, failure: BaseException | None = None) -> None:
        super().__init__(
            f"{path} is stopped" if failure is None else f"{path} is stopped: {_describe(failure, str)}"
        )


class ActorFailedError(ActorError):
    """The receiver failed before it answered. The receiver's exception is in `error` and in `__cause__`."""

    def __init__(self, path: str, error: BaseException) -> None:
        super().__init__(f"{path} failed: {format_failure(error)}")
        self.error = self.__cause__ = error


class AskTimeoutError(ActorError, TimeoutError):
    """There was no answer within the deadline."""

    def __init__(self, path: str, message: object, seconds: float) -> None:
        super().__init__(f"{path} did not answer {type(message).__name__} within {seconds} s")


class AskCycleError(ActorError):
    """Waiting would be a deadlock, because the receiver is waiting for the sender."""

    def __init__(self, paths: list[str]) -> None:
        super().__init__(f"ask cycle: {' -> '.join(paths)}")


class MailboxFullError(ActorError):
    """The mailbox is full, and the sender used `tell`, which does not wait."""

    def __init__(self, path: str, capacity: int) -> None:
        super().__init__(f"the mailbox of {path} holds {capacity} messages and is full")


class NameTakenError(ActorError):
    """The parent has a child with this name."""

    def __init__(self, path: str) -> None:
        super().__init__(f"{path} exists already")


class RestartIntensityError(ActorError):
    """A child failed too often, which fails its parent. The last failure is the `__cause__`."""

    def __init__(self, path: str, restarts: int, period: float, error: BaseException) -> None:
        super().__init__(
            f"{path} failed more than {restarts} times within {period:g} s, last error: {_describe(error)}"
        )
        self.__cause__ = error


class UnrecoverableError(ActorError):
    """Raised by an actor for an error that a restart can't fix. The message is meant for the user.

    The error immediately fails all of the actor's ancestors, and no traceback is logged.
    """


class StopTimeoutError(ActorError):
    """Some actors or tasks ignored their cancellation, and were aborted."""

    def __init__(self, paths: list[str]) -> None:
        super().__init__(f"did not stop in time: {', '.join(paths)}")
