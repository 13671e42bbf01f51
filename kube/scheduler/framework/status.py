"""The status that a plugin returns for a pod.

Semantics: k8s.io/kube-scheduler/framework (Code, Status).
"""

from enum import IntEnum
from typing import Final

from msgspec import Struct, field

MAX_NODE_SCORE: Final = 100
MIN_NODE_SCORE: Final = 0


class Code(IntEnum):
    """The kind of a plugin's ``Status``."""

    SUCCESS = 0
    """The plugin accepts the pod."""
    ERROR = 1
    """The plugin failed. The pod is tried again after a back-off."""
    UNSCHEDULABLE = 2
    """The pod does not fit now. Removing other pods could help."""
    UNSCHEDULABLE_AND_UNRESOLVABLE = 3
    """The pod does not fit now. Removing other pods cannot help."""
    WAIT = 4
    """Permit and PreBind: the pod waits until the plugin allows or rejects it."""
    SKIP = 5
    """From PreFilter or PreScore: the plugin's Filter or Score is skipped. From Bind: another plugin binds the pod."""
    PENDING = 6
    """The pod does not fit now, but the plugin expects an event that will help."""
    UNKNOWN = 7
    """From Bind: it is unknown whether the pod was bound. Its resources stay reserved, and the same binding
    is retried.
    """


REJECTION_CODES: Final = frozenset({Code.UNSCHEDULABLE, Code.UNSCHEDULABLE_AND_UNRESOLVABLE, Code.PENDING})


class Status(Struct, frozen=True):
    """A plugin's result."""

    code: Code = Code.SUCCESS
    """Whether the plugin succeeded, rejected the pod or failed."""
    reasons: tuple[str, ...] = field(default=())
    """Messages for the user, worded as in Kubernetes."""
    plugin: str = ""
    """The name of the plugin that returned the status, which the framework fills in."""

    @property
    def is_success(self) -> bool:
        """Whether the code is ``SUCCESS``."""
        return self.code is Code.SUCCESS

    @property
    def is_skip(self) -> bool:
        """Whether the code is ``SKIP``."""
        return self.code is Code.SKIP

    @property
    def is_rejected(self) -> bool:
        """Whether the plugin has found the pod unschedulable, as opposed to having failed."""
        return self.code in REJECTION_CODES

    @property
    def message(self) -> str:
        """The reasons, separated by commas."""
        return ", ".join(self.reasons)

    def said_by(self, plugin: str) -> Status:
        """Return the status with this plugin's name, unless it already has one."""
        return self if self.plugin else Status(self.code, self.reasons, plugin)


SUCCESS: Final = Status()
"""The status of a plugin that accepts the pod."""
SKIP: Final = Status(Code.SKIP)


def unschedulable(*reasons: str) -> Status:
    """Return the status of a pod that does not fit, but might after preemption."""
    return Status(Code.UNSCHEDULABLE, reasons)


def unresolvable(*reasons: str) -> Status:
    """Return the status of a pod that does not fit, and that preemption can't help."""
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, reasons)
