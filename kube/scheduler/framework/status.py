"""The answer of a plugin about a pod.

Semantics: k8s.io/kube-scheduler/framework (Code, Status).
"""

from enum import IntEnum
from typing import Final

from msgspec import Struct, field

MAX_NODE_SCORE: Final = 100
MIN_NODE_SCORE: Final = 0


class Code(IntEnum):
    SUCCESS = 0
    ERROR = 1
    """The plugin failed. The pod is tried again after a back-off."""
    UNSCHEDULABLE = 2
    """The pod does not fit now. Removing other pods could help."""
    UNSCHEDULABLE_AND_UNRESOLVABLE = 3
    """The pod does not fit now. Removing other pods cannot help."""
    WAIT = 4
    """Permit and PreBind: the pod waits until the plugin allows or rejects it."""
    SKIP = 5
    """PreFilter and PreScore: Filter or Score of the plugin is not asked. Bind: another plugin binds the pod."""
    PENDING = 6
    """The pod does not fit now, but the plugin expects an event that will help."""
    UNKNOWN = 7
    """Bind: it is unknown whether the pod was bound. It keeps its room, and the same binding is tried again."""


REJECTIONS: Final = frozenset({Code.UNSCHEDULABLE, Code.UNSCHEDULABLE_AND_UNRESOLVABLE, Code.PENDING})


_SUCCESS: Final = Code.SUCCESS
"""With Python 3.11, ``Code.SUCCESS`` takes ten times as long, and statuses are compared several times for each pod."""


class Status(Struct, frozen=True):
    """``reasons`` are the words of Kubernetes. The framework fills in ``plugin``."""

    code: Code = Code.SUCCESS
    reasons: tuple[str, ...] = field(default=())
    plugin: str = ""

    @property
    def is_success(self) -> bool:
        return self.code is _SUCCESS

    @property
    def is_skip(self) -> bool:
        return self.code is Code.SKIP

    @property
    def is_rejected(self) -> bool:
        return self.code in REJECTIONS

    @property
    def message(self) -> str:
        return ", ".join(self.reasons)

    def said_by(self, plugin: str) -> "Status":
        return self if self.plugin else Status(self.code, self.reasons, plugin)


SUCCESS: Final = Status()
SKIP: Final = Status(Code.SKIP)


def unschedulable(*reasons: str) -> Status:
    return Status(Code.UNSCHEDULABLE, reasons)


def unresolvable(*reasons: str) -> Status:
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, reasons)
