"""The interface shared by kube-proxy's modes."""

from typing import Protocol

from kube.proxy.change_tracker import Changes
from kube.proxy.settings import ProxierSettings


class ProxierError(Exception):
    """Raised when a proxier could not apply its changes."""


class Proxier(Protocol):
    """Forwards the Service traffic of one IP family."""

    async def sync(self, changes: Changes, settings: ProxierSettings, now: float) -> None:
        """Applies the changes. ``now`` is a monotonic time in seconds. Raises ProxierError.

        After an error, the next call also applies the changes that failed.
        """

    async def aclose(self) -> None: ...
