"""Replays a scheduling decision with the scheduler's core, using the objects as they were at that time.

The replay needs no records from the scheduler, so it works for any scheduler with the same plugins. Its
result can differ slightly from the real decision, because the API server's state lacks the pods that were
still being bound.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.resource_names import CPU
from kube.api.helpers.resources import to_quantities
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import NANO
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload
from kube.client.typed import TypedClient
from kube.scheduler.explain import Explanation
from kube.scheduler.framework.failures import describe_plugin_error
from kube.scheduler.framework.handle import PluginFactory
from kube.scheduler.framework.profile import DEFAULT_SCHEDULER_NAME, Profile
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.scheduler import Scheduler
from kube.why.history import UnboundPodState, find_state_before_binding, find_state_before_nomination
from kube.why.replay import SchedulerReplay
lazy from kube.scheduler.config.load import SchedulerConfiguration

_Plugins = tuple[Sequence[Profile], Mapping[str, PluginFactory]]
PRESET_NODE_NAME_MESSAGE: Final = "the pod was created with this spec.nodeName, so no scheduler chose it"
_COST_PER_NODE: Final = 120
"""The cost of explaining one node, in ``kube.base.concurrency.cost`` units."""
_INSUFFICIENT_REASON_PREFIX: Final = "Insufficient "
_HISTORY_LOST_NOTE: Final = (
    "The server no longer has the state in which the pod got its node, so {} one is shown."
)


class ResourceShortage(Struct, frozen=True, rename="camel"):
    """A resource of which the nodes have too little. The amounts are quantity strings."""

    resource: str
    """The resource's name, such as ``cpu``."""
    asked: str
    """The amount that the pod requests."""
    most_free: str
    """The largest unrequested amount on any node."""
    largest: str
    """The largest allocatable amount on any node."""
    is_hopeless: bool
    """Whether the pod would not fit even on an empty node."""


class SchedulingDecision(Struct, frozen=True, rename="camel"):
    """Why a pod was scheduled to its node, or why no node fits."""

    explanation: Explanation
    """The filter and score results for each node."""
    node: str
    """The pod's node, or "" if the pod is not scheduled yet."""
    resource_version: str
    """The resourceVersion of the state that was replayed, or "" for the current state."""
    notes: tuple[str, ...] = ()
    """Reasons why this explanation may differ from the scheduler's actual decision."""
    shortages: tuple[ResourceShortage, ...] = ()
    """The resources that the nodes have too little of, if the pod fits on no node."""
    held_back: str = ""
    """Why the scheduler does not consider the pod yet."""


async def explain_scheduling(
    client: TypedClient, pod: Pod, configuration: SchedulerConfiguration | None = None
) -> SchedulingDecision:
    """Explains why the pod was scheduled to its node, or why no node fits. Raises ApiError.

    ``configuration`` is the cluster's scheduler configuration. If it is None, the default plugins are used.
    """
    node, version = pod.spec.node_name, ""
    notes: list[str] = []
    unbound: UnboundPodState | None = None
    if node:
        unbound = await find_state_before_binding(client, pod)
        if unbound is None:
            notes.append(_HISTORY_LOST_NOTE.format("the present"))
        elif unbound.pod is None:
            return SchedulingDecision(Explanation((), (), {}, PRESET_NODE_NAME_MESSAGE), node, "")
        else:
            pod, version = unbound.pod, unbound.resource_version
    plugins, unknown = _get_scheduler_plugins(pod.spec.scheduler_name, configuration)
    notes += unknown
    asked = replace(pod, spec=replace(pod.spec, node_name=""))
    repeat = partial(_replay_scheduling_decision, client, plugins)
    earlier: UnboundPodState | None = None
    if unbound is not None and pod.status.nominated_node_name == node:
        earlier = await find_state_before_nomination(client, unbound)
        if earlier is None:
            notes.append(_HISTORY_LOST_NOTE.format("a later"))
    chosen = await _replay_before_nomination(repeat, earlier, node)
    made_room = earlier is not None and chosen is None
    if chosen is not None:
        version, replay, explanation = chosen
    else:
        replay, explanation = await repeat(asked, version)
    scheduler = replay.scheduler
    if made_room:
        notes.append(
            "Pods of lower priority were preempted there to make room for the pod, so no score mattered."
        )
    elif node and not unknown:
        notes += _explain_replay_mismatch(node, explanation, version)
    if not node and pod.spec.scheduling_group is not None and explanation.best:
        notes.append("This is about the pod alone, but the pods of a PodGroup get their nodes together.")
    return SchedulingDecision(
        explanation,
        node,
        version,
        (*notes, *replay.complaints),
        _find_shortages(scheduler, asked, explanation),
        "" if node else _pre_enqueue_message(scheduler, asked),
    )


