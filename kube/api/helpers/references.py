"""The names of the objects that pods and persistent volumes refer to. Source of the semantics: upstream's
``VisitPodSecretNames``, ``VisitPodConfigmapNames``, ``VisitPVSecretNames`` and ``HasAPIObjectReference``.
"""

from collections.abc import Iterator
from typing import Final

from kube.api.helpers.pods import iter_all_containers
from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import PersistentVolume, Pod, Volume

_SOURCES_WITH_SECRET_REF: Final = ("cephfs", "cinder", "flex_volume", "rbd", "scale_io", "iscsi", "storageos")
"""The kinds of volumes that have a ``secretRef``."""
_CSI_SECRETS: Final = ("node_publish_secret_ref", "node_stage_secret_ref", "node_expand_secret_ref")


def pod_secret_names(pod: Pod) -> Iterator[str]:
    spec = pod.spec
    for reference in spec.image_pull_secrets:
        yield reference.name
    for _, _, container in iter_all_containers(pod.spec):
        for source in container.env_from:
            if source.secret_ref is not None:
                yield source.secret_ref.name
        for variable in container.env:
            if variable.value_from is not None and variable.value_from.secret_key_ref is not None:
                yield variable.value_from.secret_key_ref.name
    for volume in spec.volumes:
        yield from _volume_secret_names(volume)


def _volume_secret_names(volume: Volume) -> Iterator[str]:
    if volume.secret is not None:
        yield volume.secret.secret_name
    elif volume.projected is not None:
        for source in volume.projected.sources:
            if source.secret is not None:
                yield source.secret.name
    elif volume.azure_file is not None:
        yield volume.azure_file.secret_name
    elif volume.csi is not None:
        if volume.csi.node_publish_secret_ref is not None:
            yield volume.csi.node_publish_secret_ref.name
    else:
        for kind in _SOURCES_WITH_SECRET_REF:
            held = getattr(volume, kind)
            if held is not None and held.secret_ref is not None:
                yield held.secret_ref.name


def pod_config_map_names(pod: Pod) -> Iterator[str]:
    for _, _, container in iter_all_containers(pod.spec):
        for source in container.env_from:
            if source.config_map_ref is not None:
                yield source.config_map_ref.name
        for variable in container.env:
            if variable.value_from is not None and variable.value_from.config_map_key_ref is not None:
                yield variable.value_from.config_map_key_ref.name
    for volume in pod.spec.volumes:
        if volume.config_map is not None:
            yield volume.config_map.name
        elif volume.projected is not None:
            for projected in volume.projected.sources:
                if projected.config_map is not None:
                    yield projected.config_map.name


def pod_pvc_names(pod: Pod) -> Iterator[str]:
    return (name for name, _ in iter_pod_pvcs(pod))


def pod_resource_claim_names(pod: Pod) -> Iterator[str]:
    """Yields the names of the pod's ResourceClaims, skipping those not yet generated from a template."""
    made = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
    for claim in pod.spec.resource_claims:
        name = claim.resource_claim_name or made.get(claim.name)
        if name:
            yield name
    extended = pod.status.extended_resource_claim_status
    if extended is not None:
        yield extended.resource_claim_name


def pv_secret_refs(volume: PersistentVolume) -> Iterator[tuple[str, str]]:
    """Yields the namespace and name of each Secret that a node needs for the volume."""
    spec = volume.spec
    home = spec.claim_ref.namespace if spec.claim_ref is not None else ""
    if spec.azure_file is not None:
        yield spec.azure_file.secret_namespace or home, spec.azure_file.secret_name
    sources = [getattr(spec, kind) for kind in _SOURCES_WITH_SECRET_REF]
    references = [source.secret_ref for source in sources if source is not None]
    if spec.csi is not None:
        references += [getattr(spec.csi, name) for name in _CSI_SECRETS]
    for reference in references:
        if reference is not None:
            yield reference.namespace or home, reference.name


def first_referenced_resource_type(pod: Pod) -> str:
    """Returns the first kind of API object that the pod refers to, such as "secrets", for use in an error
    message. Returns "" if the pod refers to none.
    """
    spec = pod.spec
    if spec.service_account_name:
        return "serviceaccounts"
    if any(pod_secret_names(pod)):
        return "secrets"
    if any(pod_config_map_names(pod)):
        return "configmaps"
    if spec.resource_claims:
        return "resourceclaims"
    for volume in spec.volumes:
        for kind, name in _RESOURCES_BY_VOLUME_SOURCE.items():
            if getattr(volume, kind) is not None:
                return name
        if volume.projected is not None:
            for source in volume.projected.sources:
                for kind, name in _RESOURCES_BY_PROJECTED_SOURCE.items():
                    if getattr(source, kind) is not None:
                        return name
    return ""


_RESOURCES_BY_VOLUME_SOURCE: Final = frozendict(
    {
        "csi": "csidrivers (via CSI volumes)",
        "glusterfs": "endpoints (via glusterFS volumes)",
        "persistent_volume_claim": "persistentvolumeclaims",
        "ephemeral": "persistentvolumeclaims (via ephemeral volumes)",
    }
)
_RESOURCES_BY_PROJECTED_SOURCE: Final = frozendict(
    {
        "service_account_token": "serviceaccounts (via projected volumes)",
        "cluster_trust_bundle": "clustertrustbundles",
        "pod_certificate": "podcertificates",
    }
)
