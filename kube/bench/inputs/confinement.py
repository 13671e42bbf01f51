"""Removes from a plan what would reach beyond the run, where the rest can do without it. Does no I/O."""

from collections.abc import Collection, Iterator

from kube.bench.inputs import effects
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import Source, Tree, find_values, get_map

_LOAD_BALANCER_FIELDS = (
    "allocateLoadBalancerNodePorts",
    "externalTrafficPolicy",
    "loadBalancerClass",
    "loadBalancerIP",
    "loadBalancerSourceRanges",
)
Changes = Iterator[tuple[str, str]]
"""Pairs of an effect, and of what was done to avoid it."""


def confine_plan(plan: Plan, allowed: Collection[str], low_priorities: Collection[str]) -> Iterator[str]:
    """Changes the plan, and yields a sentence for each change.

    ``low_priorities`` are the PriorityClasses that pods keep, because the default would be no safer.
    """
    # A copy's own class has its own value, even if the cluster has one of the same name.
    copied = {
        each.name for each in plan.all_sources if each.kind == "PriorityClass" and not each.is_singleton
    }
    low_priorities = set(low_priorities) - copied
    measured = [plan.find_object(step.workload, step.object) for step in plan.steps]
    for sources in (plan.setup, *plan.sources.values()):
        for source in list(sources):
            reference = source.reference
            changes = [*_confine_service(source, allowed), *_confine_pod(source, allowed, low_priorities)]
            if source not in measured:
                changes += _replace_object(source, sources, allowed)
            for effect, change in changes:
                yield f"{reference} {change}. To prevent that, give --allow {effect}."


def _confine_service(source: Source, allowed: Collection[str]) -> Changes:
    if source.builtin_kind != "Service":
        return
    spec = source.spec
    annotations = get_map(source.metadata, "annotations")
    if "cloud" not in allowed and spec.get("type") == "LoadBalancer":
        spec["type"] = "ClusterIP"
        _remove_keys(spec, _LOAD_BALANCER_FIELDS)
        annotations.pop("service.beta.kubernetes.io/load-balancer-source-ranges", None)
        yield "cloud", "runs as a ClusterIP instead of a LoadBalancer"
    if "traffic" not in allowed:
        removed = _remove_keys(spec, ("externalIPs", "loadBalancerIP"))
        removed += _remove_keys(annotations, [key for key in annotations if key.startswith("external-dns.")])
        if "externalIPs" in removed and spec.get("type") not in ("NodePort", "LoadBalancer"):
            spec.pop("externalTrafficPolicy", None)
        if removed:
            yield "traffic", f"runs without {', '.join(removed)}"


def _confine_pod(source: Source, allowed: Collection[str], low_priorities: Collection[str]) -> Changes:
    spec = get_map(source.pod, "spec")
    priority = spec.get("priorityClassName")
    if "scheduling" not in allowed and priority and priority not in low_priorities:
        _remove_keys(spec, ("priorityClassName", "priority", "preemptionPolicy"))
        yield "scheduling", f"runs with the default priority instead of {priority}"
    if "nodes" not in allowed:
        ports = [
            port for each in find_values(spec, "ports") for port in each if get_map(port).get("hostPort")
        ]
        for port in ports:
            _remove_keys(port, ("hostPort", "hostIP"))
        if ports:
            yield "nodes", "runs without its host ports"


def _replace_object(source: Source, sources: list[Source], allowed: Collection[str]) -> Changes:
    namespaces = [each.name for each in sources if each.builtin_kind == "Namespace"]
    if "traffic" not in allowed and source.kind in ("Ingress", *effects.ROUTE_KINDS):
        sources.remove(source)
        yield "traffic", "is left out"
    elif "permissions" not in allowed and source.builtin_kind == "ClusterRoleBinding" and namespaces:
        source.tree["kind"] = "RoleBinding"
        source.name += ":confined"  # charts often have a RoleBinding of the same name
        source.namespace = namespaces[0]
        source.is_namespaced = True
        yield "permissions", "becomes a RoleBinding, which grants rights only in the copy's main namespace"


def _remove_keys(tree: Tree, keys: Collection[str]) -> list[str]:
    """Returns those that had a value."""
    return [key for key in keys if tree.pop(key, None)]
