"""The objects of a manifest, and the placeholders in them. Does no I/O."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from typing import Any

from kube.api.defaults.pod import default_pod
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Pod
from kube.apimachinery import serializer
from kube.apimachinery.config_files import ConfigFileError, Path

COPY = "$(BENCH_COPY)"
RUN = "$(BENCH_RUN)"
ARRIVAL = "$(BENCH_ARRIVAL)"
COPY_LABEL = "bench.kube-actors.dev/copy"
PERIODIC_LABEL = "bench.kube-actors.dev/periodic"
"""Marks the pods of CronJobs, which no request of the run has caused."""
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
    namespace: str = ""
    """Which of its copy's namespaces the object is in. It is empty with numbered names."""
    is_namespaced: bool = True
    is_singleton: bool = False
    """Whether it is created once under its own name, before the first step."""
    is_opaque: bool = False
    """Whether it is treated like a custom resource, although its kind is built in."""

    @property
    def kind(self) -> str:
        return str(self.tree["kind"])

    @property
    def group(self) -> str:
        return str(self.tree["apiVersion"]).rpartition("/")[0]

    @property
    def metadata(self) -> Tree:
        return get_map(self.tree, "metadata")

    @property
    def spec(self) -> Tree:
        return get_map(self.tree, "spec")

    @property
    def is_custom(self) -> bool:
        return self.is_opaque or ("." in self.group and self.group not in _list_builtin_groups())

    @property
    def builtin_kind(self) -> str:
        """Empty for a custom resource, whose kind may be called Service or Job too."""
        return "" if self.is_custom else self.kind

    @property
    def has_pods(self) -> bool:
        return self.builtin_kind in WITH_PODS

    @property
    def is_scaffolding(self) -> bool:
        """Whether it is a copy's namespace, or its default service account. A run waits for neither."""
        return self.builtin_kind == "Namespace" or (
            bool(self.namespace) and self.reference == "serviceaccount/default"
        )

    @property
    def reference(self) -> str:
        return f"{self.kind.lower()}/{self.name}"

    @property
    def pod(self) -> Tree:
        """The pod or the pod template, or an empty map."""
        if self.builtin_kind == "Pod":
            return self.tree
        if self.builtin_kind == "CronJob":
            return get_map(self.spec, "jobTemplate", "spec", "template")
        return get_map(self.spec, "template") if self.has_pods else {}

    @property
    def probe_delay(self) -> int:
        """The longest initial delay, in seconds, of the probes that a pod must pass to become ready."""
        spec = self.decode_pod().spec
        containers = (*spec.init_containers, *spec.containers)
        probes = [probe for each in containers for probe in (each.startup_probe, each.readiness_probe)]
        return max((each.initial_delay_seconds for each in probes if each), default=0)

    def decode_pod(self) -> Pod:
        try:
            return default_pod(serializer.decode(Pod, serializer.encode({"spec": get_map(self.pod, "spec")})))
        except serializer.DecodeError as error:
            raise self.error_at(("spec",), str(error)) from None

    def list_pvcs(self) -> list[Tree]:
        """Returns the PVC, or the templates from which the cluster creates PVCs."""
        if self.builtin_kind == "PersistentVolumeClaim":
            return [self.tree]
        if not self.pod:
            return []
        found = [
            *(self.spec.get("volumeClaimTemplates") or ()),
            *find_values(self.pod, "volumeClaimTemplate"),
        ]
        return [each for each in found if isinstance(each, dict)]

    def list_mounted_pvcs(self) -> list[str]:
        """Returns the names of the PVCs that must exist. A StatefulSet's template replaces the volume of its name."""
        replaced = [get_map(each, "metadata").get("name") for each in self.list_pvcs()]
        volumes = [each for each in self.decode_pod().spec.volumes if each.name not in replaced]
        return [each.persistent_volume_claim.claim_name for each in volumes if each.persistent_volume_claim]

    def build_dependency(self, tree: Tree, *, is_namespaced: bool = True) -> Source:
        """Returns an object that this one needs, but that the user did not write."""
        namespace = self.namespace if is_namespaced else ""
        return Source(tree, tree["metadata"]["name"], self.error_at, namespace, is_namespaced)


@cache
def _list_builtin_groups() -> set[str]:
    return {each.group for each in build_builtin_resource_table({"api/all": True})}


def build_tree(kind: str, name: str, version: str = "v1", **fields: Any) -> Tree:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def get_map(tree: Any, *path: str) -> Tree:
    """Returns the map at the path, or an empty one."""
    for key in path:
        tree = tree.get(key) if isinstance(tree, dict) else None
    return tree if isinstance(tree, dict) else {}


def find_values(tree: Any, field: str) -> Iterator[Any]:
    """Yields the values of all fields of this name, at any depth."""
    if isinstance(tree, dict):
        if tree.get(field) is not None:
            yield tree[field]
        tree = list(tree.values())
    if isinstance(tree, list):
        for each in tree:
            yield from find_values(each, field)


def measure_depth(tree: Any) -> int:
    """Returns how deeply maps and lists are nested, without recursion."""
    depth = 0
    level = [tree]
    while level := [each for each in level if isinstance(each, dict | list)]:
        depth += 1
        contents = [each.values() if isinstance(each, dict) else each for each in level]
        level = [item for each in contents for item in each]
    return depth


def get_storage_class(volume: Tree) -> str | None:
    """Takes a PVC or a PersistentVolume. None stands for the default class."""
    annotations = get_map(volume, "metadata", "annotations")
    name: str | None = annotations.get(
        "volume.beta.kubernetes.io/storage-class", get_map(volume, "spec").get("storageClassName")
    )
    return name


def count_kinds(sources: Iterable[Source]) -> str:
    """Returns a list such as ``Deployment (2), Service``."""
    ordered = sorted(sources, key=lambda each: not each.has_pods)
    counts = Counter(each.kind for each in ordered if not each.is_scaffolding)
    return ", ".join(kind if count == 1 else f"{kind} ({count})" for kind, count in counts.items())
