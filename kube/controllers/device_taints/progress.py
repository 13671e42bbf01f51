"""Builds the EvictionInProgress condition of a DeviceTaintRule. Modelled on pkg/controller/devicetainteviction."""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import DeviceTaintRule
from kube.apimachinery.meta.v1 import Condition

IN_PROGRESS = "EvictionInProgress"


class EvictionCounts(Struct, frozen=True):
    pending: Sequence[Pod]
    """The pods that the DeviceTaintRule will evict, or would evict if its effect were NoExecute."""
    evicted: int
    published: int = 0
    allocated: int = 0


def _pluralize(number: int, one: str, many: str) -> str:
    return f"1 {one}" if number == 1 else f"{number} {many}"


def build_eviction_condition(rule: DeviceTaintRule, numbers: EvictionCounts) -> Condition:
    """Builds the EvictionInProgress condition, without lastTransitionTime."""
    namespaces = len({pod.metadata.namespace for pod in numbers.pending})
    where = _pluralize(namespaces, "namespace", "different namespaces")
    found = Condition(type=IN_PROGRESS, status="False", observed_generation=rule.metadata.generation)
    effect, pending = rule.spec.taint.effect, len(numbers.pending)
    if effect == "NoExecute":
        if pending:
            text = f"{_pluralize(pending, 'pod needs', 'pods need')} to be evicted in {where}."
            found = replace(found, status="True", reason="PodsPendingEviction", message=text)
        else:
            found = replace(found, reason="Completed" if numbers.evicted else "NotStarted")
    elif effect == "None":
        text = (
            f"{_pluralize(numbers.published, 'published device', 'published devices')} selected. "
            f"{_pluralize(numbers.allocated, 'allocated device', 'allocated devices')} selected. "
            f"{_pluralize(pending, 'pod', 'pods')} would be evicted in {where} if the effect was NoExecute. "
            "This information will not be updated again. Recreate the DeviceTaintRule to trigger an update."
        )
        found = replace(found, reason="NoEffect", message=text)
    else:
        text = "Eviction only happens for the NoExecute effect."
        found = replace(found, reason="OtherEffect", message=text)
    if not numbers.evicted:
        return found
    evicted = f"{_pluralize(numbers.evicted, 'pod', 'pods')} evicted since starting the controller."
    return replace(found, message=f"{found.message} {evicted}".strip())
