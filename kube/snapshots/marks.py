"""The annotations that mark where an imported dump was incomplete. This module does no I/O."""

from typing import Final

from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import controller_of

ABSENT_OWNER: Final = "dump.kube-actors.dev/absent-owner"
"""On an object whose controller is not in the dump, or a pod whose only owners are not. The value is the
owner's ``Kind/name``.
"""
STAND_IN: Final = "dump.kube-actors.dev/stand-in"
"""On an object that the dump lacks, and that was made up because others need it. The value is ``true``."""
LISTED_KINDS: Final = "dump.kube-actors.dev/listed-kinds"
"""A field of the List that ``kube simulate --save-dump`` writes. It maps each kind to the number of its objects, or
to null if the user may not list them.
"""


def get_original_controller_kind(pod: Pod) -> str:
    """Returns the kind of the pod's controller, even if the dump lacks it, or "" for a bare pod."""
    owner = controller_of(pod.metadata)
    return owner.kind if owner else pod.metadata.annotations.get(ABSENT_OWNER, "").partition("/")[0]
