"""Reads the manifest of a workload that is not deployed yet, for ``--fit FILE``."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types.apps_v1 import DaemonSet, Deployment, DeploymentSpec
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import Namespace, Pod, PodTemplateSpec, Secret, ServiceAccount
from kube.apimachinery import serializer
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.simulation.scenario.inputs.manifest_files import read_manifests
from kube.simulation.scenario.inputs.manifests import has_pods
from kube.simulation.scenario.inputs.origin import SourceCluster, register_crd_resources
from kube.simulation.scenario.names import format_name_list, object_reference


def read_new_workload(path: Path, origin: SourceCluster) -> tuple[Any, list[Any], list[str]]:
    """Returns the file's workload, the objects to create before it, and notes for the user. Raises
    ConfigFileError.
    """

    def build_error(_: object, why: str) -> ConfigFileError:
        return ConfigFileError("--fit", 0, "", why)

    table = build_builtin_resource_table()
    register_crd_resources(table, origin.stored.values())
    found, undefined = read_manifests({(): str(path)}, Path(), table, build_error)
    objects = [obj for _, obj in found[()]]
    workloads = [obj for obj in objects if has_pods([obj])]
    if len(workloads) != 1 or isinstance(workloads[0], DaemonSet):
        has = format_name_list([*map(object_reference, workloads)]) or "none"
        raise build_error(
            (), f"{path} must have exactly one Deployment, StatefulSet, Job or Pod, but has {has}"
        )
    workload = _as_scalable(workloads[0])
    if (workload.spec.replicas or 0) < 0:
        raise build_error((), f"{path}: replicas must not be negative")
    known = {object_reference(obj) for obj in origin.stored.values()}
    if (name := object_reference(workload)) in known:
        raise build_error(
            (), f"the cluster has {name} already: ask with --fit {name}, or rename it in {path}"
        )
    others = [_without_values(obj) for obj in objects if obj is not workloads[0]]
    known |= {*map(object_reference, others), "namespace/default"}
    added = [obj for obj in _iter_prerequisites(workload) if object_reference(obj) not in known]
    notes = [f"Added {object_reference(obj)}, which neither the dump nor {path} has" for obj in added]
    notes += [f"Left out, because the dump has no CRD for it: {kind}" for kind in dict.fromkeys(undefined)]
    return workload, sorted([*added, *others], key=lambda obj: bool(obj.metadata.namespace)), notes


def _as_scalable(obj: Any) -> Any:
    """Returns the workload itself, or a Deployment of the same pods for a Pod, Job or CronJob."""
    meta = ObjectMeta(
        name=obj.metadata.name or obj.metadata.generate_name.rstrip("-"), namespace=obj.metadata.namespace
    )
    if not isinstance(obj, Pod | Job | CronJob):
        return replace(obj, metadata=replace(meta, labels=obj.metadata.labels))
    pod: Pod | PodTemplateSpec
    if isinstance(obj, Pod):
        pod, replicas = obj, 1
    else:
        job = obj.spec.job_template.spec if isinstance(obj, CronJob) else obj.spec
        pod, replicas = job.template, job.parallelism or 1
    selector = {"simulate.kube-actors.dev/fit": "true"}
    template = PodTemplateSpec(
        metadata=ObjectMeta(labels={**pod.metadata.labels, **selector}, annotations=pod.metadata.annotations),
        spec=replace(pod.spec, restart_policy="Always", active_deadline_seconds=None),
    )
    spec = DeploymentSpec(replicas=replicas, selector=LabelSelector(match_labels=selector), template=template)
    return Deployment(metadata=meta, spec=spec)


def _without_values(obj: Any) -> Any:
    """Empties a Secret, because ``--write-scenario`` saves the objects."""
    if not isinstance(obj, Secret):
        return obj
    meta = ObjectMeta(name=obj.metadata.name, namespace=obj.metadata.namespace)
    return Secret(metadata=meta, data=dict.fromkeys([*obj.data, *obj.string_data], b""))


def _iter_prerequisites(workload: Any) -> Iterator[Any]:
    namespace, account = workload.metadata.namespace, workload.spec.template.spec.service_account_name
    yield Namespace(metadata=ObjectMeta(name=namespace or "default"))
    if account not in ("", "default"):
        yield ServiceAccount(metadata=ObjectMeta(name=account, namespace=namespace))


def to_manifests(objects: Sequence[Any]) -> list[Mapping[str, Any]]:
    return [msgspec.json.decode(serializer.encode(obj)) for obj in objects]
