"""Chooses simulated nodes on which all pods of a plan can be scheduled. Does no I/O."""

from collections.abc import Iterator
from math import ceil

from kube.api.helpers.resources import pod_requests, to_quantities
from kube.apimachinery.quantity import parse_quantity
from kube.bench.errors import BenchmarkError
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import Source, Tree, find_values, get_map
from kube.bench.inputs.stand_ins import uses_host_ports
from kube.kubelet.config import DEFAULT_CAPACITY

HEADROOM = 1.3
"""A rolling update needs room for a quarter more pods."""
LEAST_NODES = 3
MOST_NODES = 20_000
_HOSTNAME = "kubernetes.io/hostname"
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_USUAL = {name: parse_quantity(amount) for name, amount in DEFAULT_CAPACITY.items()}
Choices = dict[str, list[str]]
"""The values that each label of a node may have."""


def choose_node_groups(plan: Plan) -> list[Tree]:
    """Returns the ``nodes`` of `kube up --simulation`. Raises BenchmarkError."""
    demands = list(plan.count_pods())
    capacity, nodes = _size_nodes(demands)
    topology: dict[str, int] = {}
    for source, replicas, copies in demands:
        spec = get_map(source.pod, "spec")
        repelled = list(
            find_values(get_map(spec, "affinity", "podAntiAffinity").get(_REQUIRED), "topologyKey")
        )
        # Anti-affinity ends at the namespace. One more domain leaves room for a rolling update.
        rivals = 1 + replicas * (1 if source.namespace else copies)
        for key in find_values(spec, "topologyKey"):
            topology[key] = max(
                topology.get(key, LEAST_NODES),
                rivals if key in repelled else 0,
                *find_values(spec, "minDomains"),
            )
    nodes = max(nodes, topology.pop(_HOSTNAME, 0))
    if (needed := max([nodes, *topology.values()])) > MOST_NODES:
        raise BenchmarkError(
            f"the pods need {needed:,} nodes, but the command's own cluster has at most {MOST_NODES:,}: "
            "lower --count or the replicas"
        )
    groups: list[Tree] = []
    # Pods without a selector can fill any pool, so each pool has room for all pods.
    for pool in _list_pools(plan):
        choices = {
            key: [f"domain-{number}" for number in range(count)] for key, count in topology.items()
        } | pool
        domains = max((len(choices[key]) for key in topology), default=1)
        for number in range(domains):
            labels = {key: values[number % len(values)] for key, values in choices.items()}
            name = f"node{len(groups) or ''}"
            groups.append(
                {"name": name, "count": ceil(nodes / domains), "labels": labels, "capacity": capacity}
            )
    return groups


def describe_node_groups(groups: list[Tree]) -> Iterator[str]:
    if keys := sorted({key for each in groups for key in each["labels"]}):
        yield f"Added the node labels that the pods need: {', '.join(keys)}."
    if capacity := groups[0]["capacity"]:
        yield f"Raised each node's capacity to {', '.join(f'{name}={amount}' for name, amount in capacity.items())}."


def _size_nodes(demands: list[tuple[Source, int, int]]) -> tuple[dict[str, str], int]:
    """Returns the capacity that differs from the default, and the number of nodes."""
    capacity = dict(_USUAL)
    requests = {
        source: {**pod_requests(source.decode_pod()), "pods": parse_quantity("1")} for source, _, _ in demands
    }
    for amounts in requests.values():
        for name, amount in amounts.items():
            if amount > 0.9 * capacity.get(name, 0):
                capacity[name] = amount * 8
    needed = 0.0
    for source, replicas, copies in demands:
        if source.kind != "DaemonSet":
            room = min(capacity[name] // amount for name, amount in requests[source].items() if amount > 0)
            needed += replicas * copies / (1 if uses_host_ports(source) else room)
    for source, _, copies in demands:
        if source.kind == "DaemonSet":  # more nodes would not help
            for name, amount in requests[source].items():
                capacity[name] = capacity.get(name, 0) + copies * amount
    changed = to_quantities({name: amount for name, amount in capacity.items() if amount != _USUAL.get(name)})
    return {name: str(amount) for name, amount in changed.items()}, max(LEAST_NODES, ceil(HEADROOM * needed))


def _list_pools(plan: Plan) -> list[Choices]:
    pools: list[Choices] = []
    for source in plan.all_sources:
        if source.pod or source.builtin_kind == "PersistentVolume":
            choices = _find_required_labels(source)
            if choices not in pools:
                pools.append(choices)
    return sorted(pools, key=len) or [{}]


def _find_required_labels(source: Source) -> Choices:
    spec = get_map(source.pod, "spec")
    required = get_map(spec, "affinity", "nodeAffinity", _REQUIRED) or get_map(source.spec, "nodeAffinity")
    choices: Choices = {}
    for each in map(get_map, next(find_values(required, "matchExpressions"), ())):  # one term is enough
        match each:
            case {"key": key, "operator": "In", "values": [_, *_] as values}:
                choices[key] = list(values)
            case {"key": key, "operator": "Exists"}:
                choices.setdefault(key, ["true"])
            case {"key": key, "operator": "Gt" | "Lt" as operator, "values": [str() as limit]} if (
                limit.isdecimal()
            ):
                choices[key] = [str(int(limit) + (1 if operator == "Gt" else -1))]
    choices |= {key: [value] for key, value in get_map(spec, "nodeSelector").items()}
    if "linux" in choices.get("kubernetes.io/os", ()):
        del choices["kubernetes.io/os"]
    if all(name.startswith("node-") for name in choices.get(_HOSTNAME, ())):  # the default nodes' own names
        choices.pop(_HOSTNAME, None)
    return choices
