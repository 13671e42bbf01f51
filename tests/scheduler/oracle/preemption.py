"""DefaultPreemption: every node is tried in a copy of the cluster, in which all filters are asked again."""

from datetime import datetime
from types import SimpleNamespace

from kube.scheduler.framework.status import Code
from oracle.labels import selects
from oracle.profile import rejection


def importance(pod):
    """Sorts the pod with the highest priority first, and the oldest one among equals."""
    return -pod.spec.priority, pod.status.start_time


def protected(pods, budgets):
    """The uids of the pods for which a budget has nothing left, if they are deleted in this order."""
    found = set()
    for budget in budgets:
        selector = budget.spec.selector
        if selector is None or not (selector.match_labels or selector.match_expressions):
            continue
        members = [
            each.metadata.uid
            for each in pods
            if each.metadata.namespace == budget.metadata.namespace
            and each.metadata.labels
            and selects(selector, each.metadata.labels)
        ]
        found.update(members[budget.status.disruptions_allowed :])
    return found


def victims(pod, name, cluster):
    """The pods that must leave a node, the most important one first, and how many of them a budget protects."""

    def status(without):
        left = [each for each in cluster.placed[name] if each not in without]
        trial = SimpleNamespace(**{**vars(cluster), "placed": {**cluster.placed, name: left}})
        return rejection(pod, cluster.nodes[name], trial)

    gone = sorted(
        (each for each in cluster.placed[name] if each.spec.priority < pod.spec.priority), key=importance
    )
    if status([]).code is not Code.UNSCHEDULABLE or status(gone) is not None:
        return [], 0
    guarded = protected(gone, cluster.budgets.values())
    for spared in sorted(gone, key=lambda each: each.metadata.uid not in guarded):
        others = [each for each in gone if each is not spared]
        if status(others) is None:
            gone = others
    return gone, sum(each.metadata.uid in guarded for each in gone)


def choices(pod, cluster):
    """For a pod that fits nowhere: the nodes where preemption does the least harm, each with its victims."""
    found = {name: victims(pod, name, cluster) for name in cluster.nodes}
    harm = {name: _harm(gone, violations) for name, (gone, violations) in found.items() if gone}
    return {name: found[name][0] for name in harm if harm[name] == min(harm.values())}


def _harm(gone, violations):
    """Each victim adds 2 ** 31 to the sum, so that a negative priority does not make it smaller."""
    priorities = [each.spec.priority for each in gone]
    started = datetime.fromisoformat(gone[0].status.start_time).timestamp()
    return violations, max(priorities), sum(each + 2**31 for each in priorities), len(gone), -started
