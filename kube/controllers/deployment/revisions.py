"""Finds, builds and annotates a Deployment's ReplicaSets (deployment_util.go in pkg/controller/deployment)."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment, ReplicaSet, ReplicaSetSpec
from kube.api.types.core_v1 import PodTemplateSpec
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.controllers.deployment.arithmetic import (
    DESIRED_REPLICAS,
    MAX_REPLICAS,
    max_total_replicas,
    spec_replicas,
)
from kube.controllers.framework.template_hash import template_hash

HASH_LABEL: Final = "pod-template-hash"
REVISION: Final = "deployment.kubernetes.io/revision"
REVISION_HISTORY: Final = "deployment.kubernetes.io/revision-history"
MAX_HISTORY_LENGTH: Final = 2000
"""The maximum length of the revision-history annotation."""

MAX_NAME_LENGTH: Final = 253

UNLIMITED: Final = 2**31 - 1
"""The sentinel value for "no limit"."""

ANNOTATIONS_TO_SKIP: Final = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        REVISION,
        REVISION_HISTORY,
        DESIRED_REPLICAS,
        MAX_REPLICAS,
        "deprecated.deployment.rollback.to",
    }
)
"""The Deployment annotations that are not copied to its ReplicaSets."""


def strip_hash_label(template: PodTemplateSpec) -> PodTemplateSpec:
    labels = template.metadata.labels
    if HASH_LABEL not in labels:
        return template
    kept = {name: value for name, value in labels.items() if name != HASH_LABEL}
    return replace(template, metadata=replace(template.metadata, labels=kept))


def templates_equal_ignoring_hash(one: PodTemplateSpec, other: PodTemplateSpec) -> bool:
    """Returns whether two templates are equal, ignoring the pod-template-hash label."""
    return strip_hash_label(one) == strip_hash_label(other)


def sort_replica_sets_by_age(sets: Iterable[ReplicaSet]) -> list[ReplicaSet]:
    return sorted(sets, key=lambda each: (each.metadata.creation_timestamp or "", each.metadata.name))


def find_new_replica_set(deployment: Deployment, sets: Iterable[ReplicaSet]) -> ReplicaSet | None:
    template = strip_hash_label(deployment.spec.template)
    for each in sort_replica_sets_by_age(sets):
        if strip_hash_label(each.spec.template) == template:
            return each
    return None


def find_old_replica_sets(sets: Iterable[ReplicaSet], new: ReplicaSet | None) -> list[ReplicaSet]:
    return [each for each in sets if new is None or each.metadata.uid != new.metadata.uid]


def filter_active_replica_sets(sets: Iterable[ReplicaSet]) -> list[ReplicaSet]:
    return [each for each in sets if spec_replicas(each) > 0]


def get_revision(obj: ReplicaSet | Deployment) -> int:
    """Returns the revision annotation, or 0 if it is missing or not a number."""
    text = obj.metadata.annotations.get(REVISION, "")
    return int(text) if text.isdecimal() else 0


def next_revision(old: Iterable[ReplicaSet]) -> int:
    return max(map(get_revision, old), default=0) + 1


def build_replica_annotations(deployment: Deployment) -> dict[str, str]:
    return {
        DESIRED_REPLICAS: str(spec_replicas(deployment)),
        MAX_REPLICAS: str(max_total_replicas(deployment)),
    }


def with_replicas(replica_set: ReplicaSet, size: int, deployment: Deployment) -> ReplicaSet:
    """Returns the ReplicaSet with ``size`` replicas, and with the Deployment's size in its annotations."""
    wanted = build_replica_annotations(deployment)
    annotations = replica_set.metadata.annotations
    if replica_set.spec.replicas == size and wanted.items() <= annotations.items():
        return replica_set
    return replace(
        replica_set,
        metadata=replace(replica_set.metadata, annotations={**annotations, **wanted}),
        spec=replace(replica_set.spec, replicas=size),
    )


def new_replica_set_annotations(
    deployment: Deployment, known: Mapping[str, str], revision: int, *, exists: bool
) -> dict[str, str]:
    """Returns the annotations for the Deployment's newest ReplicaSet, given its current ones in ``known``."""
    own = deployment.metadata.annotations
    found = {**known, **{name: value for name, value in own.items() if name not in ANNOTATIONS_TO_SKIP}}
    text = known.get(REVISION, "")
    if not text or (text.isdecimal() and int(text) < revision):
        found[REVISION] = str(revision)
        if text:
            # A rollback reuses this ReplicaSet. Remember its previous revision number.
            found[REVISION_HISTORY] = _append_revision_history(known.get(REVISION_HISTORY, ""), text)
    if not exists:
        found |= build_replica_annotations(deployment)
    return found


def _append_revision_history(history: str, revision: str) -> str:
    if not history:
        return revision
    parts = [*history.split(","), revision]
    while len(parts) > 1 and len(",".join(parts)) > MAX_HISTORY_LENGTH:
        del parts[0]
    return ",".join(parts)


def with_updated_revision_annotations(
    deployment: Deployment, replica_set: ReplicaSet, revision: int
) -> ReplicaSet:
    """Returns the new ReplicaSet with up-to-date annotations and ``minReadySeconds``."""
    known = replica_set.metadata.annotations
    annotations = new_replica_set_annotations(deployment, known, revision, exists=True)
    seconds = deployment.spec.min_ready_seconds
    if annotations == known and replica_set.spec.min_ready_seconds == seconds:
        return replica_set
    return replace(
        replica_set,
        metadata=replace(replica_set.metadata, annotations=annotations),
        spec=replace(replica_set.spec, min_ready_seconds=seconds),
    )


def build_replica_set(deployment: Deployment, revision: int, size: int) -> ReplicaSet:
    """Builds the ReplicaSet for the Deployment's template. Its name ends with the template hash."""
    spec = deployment.spec
    name = template_hash(spec.template, deployment.status.collision_count)
    meta = spec.template.metadata
    template = replace(spec.template, metadata=replace(meta, labels={**meta.labels, HASH_LABEL: name}))
    selector = spec.selector or LabelSelector()
    return ReplicaSet(
        metadata=ObjectMeta(
            name=f"{deployment.metadata.name[: MAX_NAME_LENGTH - len(name) - 1]}-{name}",
            namespace=deployment.metadata.namespace,
            labels=template.metadata.labels,
            annotations=new_replica_set_annotations(deployment, {}, revision, exists=False),
            owner_references=(owner_reference(deployment),),
        ),
        spec=ReplicaSetSpec(
            replicas=size,
            min_ready_seconds=spec.min_ready_seconds,
            selector=replace(selector, match_labels={**selector.match_labels, HASH_LABEL: name}),
            template=template,
        ),
    )


def find_replica_sets_to_delete(deployment: Deployment, old: Sequence[ReplicaSet]) -> list[ReplicaSet]:
    """Returns the old ReplicaSets that exceed the history limit. ReplicaSets that still have pods or an
    outdated observedGeneration are kept.
    """
    limit = deployment.spec.revision_history_limit
    if limit is None or limit == UNLIMITED:
        return []
    kept = [each for each in old if each.metadata.deletion_timestamp is None]
    excess = len(kept) - limit
    if excess <= 0:
        return []
    kept.sort(
        key=lambda each: (get_revision(each), each.metadata.creation_timestamp or "", each.metadata.name)
    )
    return [
        each
        for each in kept[:excess]
        if each.status.replicas == 0
        and spec_replicas(each) == 0
        and each.metadata.generation <= each.status.observed_generation
    ]