def _pre_enqueue_message(scheduler: Scheduler, pod: Pod) -> str:
    framework = scheduler.cycles[pod.spec.scheduler_name].framework
    try:
        return framework.run_pre_enqueue(pod).message
    except Exception as error:  # noqa: BLE001  # any plugin error keeps the pod out of the queue
        return describe_plugin_error(error, framework.weights)


async def _replay_scheduling_decision(
    client: TypedClient, plugins: _Plugins, pod: Pod, version: str, chosen: str = ""
) -> tuple[SchedulerReplay, Explanation]:
    """Replays the scheduling of the pod at a resourceVersion. ``chosen`` is the node that the real scheduler
    picked.
    """
    replay = SchedulerReplay(client, pod, version, *plugins, chosen=chosen)
    await replay.load_cluster_state()

    def explain_scheduling() -> Explanation:
        charge_loop_work_budget(_COST_PER_NODE * replay.scheduler.cache.columns.count)
        return replay.scheduler.explain(pod)

    return replay, await offload(explain_scheduling)


async def _replay_before_nomination(
    repeat: Callable[[Pod, str, str], Awaitable[tuple[SchedulerReplay, Explanation]]],
    earlier: UnboundPodState | None,
    node: str,
) -> tuple[str, SchedulerReplay, Explanation] | None:
    """Replays the decision on ``earlier``, the cluster state before the pod got a nominated node. Returns
    (resourceVersion, replay, explanation) or None.
    """
    if earlier is None or earlier.pod is None:
        return None
    replay, explanation = await repeat(earlier.pod, earlier.resource_version, node)
    # If the pod already fit, it was nominated only to wait for volumes or devices. Otherwise the nomination
    # came from preemption.
    if any(each.name == node for each in explanation.feasible_nodes()):
        return earlier.resource_version, replay, explanation
    return None


def _explain_replay_mismatch(node: str, explanation: Explanation, version: str) -> Iterator[str]:
    """Yields a note with possible reasons if replaying the scheduling decision does not choose the pod's
    actual node.
    """
    if version and explanation.nodes and all(each.name != node for each in explanation.feasible_nodes()):
        yield (
            "Another program may have chosen the node, or a scheduler with other settings: --scheduler-config names "
            "their file."
        )
    elif explanation.best and node not in explanation.best:
        better = explanation.best[0]
        yield (
            f"In this state, {better} was better. The cluster has changed between the decision and the binding, the "
            "scheduler was binding other pods at the same time, or it looked only at a part of the nodes."
            if version
            else f"Now {better} would be better."
        )


def _get_scheduler_plugins(
    name: str, configuration: SchedulerConfiguration | None
) -> tuple[_Plugins, list[str]]:
    """Returns the profiles and plugin registry for the named scheduler, and notes on what can't be replayed."""
    if configuration is not None and name in {profile.scheduler_name for profile in configuration.profiles}:
        notes = ["The scheduler also calls extenders, which are not called here."]
        return (configuration.profiles, configuration.registry), notes if configuration.extenders else []
    note = (
        f"The plugins of the scheduler {name} are unknown, so the default ones are shown. --scheduler-config names "
        "the file with its configuration."
    )
    return ((Profile(scheduler_name=name),), IN_TREE_PLUGINS), [] if name == DEFAULT_SCHEDULER_NAME else [
        note
    ]


def _find_shortages(scheduler: Scheduler, pod: Pod, explanation: Explanation) -> tuple[ResourceShortage, ...]:
    """Returns a ResourceShortage for each resource reported as insufficient, if the pod fits on no node."""
    if explanation.best:
        return ()
    columns, requests = scheduler.cache.columns, scheduler.cache.facts.get_scheduling_properties(pod).requests
    lacking = {
        reason.removeprefix(_INSUFFICIENT_REASON_PREFIX)
        for status in explanation.nodes_by_rejection()
        for reason in status.reasons
        if reason.startswith(_INSUFFICIENT_REASON_PREFIX)
    }
    found = []
    for name in sorted(lacking & requests.keys()):
        asked, free, largest = requests[name], 0, 0
        if columns.count:
            rows = slice(0, columns.size)
            allocatable, used = columns.resources.amounts_for_nodes(name, rows)
            valid = columns.valid[rows]
            free, largest = int((allocatable - used)[valid].max()), int(allocatable.max())
        unit = NANO // 1000 if name == CPU else NANO
        texts = [to_quantities({name: amount * unit})[name] for amount in (asked, max(free, 0), largest)]
        found.append(ResourceShortage(name, texts[0], texts[1], texts[2], asked > largest))
    return tuple(found)
