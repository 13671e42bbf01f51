"""The states of one call of a controller's function."""

from dataclasses import dataclass, field
from typing import Any, Final, Literal

from kube.base.unpatched import asyncio
from kube.controllers.framework.interface import Result
from kube.sdk.status.history import CallHistory

State = Literal["running", "detached", "cancelled", "ended"]
Event = Literal["detach", "cancel", "end"]

TRANSITIONS: Final[dict[tuple[State, Event], State]] = {
    # A worker waits for the call.
    ("running", "detach"): "detached",
    ("running", "cancel"): "cancelled",
    ("running", "end"): "ended",
    # The call takes so long that its worker has gone on. Its end requeues the key, and a worker takes the result.
    ("detached", "cancel"): "cancelled",
    ("detached", "end"): "ended",
    # It has timed out, or the controller stops. The function may swallow that, so its return proves nothing.
    ("cancelled", "detach"): "cancelled",
    ("cancelled", "cancel"): "cancelled",
    ("cancelled", "end"): "ended",
}


@dataclass
class Call:
    history: CallHistory
    task: asyncio.Task[Result] = field(init=False)
    state: State = "running"
    obj: Any = None
    started_at: float = 0.0
    """On the event loop's clock."""
    changes: set[str] = field(default_factory=set)
    """The resourceVersions of the changes during the call. "" stands for any other reason to reconcile again."""

    def handle(self, event: Event) -> None:
        self.state = TRANSITIONS[self.state, event]

    def find_own_status_versions(self) -> set[str]:
        writes = () if self.obj is None else self.history.list_writes_after(self.obj)
        return {
            each.result.metadata.resource_version for each in writes if each.request.subresource == "status"
        }
