"""The decision: every plugin filters every node, and the weighted scores of the nodes that are left are added up."""

from msgspec import Struct

from kube.scheduler.framework.status import unresolvable
from oracle.devices import DynamicResources
from oracle.node_rules import (
    ImageLocality,
    NodeAffinity,
    NodeDeclaredFeatures,
    NodeName,
    NodePorts,
    NodeUnschedulable,
    TaintToleration,
)
from oracle.pod_affinity import InterPodAffinity
from oracle.resources import NodeResourcesBalancedAllocation, NodeResourcesFit
from oracle.topology_spread import PodTopologySpread
from oracle.volumes import VolumeBinding, VolumeRestrictions

MODELS = {
    model.__name__: model()
    for model in (
        NodeUnschedulable,
        NodeName,
        TaintToleration,
        NodeAffinity,
        NodePorts,
        NodeResourcesFit,
        VolumeRestrictions,
        VolumeBinding,
        PodTopologySpread,
        InterPodAffinity,
        DynamicResources,
        NodeResourcesBalancedAllocation,
        ImageLocality,
        NodeDeclaredFeatures,
    )
}
"""In the order in which they filter: the first one that rejects a node gives the reason."""


class Judgement(Struct):
    """``rejected`` has the status for each node that does not fit. ``raw`` and ``scores`` have the scores of each plugin
    before and after they are normalized, and ``totals`` the weighted sums, for the other nodes.
    """

    rejected: dict
    raw: dict
    scores: dict
    totals: dict


def rejection(pod, node, cluster):
    narrowing = [name for name, model in MODELS.items() if model.possible(pod) is not None]
    if any(node.metadata.name not in MODELS[name].possible(pod) for name in narrowing):
        return unresolvable(f"node(s) didn't satisfy plugin(s) [{' '.join(narrowing)}]")
    for name, model in MODELS.items():
        status = model.filter(pod, node, cluster)
        if status is not None:
            return status.said_by(name)
    return None


def judge(pod, cluster):
    statuses = {name: rejection(pod, node, cluster) for name, node in cluster.nodes.items()}
    fitting = {name: cluster.nodes[name] for name, status in statuses.items() if status is None}
    found = Judgement(
        {name: status for name, status in statuses.items() if status}, {}, {}, dict.fromkeys(fitting, 0)
    )
    for name, model in MODELS.items():
        if not fitting or not model.weight or not model.is_scored(pod, cluster):
            continue
        raw = [model.score(pod, node, list(fitting.values()), cluster) for node in fitting.values()]
        scores = model.normalize(raw)
        found.raw[name] = dict(zip(fitting, raw, strict=True))
        found.scores[name] = dict(zip(fitting, scores, strict=True))
        for node, score in found.scores[name].items():
            found.totals[node] += model.weight * score
    return found
