"""Builds static pods from manifest files. Does no I/O.

Semantics: pkg/kubelet/config. A static pod runs independently of the API server. Its UID is a hash of its
manifest, so changing the file replaces the pod.
"""

from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.defaults.pod import default_pod_level_resources
from kube.api.helpers.pods import CONFIG_SOURCE_ANNOTATION, MIRROR_POD_ANNOTATION, PENDING
from kube.api.helpers.references import first_referenced_resource_type
from kube.api.helpers.taints import NO_EXECUTE, add_toleration
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Pod, PodStatus, Toleration
from kube.api.validation import validate
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import OwnerReference
from kube.client.manifest import parse_manifest_objects

CONFIG_HASH_ANNOTATION: Final = "kubernetes.io/config.hash"
MAX_SIZE: Final = 10 << 20


def read_static_pod(content: bytes, path: str, node: str) -> Pod:
    """Parses and validates a static pod manifest. Raises ValueError if it is invalid."""
    try:
        found = parse_manifest_objects(content, build_builtin_resource_table(), source=path)
    except ApiError as error:
        raise ValueError(str(error)) from None
    if len(found) != 1 or not isinstance(found[0], Pod):
        raise ValueError(f"{path} must contain exactly one Pod")
    pod = found[0]
    if not pod.metadata.name:
        raise ValueError("invalid pod: name is needed for the pod")
    if resource := first_referenced_resource_type(pod):
        raise ValueError(f"static pods may not reference {resource}")
    uid = pod.metadata.uid or sha256(f"{node}\0{path}\0".encode() + content).hexdigest()[:32]
    always = Toleration(operator="Exists", effect=NO_EXECUTE)
    pod = apply_defaults(
        replace(
            pod,
            metadata=replace(
                pod.metadata,
                name=f"{pod.metadata.name}-{node.lower()}",
                namespace=pod.metadata.namespace or "default",
                uid=uid,
                annotations={
                    **pod.metadata.annotations,
                    CONFIG_HASH_ANNOTATION: uid,
                    CONFIG_SOURCE_ANNOTATION: "file",
                },
            ),
            spec=replace(pod.spec, node_name=node, tolerations=add_toleration(pod.spec.tolerations, always)),
            status=PodStatus(phase=PENDING),
        )
    )
    pod = replace(pod, spec=default_pod_level_resources(pod.spec))
    if faults := validate(pod):
        raise ValueError(f"invalid pod: {'; '.join(map(str, faults))}")
    return pod


def build_mirror_pod(pod: Pod, node_uid: str) -> Pod:
    owner = OwnerReference(
        api_version="v1", kind="Node", name=pod.spec.node_name, uid=node_uid, controller=True
    )
    metadata = replace(
        pod.metadata,
        uid="",
        resource_version="",
        annotations={
            **pod.metadata.annotations,
            MIRROR_POD_ANNOTATION: pod.metadata.annotations[CONFIG_HASH_ANNOTATION],
        },
        owner_references=(owner,),
    )
    return replace(pod, metadata=metadata)


def is_mirror_of(mirror: Pod, pod: Pod) -> bool:
    """Returns whether the mirror pod matches this version of the static pod and is not being deleted."""
    shown = mirror.metadata.annotations.get(MIRROR_POD_ANNOTATION)
    return (
        shown == pod.metadata.annotations[CONFIG_HASH_ANNOTATION]
        and mirror.metadata.deletion_timestamp is None
    )
