"""The priorities and pod selectors that a cluster has before a run. It only reads."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import quote

import msgspec

from kube.apimachinery.labels import matches_without_validation
from kube.apimachinery.meta.v1 import LabelSelector
from kube.bench.http.connection import ApiEndpoint
from kube.bench.inputs.effects import Harm
from kube.bench.inputs.sources import Tree, find_values, get_map
from kube.bench.running.discovery import DiscoveredResource

_PODS = DiscoveredResource("v1", "pods", True)
_POLICIES = DiscoveredResource("networking.k8s.io/v1", "networkpolicies", True)
_CLASSES = DiscoveredResource("scheduling.k8s.io/v1", "priorityclasses", False)
_WITH_SELECTOR = (
    *(DiscoveredResource("v1", plural, True) for plural in ("services", "replicationcontrollers")),
    *(
        DiscoveredResource("apps/v1", plural, True)
        for plural in ("deployments", "replicasets", "daemonsets", "statefulsets")
    ),
    DiscoveredResource("batch/v1", "jobs", True),
    DiscoveredResource("policy/v1", "poddisruptionbudgets", True),
)


@dataclass(frozen=True)
class _Selector:
    owner: str
    effect: str
    pods: Tree | None
    namespaces: list[str] = field(default_factory=list)
    namespace_selector: Tree | None = None


class Neighbors:
    """``namespace`` is the one that the run shares with others, if any."""

    def __init__(self, endpoint: ApiEndpoint, namespace: str | None) -> None:
        self._endpoint = endpoint
        self._namespace = namespace
        self._forbidden: list[DiscoveredResource] = []
        self._selectors: dict[bytes, _Selector] = {}
        self._priorities: dict[int, str] = {}
        """An example of the pods that have each priority, or can get it during the run."""
        self.low_priorities = self._read_priority_classes()
        """The PriorityClasses that preempt no more than the default does."""
        for pod in self._list_everywhere(_PODS):
            self._add_pod(pod)
        for policy in self._list_everywhere(_POLICIES):
            self._add_policy(policy)
        if namespace:
            self._read_namespace(namespace)

    def list_notes(self) -> Iterator[str]:
        if self._forbidden:
            plurals = ", ".join(sorted({each.plural for each in self._forbidden}))
            yield f"The run's pods were not checked against all {plurals}, because you may not list them."

    def check_labels(self, labels: Tree, namespace: Tree) -> Iterator[Harm]:
        """Takes the labels of a pod, and the metadata of its namespace."""
        for resource in self._forbidden:
            if resource in _WITH_SELECTOR:
                yield Harm("neighbors", f"may be selected by {resource.plural}, which you may not list")
        for each in self._selectors.values():
            is_in_scope = namespace["name"] in each.namespaces or _matches(
                each.namespace_selector, get_map(namespace, "labels")
            )
            if is_in_scope and _matches(each.pods, labels):
                yield Harm(each.effect, f"have labels that {each.owner} selects")

    def check_priority(self, spec: Tree) -> Iterator[Harm]:
        """Takes the spec of an admitted pod."""
        priority = spec.get("priority", 0)
        lowest = min(self._priorities)
        if priority > lowest and spec.get("preemptionPolicy") != "Never":
            origin = f" from the class {spec['priorityClassName']}" if "priorityClassName" in spec else ""
            yield Harm(
                "scheduling",
                f"get the priority {priority}{origin}, so they can preempt {self._priorities[lowest]}",
            )

    def _read_priority_classes(self) -> list[str]:
        classes = list(self._list(_CLASSES))
        default = min((each["value"] for each in classes if each.get("globalDefault")), default=0)
        self._priorities[default] = "pods without a PriorityClass"
        for each in classes:
            self._priorities[each["value"]] = f"pods of the class {each['metadata']['name']}"
        return [
            each["metadata"]["name"]
            for each in classes
            if each["value"] <= default or each.get("preemptionPolicy") == "Never"
        ]

    def _add_pod(self, pod: Tree) -> None:
        if get_map(pod, "status").get("phase") in ("Succeeded", "Failed"):
            return
        spec = pod["spec"]
        home = pod["metadata"]["namespace"]
        name = f"the pod {home}/{pod['metadata']['name']}"
        self._priorities.setdefault(spec.get("priority", 0), name)
        terms = [
            *spec.get("topologySpreadConstraints", ()),
            *find_values(spec.get("affinity"), "podAffinityTerm"),
        ]
        for kind in ("podAffinity", "podAntiAffinity"):
            terms += get_map(spec, "affinity", kind).get("requiredDuringSchedulingIgnoredDuringExecution", ())
        for term in terms:
            scope = term.get("namespaceSelector")
            namespaces = term.get("namespaces") or ([home] if scope is None else [])
            owner = f"a scheduling rule of {name}"
            self._add(_Selector(owner, "scheduling", term.get("labelSelector"), namespaces, scope))

    def _add_policy(self, policy: Tree) -> None:
        home = policy["metadata"]["namespace"]
        owner = f"the NetworkPolicy {home}/{policy['metadata']['name']}"
        spec = get_map(policy, "spec")
        peers = [peer for key in ("from", "to") for each in find_values(spec, key) for peer in each]
        for each in (spec, *peers):
            if each.get("podSelector"):  # a rule for all pods is meant for newcomers too
                scope = each.get("namespaceSelector")
                self._add(
                    _Selector(owner, "neighbors", each["podSelector"], [home] if scope is None else [], scope)
                )

    def _read_namespace(self, namespace: str) -> None:
        for resource in _WITH_SELECTOR:
            for each in self._list(resource, namespace):
                selector = get_map(each, "spec").get("selector")
                if resource.version == "v1":  # its selectors are plain maps, and an empty one selects nothing
                    selector = {"matchLabels": selector} if selector else None
                owner = f"{resource.plural}/{each['metadata']['name']}"
                self._add(_Selector(owner, "neighbors", selector, [namespace]))

    def _add(self, selector: _Selector) -> None:
        """Keeps one of several equal selectors, such as those of a Deployment's pods."""
        key = [selector.effect, selector.pods, selector.namespaces, selector.namespace_selector]
        self._selectors.setdefault(msgspec.json.encode(key), selector)

    def _list_everywhere(self, resource: DiscoveredResource) -> Iterator[Tree]:
        yield from self._list(resource)
        if resource in self._forbidden and self._namespace:
            yield from self._list(resource, self._namespace)

    def _list(self, resource: DiscoveredResource, namespace: str = "") -> Iterator[Tree]:
        token = ""
        while True:
            path = f"{resource.build_path(namespace)}?limit=500&continue={quote(token, safe='')}"
            page = self._endpoint.call("GET", path, allowed=403)
            if page is None:
                self._forbidden.append(resource)
                return
            yield from page["items"]
            if not (token := page["metadata"].get("continue")):
                return


def _matches(selector: Tree | None, labels: Tree) -> bool:
    return selector is not None and matches_without_validation(
        msgspec.convert(selector, LabelSelector), labels
    )
