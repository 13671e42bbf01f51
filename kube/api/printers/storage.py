"""Printers for PersistentVolumes, PVCs, storage classes and CSI objects."""

from collections.abc import Callable, Collection, Iterable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS, default_class
from kube.api.helpers.volumes import STORAGE_CLASS
from kube.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    PLAIN_NAME,
    UNSET,
    Printer,
    Printers,
    column,
    make_printer,
    optional_field,
    printer_with_name_and_age,
)
from kube.api.types.storagemigration_v1 import StorageVersionMigration

_ACCESS_MODES: Final = (
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    ("ReadWriteOncePod", "RWOP"),
)


def _format_access_modes(modes: Collection[str]) -> str:
    return ",".join(short for mode, short in _ACCESS_MODES if mode in modes)


def _blank_unless_bound(value: Callable[[Any], str]) -> Callable[[Any], str]:
    """Wraps a cell function so that it returns an empty string for an unbound PVC."""
    return lambda obj: value(obj) if obj.spec.volume_name else ""


def _format_migrated_resource(obj: StorageVersionMigration) -> str:
    resource = obj.spec.resource
    return f"{resource.resource}.{resource.group}" if resource.group else resource.resource


def _migration_status(obj: StorageVersionMigration) -> str:
    states = ("Running", "Succeeded", "Failed")
    found = [each.type for each in obj.status.conditions if each.status == "True" and each.type in states]
    return found[-1] if found else "Unknown"


_CAPACITY: Final = ("Capacity", "Size of the volume.")
_MODES: Final = ("Access Modes", "How the volume may be mounted.")
_CLASSES: Final = (
    column(
        "StorageClass",
        "Class of the volume.",
        lambda obj: obj.metadata.annotations.get(STORAGE_CLASS, obj.spec.storage_class_name or ""),
    ),
    column(
        "VolumeAttributesClass",
        "Class of the attributes that can be changed.",
        optional_field("spec.volume_attributes_class_name"),
    ),
)
_STATUS: Final = column(
    "Status",
    "The phase.",
    lambda obj: "Terminating" if obj.metadata.deletion_timestamp else obj.status.phase,
)
_VOLUME_MODE: Final = column(
    "VolumeMode", "Filesystem or Block.", optional_field("spec.volume_mode"), wide=True
)

_STORAGE_CLASS_COLUMNS: Final = (
    column("Provisioner", "The program that makes volumes of the class.", "provisioner"),
    column(
        "ReclaimPolicy",
        "What happens to a volume when its claim is deleted.",
        optional_field("reclaim_policy", "Delete"),
    ),
    column(
        "VolumeBindingMode",
        "Whether a volume is made at once or for the first pod.",
        optional_field("volume_binding_mode", "Immediate"),
    ),
    column("AllowVolumeExpansion", "Whether claims may grow.", lambda obj: bool(obj.allow_volume_expansion)),
    AGE,
)


def _storage_class_list_printer(classes: Iterable[Any]) -> Printer:
    """Returns a printer that marks only the effective default StorageClass, even if several have the annotation."""
    default = default_class((each.metadata for each in classes), DEFAULT_STORAGE_CLASS)

    def format_name(obj: Any, _: float) -> str:
        return f"{default} (default)" if obj.metadata.name == default else str(obj.metadata.name)

    return make_printer(replace(NAME, cell=format_name), *_STORAGE_CLASS_COLUMNS)


PRINTERS: Final[Printers] = {
    ("", "PersistentVolume"): make_printer(
        NAME,
        column(*_CAPACITY, lambda obj: obj.spec.capacity.get("storage", "0")),
        column(*_MODES, lambda obj: _format_access_modes(obj.spec.access_modes)),
        column(
            "Reclaim Policy",
            "What happens to the volume when its claim is deleted.",
            "spec.persistent_volume_reclaim_policy",
        ),
        _STATUS,
        column(
            "Claim",
            "Namespace and name of the claim that is bound to it.",
            lambda obj: f"{claim.namespace}/{claim.name}" if (claim := obj.spec.claim_ref) else "",
        ),
        *_CLASSES,
        column("Reason", "Why the phase is Failed.", "status.reason"),
        AGE,
        _VOLUME_MODE,
    ),
    ("", "PersistentVolumeClaim"): make_printer(
        NAME,
        _STATUS,
        column("Volume", "The volume that is bound to it.", "spec.volume_name"),
        column(*_CAPACITY, _blank_unless_bound(lambda obj: obj.status.capacity.get("storage", "0"))),
        column(*_MODES, _blank_unless_bound(lambda obj: _format_access_modes(obj.status.access_modes))),
        *_CLASSES,
        AGE,
        _VOLUME_MODE,
    ),
    ("storage.k8s.io", "StorageClass"): replace(
        make_printer(NAME, *_STORAGE_CLASS_COLUMNS), of_list=_storage_class_list_printer
    ),
    ("storage.k8s.io", "VolumeAttributesClass"): printer_with_name_and_age(
        column("DriverName", "The CSI driver that is meant.", "driver_name")
    ),
    ("storage.k8s.io", "VolumeAttachment"): printer_with_name_and_age(
        column("Attacher", "The driver that attaches.", "spec.attacher", format_="name"),
        column("PV", "The volume.", optional_field("spec.source.persistent_volume_name", "")),
        column("Node", "The node that it is attached to.", "spec.node_name"),
        column("Attached", "Whether it is attached.", "status.attached", "boolean"),
    ),
    ("storage.k8s.io", "CSINode"): printer_with_name_and_age(
        column("Drivers", "Number of CSI drivers on the node.", lambda obj: len(obj.spec.drivers), "integer")
    ),
    ("storage.k8s.io", "CSIDriver"): printer_with_name_and_age(
        column(
            "AttachRequired",
            "Whether volumes are attached before they are mounted.",
            lambda obj: obj.spec.attach_required is not False,
            "boolean",
        ),
        column(
            "PodInfoOnMount",
            "Whether the driver gets information about the pod.",
            lambda obj: bool(obj.spec.pod_info_on_mount),
            "boolean",
        ),
        column(
            "StorageCapacity",
            "Whether the scheduler looks at the capacity left.",
            lambda obj: bool(obj.spec.storage_capacity),
            "boolean",
        ),
        column(
            "TokenRequests",
            "Audiences of the service account tokens that the driver gets.",
            lambda obj: (
                ",".join(each.audience for each in obj.spec.token_requests)
                if obj.spec.token_requests
                else UNSET
            ),
        ),
        column(
            "RequiresRepublish",
            "Whether mounts are renewed again and again.",
            lambda obj: bool(obj.spec.requires_republish),
            "boolean",
        ),
        column(
            "Modes",
            "Persistent, Ephemeral or both.",
            lambda obj: ",".join(obj.spec.volume_lifecycle_modes) or NONE,
        ),
    ),
    ("storagemigration.k8s.io", "StorageVersionMigration"): make_printer(
        PLAIN_NAME,
        column("Resource", "The resource whose objects are rewritten.", _format_migrated_resource),
        column("Status", "Running, Succeeded or Failed.", _migration_status),
    ),
}
