"""Turns the objects of a manifest into templates, whose placeholders make each copy unique. Does no I/O."""

import re
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace
from typing import Any

from kube.bench.http.target import RUN_LABEL
from kube.bench.inputs.effects import CONFINED_KINDS, confine, ensure_map
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import (
    COPY,
    COPY_LABEL,
    CRD,
    PERIODIC_LABEL,
    RUN,
    Source,
    Tree,
    find_values,
    get_map,
)
from kube.scenarios.inputs.references import find_pod_labels_and_selectors, rewrite_references

_NAME_LABEL = "kubernetes.io/metadata.name"


class Copier:
    """Makes the objects of a workload, or of the setup, refer to each other under their new names."""

    def __init__(self, plan: Plan, sources: list[Source], run_id: str) -> None:
        self._plan = plan
        self._run_id = run_id
        self._namespaces = dict.fromkeys([*plan.namespaces, ""], plan.namespace or RUN)
        own = [each.name for each in sources if each.builtin_kind == "Namespace"]
        for name in own:
            self._namespaces[name] = f"{RUN}-{COPY}" + ("" if name == own[0] else f"-{name[:30].rstrip('-')}")
        self._names = {("Namespace", old): new for old, new in self._namespaces.items() if old}
        self._names |= {(each.kind, each.name): self._choose_name(each) for each in sources}
        self._unplaced = {
            (each.kind, self._names[each.kind, each.name]): self.get_namespace(each)
            for each in sources
            if not each.metadata.get("namespace") and not each.is_scaffolding
        }
        self._services = [each for each in sources if each.builtin_kind == "Service"]
        names = "|".join(re.escape(each.name) for each in self._services) or "(?!)"
        self._host_pattern = re.compile(
            rf"(?<![\w-])(?:([a-z0-9-]+)(-\d+\.))?({names})\.([a-z0-9-]+)(?=(\.svc\b)|:(\d+)|[^\w.-]|$)"
        )
        self.ambiguous_hosts: set[tuple[str, str]] = set()
        """The names such as ``db.prod`` that were left as they are, because ``prod`` need not be a namespace."""

    def get_namespace(self, source: Source) -> str:
        return self._namespaces[source.namespace] if source.is_namespaced else ""

    def _choose_name(self, source: Source) -> str:
        name = source.name
        if source.builtin_kind == "Namespace":
            return self._namespaces[name]
        if source.is_singleton or COPY in name:
            return name
        if source.kind == CRD:  # a CRD's name is its plural and its group
            return name.replace(".", f".{RUN}-{COPY}.", 1)
        if not source.is_namespaced:
            return f"{name}-{RUN}-{COPY}"
        if self._plan.namespace:  # web-0 may be another run's, or the pod of a StatefulSet
            return f"{name}-{self._run_id[-5:]}-{COPY}"
        return name if source.namespace else f"{name}-{COPY}"

    def build_tree(self, source: Source) -> Tree:
        """Returns the object without what a server assigns, and confined to the run."""
        tree: Tree = rewrite_references(self.rewrite_hosts(source.tree), "", self._names)
        name = self._choose_name(source)
        given = get_map(tree, "metadata")
        tree["metadata"] = {
            key: given[key] for key in ("labels", "annotations", "finalizers") if given.get(key)
        }
        tree["metadata"]["name"] = name
        if source.kind != "Node":
            tree.pop("status", None)
        copy = replace(source, tree=tree)
        if copy.builtin_kind == CRD and name != source.name:
            copy.spec["group"] = name.partition(".")[2]
        elif copy.builtin_kind == "Service":
            _remove_addresses(copy.spec)
        elif copy.builtin_kind == "Secret":
            self._rewrite_secret(tree)
        if not copy.is_custom:
            self._rewrite_other_references(copy)
        if self._needs_labels(source):
            self._add_labels(copy)
        return tree

    def rewrite_hosts(self, tree: Any) -> Any:
        """Returns a deep copy in which a name such as ``db.shop.svc`` leads to the copy's Service."""
        if isinstance(tree, dict):
            return {key: self.rewrite_hosts(value) for key, value in tree.items()}
        if isinstance(tree, list):
            return [self.rewrite_hosts(each) for each in tree]
        if isinstance(tree, str):
            return self._host_pattern.sub(self._rewrite_host, tree)
        return tree

    def _rewrite_host(self, found: re.Match[str]) -> str:
        stateful_set, ordinal, name, namespace, suffix, port = found.groups("")
        for each in self._services:
            # Charts often leave the namespace out of the Service, and still write it into host names.
            is_host = suffix or port in map(str, find_values(each.spec, "port"))
            home = each.metadata.get("namespace") or (namespace if is_host else each.namespace or "default")
            if (each.name, home) == (name, namespace):
                pod = self._names.get(("StatefulSet", stateful_set), stateful_set) + ordinal
                return f"{pod}{self._choose_name(each)}.{self.get_namespace(each)}"
        self.ambiguous_hosts.add((name, namespace))
        return found[0]

    def _rewrite_secret(self, tree: Tree) -> None:
        for key, value in get_map(tree, "data").items():
            with suppress(ValueError):  # it is binary
                text = b64decode(value or "").decode()
                if self._host_pattern.search(text):
                    ensure_map(tree, "stringData").setdefault(key, self.rewrite_hosts(text))

    def _rewrite_other_references(self, copy: Source) -> None:
        if policy := copy.spec.get("policyName"):  # the binding of an admission policy
            copy.spec["policyName"] = self._names.get((copy.kind.removesuffix("Binding"), policy), policy)
        # A manifest for `kubectl apply -n NAME` has that name only in references such as these.
        references = [(get_map(each).get("kind", ""), each) for each in copy.tree.get("subjects") or ()]
        references += [("Service", each) for each in find_values(copy.tree, "service")]
        for kind, each in references:
            if isinstance(get_map(each).get("namespace"), str) and RUN not in each["namespace"]:
                each["namespace"] = self._unplaced.get((kind, each.get("name")), each["namespace"])
        for selector in map(get_map, find_values(copy.tree, "namespaceSelector")):
            labels = get_map(selector, "matchLabels")
            if labels.get(_NAME_LABEL):
                labels[_NAME_LABEL] = self._rewrite_selected_namespace(labels[_NAME_LABEL])
            for each in map(get_map, selector.get("matchExpressions") or ()):
                if each.get("key") == _NAME_LABEL and each.get("values"):
                    each["values"] = [self._rewrite_selected_namespace(name) for name in each["values"]]

    def _rewrite_selected_namespace(self, name: str) -> str:
        """A NetworkPolicy that allows DNS means the real kube-system."""
        return name if name == "kube-system" else self._namespaces.get(name, name)

    def _needs_labels(self, source: Source) -> bool:
        """A plan that only times the requests for one pod or custom resource sends it as it was written."""
        plan = self._plan
        if plan.namespace or not source.is_namespaced or any(each.watch for each in plan.workloads.values()):
            return True
        is_alone = all(each is source or each.kind == CRD for each in plan.all_sources)
        return not (is_alone and (source.is_custom or source.kind == "Pod"))

    def _add_labels(self, copy: Source) -> None:
        plan = self._plan
        labels = {RUN_LABEL: RUN} if copy.is_singleton else {RUN_LABEL: RUN, COPY_LABEL: COPY}
        if copy.builtin_kind in CONFINED_KINDS:
            # With numbered names, one workload's webhook may be meant for the objects of another.
            has_namespaces = any(COPY in each for each in self._namespaces.values())
            confine(copy.tree, labels if has_namespaces else {RUN_LABEL: RUN}, RUN)
        ensure_map(copy.tree, "metadata", "labels").update(labels)
        if copy.is_custom:
            return
        if copy.kind == "CronJob":
            ensure_map(copy.pod, "metadata", "labels")[PERIODIC_LABEL] = "true"
        if copy.namespace or (copy.is_singleton and not plan.namespace):  # its selectors are limited already
            ensure_map(copy.pod, "metadata", "labels").update(labels)
            return
        for each in find_pod_labels_and_selectors(copy.tree):
            each.update(labels)
        if plan.namespace:
            selectors = list(
                find_values(get_map(copy.pod, "spec", "affinity", "podAntiAffinity"), "labelSelector")
            )
            if copy.kind == "NetworkPolicy":
                selectors.append(ensure_map(copy.tree, "spec", "podSelector"))
            if copy.spec.get("manualSelector"):  # a Job
                selectors.append(ensure_map(copy.spec, "selector"))
            for each in selectors:
                ensure_map(each, "matchLabels")[RUN_LABEL] = RUN


def _remove_addresses(spec: Tree) -> None:
    for port in spec.get("ports") or ():
        get_map(port).pop("nodePort", None)
    if spec.get("clusterIP") != "None":
        for key in ("clusterIP", "clusterIPs", "healthCheckNodePort"):
            spec.pop(key, None)
