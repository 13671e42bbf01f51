"""Upstream's gauges that count PersistentVolumes and PVCs (pkg/controller/volume/persistentvolume/metrics)."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

from kube.api.helpers.volumes import BOUND, get_pvc_storage_class_name
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.base.metrics import Metrics
from kube.client.cache.lister import Lister

_PLUGINS: Final = frozendict(
    {
        "host_path": "kubernetes.io/host-path",
        "local": "kubernetes.io/local-volume",
        "nfs": "kubernetes.io/nfs",
        "iscsi": "kubernetes.io/iscsi",
        "fc": "kubernetes.io/fc",
    }
)
"""The plugin name for each non-CSI volume source."""


def _volume_plugin_name(volume: PersistentVolume) -> str:
    spec = volume.spec
    if spec.csi is not None:
        return f"kubernetes.io/csi:{spec.csi.driver}"
    return next((name for source, name in _PLUGINS.items() if getattr(spec, source) is not None), "N/A")


def _volume_metric_labels(volume: PersistentVolume) -> tuple[str]:
    return (volume.spec.storage_class_name,)


def _pvc_metric_labels(claim: PersistentVolumeClaim) -> tuple[str, str, str]:
    attributes = claim.spec.volume_attributes_class_name or ""
    return claim.metadata.namespace, get_pvc_storage_class_name(claim), attributes


def _count_by_labels(
    objects: Iterable[Any], labels: Callable[[Any], tuple[str, ...]], is_bound: bool | None
) -> list[tuple[tuple[str, ...], float]]:
    """Counts objects per label set. ``is_bound`` selects bound or unbound objects, and None selects all."""
    chosen = (each for each in objects if is_bound is None or (each.status.phase == BOUND) is is_bound)
    return list(Counter(map(labels, chosen)).items())


def register_volume_metrics(
    metrics: Metrics, volumes: Lister[PersistentVolume], claims: Lister[PersistentVolumeClaim]
) -> None:
    of_claims = ("namespace", "storage_class", "volume_attributes_class")
    table: Sequence[tuple[str, str, Any, Any, Sequence[str], bool | None]] = (
        (
            "total_pv_count",
            "Persistent volumes.",
            volumes,
            lambda volume: (_volume_plugin_name(volume), volume.spec.volume_mode or "Filesystem"),
            ("plugin_name", "volume_mode"),
            None,
        ),
        ("bound_pv_count", "Volumes with a claim.", volumes, _volume_metric_labels, ("storage_class",), True),
        (
            "unbound_pv_count",
            "Volumes without a claim.",
            volumes,
            _volume_metric_labels,
            ("storage_class",),
            False,
        ),
        ("bound_pvc_count", "Claims with a volume.", claims, _pvc_metric_labels, of_claims, True),
        ("unbound_pvc_count", "Claims without a volume.", claims, _pvc_metric_labels, of_claims, False),
    )
    for name, text, objects, labels_of, labels, is_bound in table:
        read = partial(_count_by_labels, objects, labels_of, is_bound)
        metrics.register_callback(f"pv_collector_{name}", text, read, labels=labels)
