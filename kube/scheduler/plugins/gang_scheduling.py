"""GangScheduling: the pods of a PodGroup wait until there are enough of them, and are then scheduled together.

Semantics: pkg/scheduler/framework/plugins/gangscheduling. The scheduling itself is done in ``gang_cycle``.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.meta.accessor import find_condition, set_condition
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key
from kube.scheduler.framework.events import (
    ASSIGNED_POD_ADD,
    UNSCHEDULED_POD_ADD,
    ActionType,
    ClusterEvent,
    ClusterEventWithHint,
    EventResource,
)
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.status import SUCCESS, Status, unresolvable

POD_GROUP_SCHEDULED_CONDITION: Final = "PodGroupInitiallyScheduled"
"""The type of the condition that says that a PodGroup has been scheduled. Once it is True, it never changes."""

_CONDITION_REASON_BY_RESULT: Final = frozendict(
    {
        "scheduled": "Scheduled",
        "unschedulable": "Unschedulable",
        "waiting_on_preemption": "Unschedulable",
        "error": "SchedulerError",
    }
)
"""Maps each attempt result, as labelled in metrics, to the condition's reason."""

_Joined = tuple[Pod | None, Mapping[str, Pod], int, bool]
"""A cached result of ``_completes_gang``: (new pod, pods of its PodGroup, number of those pods, result)."""
_EMPTY_GANG_CHECK_CACHE: Final[_Joined] = None, {}, 0, False


class GangScheduling:
    name = "GangScheduling"

    def __init__(self, handle: FrameworkHandle) -> None:
        self._handle = handle
        self._attempts = handle.metrics.counter(
            "scheduler_podgroup_schedule_attempts_total",
            "Attempts to schedule PodGroups, by the result.",
            ("result", "profile"),
        )
        self._joined = _EMPTY_GANG_CHECK_CACHE
        self._groups: Lister[PodGroup] | None = None
        with suppress(LookupError):  # if the API does not serve PodGroups, each pod is scheduled alone
            self._groups = handle.lister(PodGroup)

    def group_of(self, pod: Pod) -> PodGroup | None:
        key = pod_group_key(pod)
        return None if self._groups is None or key is None else self._groups.get_by_key(key)

    def is_gang_member(self, pod: Pod) -> bool:
        return self._groups is not None and pod_group_key(pod) is not None

    def members(self, pod: Pod) -> Mapping[str, Pod]:
        """Returns the pods in this pod's PodGroup by UID, whether or not they are assigned to a node."""
        return self._handle.gangs.get(pod_group_key(pod) or "", {})

    def min_count(self, pod: Pod) -> int:
        """Returns how many pods of the group must be scheduled at the same time."""
        group = self.group_of(pod)
        gang = None if group is None else group.spec.scheduling_policy.gang
        return 1 if gang is None else gang.min_count

    def group_priority(self, pod: Pod) -> int:
        """Returns the priority of the pod's group."""
        group = self.group_of(pod)
        return 0 if group is None else group.spec.priority or 0

    def validate_group(self, pod: Pod) -> str:
        """Returns the reason that the group's pods can't be scheduled together, or an empty string."""
        spec, priority = pod.spec, self.group_priority(pod)
        alike = "all pods in a single pod group should have the same"
        for other in (each.spec for each in self.members(pod).values()):
            if other.scheduler_name != spec.scheduler_name:
                return f'{alike} .spec.schedulerName set, got: "{other.scheduler_name}" and "{spec.scheduler_name}"'
            if (other.priority or 0) != priority:
                return (
                    f"{alike} priority as the pod group's priority, got {other.priority or 0} and {priority}"
                )
            policies = [each.preemption_policy or "PreemptLowerPriority" for each in (other, spec)]
            if policies[0] != policies[1]:
                return f"{alike} preemption policy, got {policies[0]} and {policies[1]}"
        return ""

    def pre_enqueue(self, pod: Pod) -> Status:
        if not self.is_gang_member(pod):
            return SUCCESS
        if self.group_of(pod) is None:
            assert pod.spec.scheduling_group is not None
            name = pod.spec.scheduling_group.pod_group_name
            return unresolvable(f'waiting for pods\'s pod group "{name}" to appear in scheduling queue')
        if len(self.members(pod)) < self.min_count(pod):
            return unresolvable("waiting for minCount pods from a gang to appear in scheduling queue")
        return SUCCESS

    def events_to_register(self) -> Iterator[ClusterEventWithHint]:
        yield ClusterEventWithHint(UNSCHEDULED_POD_ADD, self._completes_gang)
        yield ClusterEventWithHint(ASSIGNED_POD_ADD, self._completes_gang)
        changes = ActionType.ADD | ActionType.UPDATE_OTHER
        yield ClusterEventWithHint(
            ClusterEvent(EventResource.POD_GROUP, changes), self._group_change_may_help
        )

    def _completes_gang(self, pod: Pod, _old: Any, new: Pod) -> bool:
        """Returns whether the pod ``new`` belongs to the same gang as the waiting ``pod``, and the gang now
        has enough pods. The result is cached, because this runs for every waiting pod.
        """
        joined, members, count, is_complete = self._joined
        if new is not joined or len(members) != count:
            members = self.members(new)
            is_complete = self.is_gang_member(new) and self.pre_enqueue(new).is_success
            self._joined = new, members, len(members), is_complete
        return is_complete and pod_group_key(new) == pod_group_key(pod)

    def object_changed(self, _old: Any, _new: Any) -> None:
        self._joined = _EMPTY_GANG_CHECK_CACHE

    @staticmethod
    def _group_change_may_help(pod: Pod, old: PodGroup | None, new: PodGroup) -> bool:
        """Returns whether the pod's PodGroup was created or its spec changed. A changed spec may have a lower
        ``minCount``.
        """
        is_changed = old is None or old.spec != new.spec
        return is_changed and meta_namespace_key(new) == pod_group_key(pod)

    # PodGroup status

    def record_attempt(self, pod: Pod, result: str, message: str = "") -> None:
        """Count an attempt, and write the condition of the pod's group if it changes."""
        self._attempts.get_or_create_series(result, pod.spec.scheduler_name).inc()
        reason, status = _CONDITION_REASON_BY_RESULT[result], "True" if result == "scheduled" else "False"
        group = self.group_of(pod)
        if group is None:
            return
        held = find_condition(group.status.conditions, POD_GROUP_SCHEDULED_CONDITION)
        if held is not None and (
            held.status == "True" or (held.status, held.reason, held.message) == (status, reason, message)
        ):
            return
        condition = Condition(
            type=POD_GROUP_SCHEDULED_CONDITION,
            status=status,
            reason=reason,
            message=message,
            observed_generation=group.metadata.generation,
        )
        self._handle.later(partial(self._write_condition, group, condition))

    async def _write_condition(self, group: PodGroup, condition: Condition) -> None:
        conditions = set_condition(
            group.status.conditions, condition, time_from_unix_seconds(self._handle.now())
        )
        assert self._handle.client is not None
        await self._handle.client.update_status(
            replace(group, status=replace(group.status, conditions=conditions))
        )
