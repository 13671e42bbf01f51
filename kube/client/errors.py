"""Client-side API errors.

The server's errors are ``kube.apimachinery.errors.ApiError``. ``ConnectionFailedError`` is a subclass of it,
so one handler covers both.
"""

from pathlib import Path

from kube.apimachinery.errors import INTERNAL_ERROR, SERVICE_UNAVAILABLE, ApiError
from kube.base.errors import PicklableError


class ConnectionFailedError(ApiError):
    """The server could not be reached, or the connection broke before the response arrived.

    ``refused`` means that the connection was refused, so the request had no effect and a watch can resume.
    ``broken`` means that an established connection was closed or reset.
    """

    def __init__(self, message: str, *, refused: bool = False, broken: bool = False) -> None:
        super().__init__(503, SERVICE_UNAVAILABLE, message)
        self.refused = refused
        self.broken = broken


class ClassMismatchError(PicklableError, ValueError):
    """A stored object does not fit the class that it was read with. Read it by the kind's name instead."""

    def __init__(self, class_name: str, key: str, why: str) -> None:
        super().__init__(f"the stored object {key} does not fit the class {class_name}: {why}")
        self.key = key


class ConnectionLimitError(ConnectionFailedError):
    """One side seems to have too many open files, so the client's configuration is not at fault."""


class WatchCutError(ConnectionFailedError):
    """A watch has broken after it had been open for a while. Proxies do that to idle streams, so it is no outage."""


class ClientClosedError(ConnectionFailedError):
    """The client was closed, or its embedded cluster has stopped. There is no point in retrying."""

    def __init__(self) -> None:
        super().__init__("the client is closed, or its cluster has stopped: use it inside the with block")


class UnreadableWatchError(ApiError):
    """The client can't decode an event of a watch, so watching again from the same version would fail too."""

    def __init__(self, message: str) -> None:
        super().__init__(500, INTERNAL_ERROR, message)


class WatchFellBehindError(PicklableError):
    """The reader of a watch was too slow: its buffer was full, and later events were lost.

    Only a watch with an explicit ``buffer`` raises it. A new watch from ``resource_version`` continues without a gap.
    """

    def __init__(self, resource_version: str) -> None:
        super().__init__(
            f"the watch fell behind after resource version {resource_version or 'at its start'}: "
            "without the argument buffer, a watch waits for its reader"
        )
        self.resource_version = resource_version


class KubeconfigError(Exception):
    """A kubeconfig cannot be read, written or used. ``path`` is the offending file, if any."""

    def __init__(self, message: str, path: Path | None = None) -> None:
        super().__init__(message)
        self.path = path
        """The file that caused the error, if there is one."""


class InvalidKubeconfigEntryError(KubeconfigError):
    """A kubeconfig field is invalid. ``at`` is the tuple (section, entry name, field), or a prefix of it."""

    def __init__(self, message: str, path: Path | None = None, *, at: tuple[str, ...] = ()) -> None:
        super().__init__(message, path)
        self.at = at


class ConfigNotFoundError(KubeconfigError):
    """None of the expected files exists."""


class ContextNotFoundError(InvalidKubeconfigEntryError):
    """The requested or current context is not in the kubeconfig."""
