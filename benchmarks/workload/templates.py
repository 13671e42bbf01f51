"""Turns the objects of a manifest into templates, whose placeholders make each copy unique. Does no I/O."""

import re
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from benchmarks.workload.effects import CONFINED_KINDS, confine
from kube.apimachinery.config_files import ConfigFileError, Path
from kube.simulation.scenario.inputs.references import find_pod_labels_and_selectors, rewrite_references

COPY = "$(BENCH_COPY)"
RUN = "$(BENCH_RUN)"
ARRIVAL = "$(BENCH_ARRIVAL)"
COPY_LABEL = "bench.kube-actors.dev/copy"
RUN_LABEL = "bench.kube-actors.dev/run"
"""Marks the cluster-scoped objects of a run. Nothing without it is ever deleted outside the run's namespace."""
CRD = "CustomResourceDefinition"
SCALABLE = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
WITH_PODS = (*SCALABLE, "DaemonSet", "Job", "Pod")
Tree = dict[str, Any]


@dataclass(eq=False)
class Source:
    """An object as the user wrote it. ``error_at`` builds an error with the file and line of one of its fields."""

    tree: Tree
    name: str
    error_at: Callable[[Path, str], ConfigFileError]

    @property
    def kind(self) -> str:
        return self.tree["kind"]

    @property
    def is_custom(self) -> bool:
        return is_custom(self.tree["apiVersion"])

    @property
    def has_pods(self) -> bool:
        return self.kind in WITH_PODS and not self.is_custom

    @property
    def reference(self) -> str:
        return f"{self.kind.lower()}/{self.name}"


def is_custom(api_version: str) -> bool:
    group = api_version.rpartition("/")[0]
    return "." in group and not re.fullmatch(
        r"(\w+|rbac\.authorization|flowcontrol\.apiserver)\.k8s\.io", group
    )


def build_setup_tree(source: Source, namespaces: set[str], *, is_namespaced: bool) -> Tree:
    """Returns the object without what a server assigns. References to ``namespaces`` lead to the run's."""
    tree = rewrite_references(deepcopy(source.tree), "", {("Namespace", name): RUN for name in namespaces})
    given = tree.get("metadata") or {}
    metadata = {key: given[key] for key in ("labels", "annotations", "finalizers") if given.get(key)}
    tree["metadata"] = metadata | {"name": source.name}
    if source.kind in CONFINED_KINDS:
        confine(tree, {RUN_LABEL: RUN}, RUN)
    if not is_namespaced:
        tree["metadata"].setdefault("labels", {})[RUN_LABEL] = RUN
    if source.kind != "Node":
        tree.pop("status", None)
    spec = tree.get("spec") or {}
    if source.kind == "Service" and not source.is_custom:
        for port in spec.get("ports") or ():
            port.pop("nodePort", None)
        if spec.get("clusterIP") != "None":
            for key in ("clusterIP", "clusterIPs", "healthCheckNodePort"):
                spec.pop(key, None)
    return tree


def build_copy_trees(scopes: dict[Source, bool], namespaces: set[str], *, is_labelled: bool) -> list[Tree]:
    """Returns the objects of one copy, which refer to each other. ``scopes`` says which are namespaced."""
    names = {
        (each.kind, each.name): _name_copy(each, is_namespaced) for each, is_namespaced in scopes.items()
    }
    trees = []
    for source, is_namespaced in scopes.items():
        tree = rewrite_references(
            build_setup_tree(source, namespaces, is_namespaced=is_namespaced), "", names
        )
        name = names[source.kind, source.name]
        tree["metadata"]["name"] = name
        if source.kind == CRD:
            tree.setdefault("spec", {})["group"] = name.partition(".")[2]
        elif is_labelled and not source.is_custom:
            for labels in find_pod_labels_and_selectors(tree):
                labels[COPY_LABEL] = COPY
        trees.append(tree)
    return trees


def _name_copy(source: Source, is_namespaced: bool) -> str:
    if COPY in source.name:
        return source.name
    if source.kind == CRD:  # a CRD's name is its plural and its group
        return source.name.replace(".", f".{RUN}-{COPY}.", 1)
    return f"{source.name}-{COPY}" if is_namespaced else f"{source.name}-{RUN}-{COPY}"
