"""The record of where a volume's files are, by which any node can tell a new volume from one that has lost them.

It is a condition of the PVC, because the Node authorizer lets a kubelet write nothing else of a volume.
"""

from typing import Final

from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.apimachinery.meta.accessor import find_condition

HAS_FILES: Final = "kube-actors.dev/HasFiles"
"""The condition's type. Its message is the location: ``HOST:PATH``, or one of the next two."""
TEMPORARY: Final = "a temporary directory"
UNKNOWN: Final = "an earlier directory"
FILES_MISSING: Final = "VolumeFilesMissing"
"""The reason of a pod's Event."""


def get_files_location(claim: PersistentVolumeClaim) -> str:
    """Returns an empty string if only simulated pods have mounted the volume."""
    condition = find_condition(claim.status.conditions, HAS_FILES)
    return "" if condition is None else condition.message


def list_volume_nodes(volume: PersistentVolume) -> set[str]:
    """Returns the nodes that the volume's affinity selects by their names."""
    affinity = volume.spec.node_affinity
    if affinity is None or affinity.required is None:
        return set()
    return {
        name
        for term in affinity.required.node_selector_terms or ()
        for each in (*term.match_expressions, *term.match_fields)
        if each.key in (HOSTNAME_LABEL, "metadata.name") and each.operator == "In"
        for name in each.values
    }


def describe_missing_files(claim: PersistentVolumeClaim, pod_name: str, how_to_restore: str) -> str:
    metadata = claim.metadata
    return (
        f"the files of the PersistentVolume {claim.spec.volume_name} are missing. "
        f"They were in {get_files_location(claim) or UNKNOWN}. To restore them, {how_to_restore}. "
        "To discard them, run this, and apply the PVC again with kubectl unless a StatefulSet creates it: "
        f"kubectl delete -n {metadata.namespace} pvc/{metadata.name} pod/{pod_name}"
    )
