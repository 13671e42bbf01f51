"""Errors that only the public client raises."""

from typing import Any

from kube.base.errors import PicklableError


class WaitFailedError(PicklableError, TimeoutError):
    """A wait has ended early, because its condition can't be met any more, as after a Job has failed."""

    def __init__(self, message: str, obj: Any) -> None:
        super().__init__(message)
        self.object = obj
        """The Job or the pod that can't meet the condition."""
