"""Builds the names, pods and PVCs for a StatefulSet's ordinals.

Modelled on pkg/controller/statefulset/stateful_set_utils.go.
"""

from typing import Final

from msgspec.structs import replace

from kube.api.types.apps_v1 import StatefulSet
from kube.api.types.core_v1 import (
    PersistentVolumeClaim,
    PersistentVolumeClaimVolumeSource,
    Pod,
    PodTemplateSpec,
    Volume,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.cache import memoize
from kube.controllers.framework.history import HASH_LABEL
from kube.controllers.framework.pod_control import pod_from_template

POD_NAME: Final = "statefulset.kubernetes.io/pod-name"
POD_INDEX: Final = "apps.kubernetes.io/pod-index"
MAX_ORDINAL_DIGITS: Final = 9


@memoize(16384)
def split_pod_name(name: str) -> tuple[str, int]:
    """Returns the StatefulSet's name and the ordinal, or ``("", -1)`` if the name does not end in a number."""
    parent, _, digits = name.rpartition("-")
    is_number = digits.isascii() and digits.isdecimal() and len(digits) <= MAX_ORDINAL_DIGITS
    return (parent, int(digits)) if is_number else ("", -1)


def is_named_after(stateful_set: StatefulSet, pod: Pod) -> bool:
    return split_pod_name(pod.metadata.name)[0] == stateful_set.metadata.name


def get_ordinal(stateful_set: StatefulSet, pod: Pod) -> int | None:
    """Returns the pod's ordinal, or None if its name is not the StatefulSet's name followed by a number."""
    return split_pod_name(pod.metadata.name)[1] if is_named_after(stateful_set, pod) else None


def desired_ordinals(stateful_set: StatefulSet) -> range:
    """Returns the ordinals that the StatefulSet should have."""
    spec = stateful_set.spec
    start = 0 if spec.ordinals is None else spec.ordinals.start
    return range(start, start + (1 if spec.replicas is None else spec.replicas))


def pvc_name(template: PersistentVolumeClaim, pod: str) -> str:
    """Returns the name of the PVC that the named pod gets from the template."""
    return f"{template.metadata.name}-{pod}"


def build_pvcs(stateful_set: StatefulSet, ordinal: int) -> dict[str, PersistentVolumeClaim]:
    metadata, selector = stateful_set.metadata, stateful_set.spec.selector
    matched = {} if selector is None else selector.match_labels
    return {
        template.metadata.name: replace(
            template,
            metadata=replace(
                template.metadata,
                name=pvc_name(template, f"{metadata.name}-{ordinal}"),
                namespace=metadata.namespace,
                labels={**template.metadata.labels, **matched},
            ),
        )
        for template in stateful_set.spec.volume_claim_templates
    }


def _add_pvc_volumes(
    stateful_set: StatefulSet, ordinal: int, volumes: tuple[Volume, ...]
) -> tuple[Volume, ...]:
    """Returns the PVC volumes of the pod with this ordinal, followed by ``volumes``. A volume with the same
    name as a PVC volume is dropped.
    """
    claims = build_pvcs(stateful_set, ordinal)
    if not claims:
        return volumes
    own = tuple(
        Volume(
            name=name,
            persistent_volume_claim=PersistentVolumeClaimVolumeSource(claim_name=claim.metadata.name),
        )
        for name, claim in claims.items()
    )
    return (*own, *(volume for volume in volumes if volume.name not in claims))


def build_pod(stateful_set: StatefulSet, template: PodTemplateSpec, revision: str, ordinal: int) -> Pod:
    """Builds the pod for an ordinal. ``revision`` is the name of the template's ControllerRevision."""
    name = f"{stateful_set.metadata.name}-{ordinal}"
    pod = pod_from_template(template, stateful_set)
    labels = {**pod.metadata.labels, POD_NAME: name, POD_INDEX: str(ordinal), HASH_LABEL: revision}
    spec = replace(
        pod.spec,
        hostname=name,
        subdomain=stateful_set.spec.service_name,
        volumes=_add_pvc_volumes(stateful_set, ordinal, pod.spec.volumes),
    )
    metadata: ObjectMeta = replace(pod.metadata, name=name, labels=labels)
    return replace(pod, metadata=metadata, spec=spec)


def has_identity_label(pod: Pod) -> bool:
    """Returns whether the pod has its pod-name label, which an adopted pod may lack."""
    return pod.metadata.labels.get(POD_NAME) == pod.metadata.name


def with_identity_labels(pod: Pod, ordinal: int) -> Pod:
    labels = {**pod.metadata.labels, POD_NAME: pod.metadata.name, POD_INDEX: str(ordinal)}
    return replace(pod, metadata=replace(pod.metadata, labels=labels))
