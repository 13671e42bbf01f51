"""Reads the manifests of workloads that are not deployed yet, for ``--fit FILE``."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import Namespace, Pod, PodSpec, Secret, ServiceAccount
from kube.apimachinery import serializer
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scenarios.inputs.manifest_files import read_manifests
from kube.scenarios.inputs.manifests import has_pods
from kube.scenarios.inputs.origin import SourceCluster, register_crd_resources
from kube.scenarios.names import object_reference


def read_new_workloads(path: Path | str, origin: SourceCluster) -> tuple[list[Any], list[Any], list[str]]:
    """Returns the file's workloads, the objects to create before them, and notes for the user. Raises
    ConfigFileError.
    """

    def build_error(_: object, why: str) -> ConfigFileError:
        return ConfigFileError("--fit", 0, "", why)

    table = build_builtin_resource_table()
    register_crd_resources(table, origin.stored.values())
    found, undefined = read_manifests({(): str(path)}, Path(), table, build_error)
    objects = [obj for _, obj in found[()]]
    workloads = [_prepare_workload(obj) for obj in objects if has_pods([obj])]
    if not workloads:
        raise build_error((), f"{path} has no Deployment, StatefulSet, DaemonSet, Job, CronJob or Pod")
    known = {object_reference(obj) for obj in origin.stored.values()}
    names = list(map(object_reference, workloads))
    for name, workload in zip(names, workloads, strict=True):
        if count_replicas(workload) < 0:
            raise build_error((), f"{path}: replicas must not be negative")
        if name in known:
            raise build_error(
                (), f"the cluster has {name} already: ask with --fit {name}, or rename it in {path}"
            )
        if names.count(name) > 1:
            raise build_error((), f"{path} has {name} twice: rename one")
    others = [_without_values(obj) for obj in objects if not has_pods([obj])]
    known |= {*map(object_reference, others), "namespace/default"}
    needed = {object_reference(obj): obj for each in workloads for obj in _iter_prerequisites(each)}
    added = [obj for name, obj in needed.items() if name not in known]
    notes = [f"Added {object_reference(obj)}, which neither the dump nor {path} has" for obj in added]
    notes += [f"Left out, because the dump has no CRD for it: {kind}" for kind in dict.fromkeys(undefined)]
    return workloads, sorted([*added, *others], key=lambda obj: bool(obj.metadata.namespace)), notes


def _prepare_workload(obj: Any) -> Any:
    """Gives the workload a name. A CronJob becomes one of its Jobs, as with ``kubectl create job --from``."""
    name = obj.metadata.name or obj.metadata.generate_name.rstrip("-")
    meta = ObjectMeta(
        name=name,
        namespace=obj.metadata.namespace,
        labels=obj.metadata.labels,
        annotations=obj.metadata.annotations,
    )
    if isinstance(obj, CronJob):
        return Job(metadata=meta, spec=obj.spec.job_template.spec)
    return replace(obj, metadata=meta)


def count_replicas(workload: Any) -> int:
    """Returns the number of pods that the manifest wants at the same time."""
    count = (
        workload.spec.parallelism if isinstance(workload, Job) else getattr(workload.spec, "replicas", None)
    )
    limits = (1 if count is None else count, getattr(workload.spec, "completions", None))
    return min(each for each in limits if each is not None)


def scale_workload(workload: Any, count: int) -> list[Any]:
    """Returns the objects that run this many pods of the workload at the same time."""
    spec = workload.spec
    if isinstance(workload, Pod):
        names = (f"{workload.metadata.name}-copy-{number}" for number in range(1, count))
        return [
            workload,
            *(replace(workload, metadata=replace(workload.metadata, name=each)) for each in names),
        ]
    if isinstance(workload, Job):
        completions = None if spec.completions is None else max(count, spec.completions)
        return [
            replace(workload, spec=replace(spec, parallelism=count, completions=completions, suspend=None))
        ]
    if isinstance(workload, DaemonSet):
        return [workload]
    return [replace(workload, spec=replace(spec, replicas=count))]


def get_pod_spec(workload: Any) -> PodSpec:
    spec: PodSpec = workload.spec if isinstance(workload, Pod) else workload.spec.template.spec
    return spec


def _without_values(obj: Any) -> Any:
    """Empties a Secret, because ``--write-scenario`` saves the objects."""
    if not isinstance(obj, Secret):
        return obj
    meta = ObjectMeta(name=obj.metadata.name, namespace=obj.metadata.namespace)
    return Secret(metadata=meta, data=dict.fromkeys([*obj.data, *obj.string_data], b""))


def _iter_prerequisites(workload: Any) -> Iterator[Any]:
    namespace = workload.metadata.namespace
    account = get_pod_spec(workload).service_account_name
    yield Namespace(metadata=ObjectMeta(name=namespace or "default"))
    if account not in ("", "default"):
        yield ServiceAccount(metadata=ObjectMeta(name=account, namespace=namespace))


def to_manifests(objects: Sequence[Any]) -> list[Mapping[str, Any]]:
    return [msgspec.json.decode(serializer.encode(obj)) for obj in objects]
