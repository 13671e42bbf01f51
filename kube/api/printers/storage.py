"""Printers for PersistentVolumes, PVCs, storage classes and CSI objects."""

from collections.abc import Callable, Collection, Iterable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.default_class import DEFAULT_STORAGE_CLASS, find_default_class_name
from kube.api.helpers.volumes import STORAGE_CLASS
from kube.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    PLAIN_NAME,
    UNSET,
    Printers,
    TablePrinter,
    build_column,
    make_optional_field_formatter,
    make_table_printer,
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


def _show_only_for_bound_pvc(value: Callable[[Any], str]) -> Callable[[Any], str]:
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
_ACCESS_MODES_HEADER: Final = ("Access Modes", "How the volume may be mounted.")
_CLASS_NAME_COLUMNS: Final = (
    build_column(
        "StorageClass",
        "Class of the volume.",
        lambda obj: obj.metadata.annotations.get(STORAGE_CLASS, obj.spec.storage_class_name or ""),
    ),
    build_column(
        "VolumeAttributesClass",
        "Class of the attributes that can be changed.",
        make_optional_field_formatter("spec.volume_attributes_class_name"),
    ),
)
_STATUS: Final = build_column(
    "Status",
    "The phase.",
    lambda obj: "Terminating" if obj.metadata.deletion_timestamp else obj.status.phase,
)
_VOLUME_MODE: Final = build_column(
    "VolumeMode", "Filesystem or Block.", make_optional_field_formatter("spec.volume_mode"), wide=True
)

_STORAGE_CLASS_COLUMNS: Final = (
    build_column("Provisioner", "The program that makes volumes of the class.", "provisioner"),
    build_column(
        "ReclaimPolicy",
        "What happens to a volume when its claim is deleted.",
        make_optional_field_formatter("reclaim_policy", "Delete"),
    ),
    build_column(
        "VolumeBindingMode",
        "Whether a volume is made at once or for the first pod.",
        make_optional_field_formatter("volume_binding_mode", "Immediate"),
    ),
    build_column(
        "AllowVolumeExpansion", "Whether claims may grow.", lambda obj: bool(obj.allow_volume_expansion)
    ),
    AGE,
)


def _storage_class_list_printer(classes: Iterable[Any]) -> TablePrinter:
    """Returns a printer that marks one StorageClass as the default, even if several have the default
    annotation.
    """
    default = find_default_class_name((each.metadata for each in classes), DEFAULT_STORAGE_CLASS)

    def format_name(obj: Any, _: float) -> str:
        return f"{default} (default)" if obj.metadata.name == default else str(obj.metadata.name)

    return make_table_printer(replace(NAME, cell=format_name), *_STORAGE_CLASS_COLUMNS)


PRINTERS: Final[Printers] = {
    ("", "PersistentVolume"): make_table_printer(
        NAME,
        build_column(*_CAPACITY, lambda obj: obj.spec.capacity.get("storage", "0")),
        build_column(*_ACCESS_MODES_HEADER, lambda obj: _format_access_modes(obj.spec.access_modes)),
        build_column(
            "Reclaim Policy",
            "What happens to the volume when its claim is deleted.",
            "spec.persistent_volume_reclaim_policy",
        ),
        _STATUS,
        build_column(
            "Claim",
            "Namespace and name of the claim that is bound to it.",
            lambda obj: f"{claim.namespace}/{claim.name}" if (claim := obj.spec.claim_ref) else "",
        ),
        *_CLASS_NAME_COLUMNS,
        build_column("Reason", "Why the phase is Failed.", "status.reason"),
        AGE,
        _VOLUME_MODE,
    ),
    ("", "PersistentVolumeClaim"): make_table_printer(
        NAME,
        _STATUS,
        build_column("Volume", "The volume that is bound to it.", "spec.volume_name"),
        build_column(
            *_CAPACITY, _show_only_for_bound_pvc(lambda obj: obj.status.capacity.get("storage", "0"))
        ),
        build_column(
            *_ACCESS_MODES_HEADER,
            _show_only_for_bound_pvc(lambda obj: _format_access_modes(obj.status.access_modes)),
        ),
        *_CLASS_NAME_COLUMNS,
        AGE,
        _VOLUME_MODE,
    ),
    ("storage.k8s.io", "StorageClass"): replace(
        make_table_printer(NAME, *_STORAGE_CLASS_COLUMNS), of_list=_storage_class_list_printer
    ),
    ("storage.k8s.io", "VolumeAttributesClass"): printer_with_name_and_age(
        build_column("DriverName", "The CSI driver that is meant.", "driver_name")
    ),
    ("storage.k8s.io", "VolumeAttachment"): printer_with_name_and_age(
        build_column("Attacher", "The driver that attaches.", "spec.attacher", format_="name"),
        build_column(
            "PV", "The volume.", make_optional_field_formatter("spec.source.persistent_volume_name", "")
        ),
        build_column("Node", "The node that it is attached to.", "spec.node_name"),
        build_column("Attached", "Whether it is attached.", "status.attached", "boolean"),
    ),
    ("storage.k8s.io", "CSINode"): printer_with_name_and_age(
        build_column(
            "Drivers", "Number of CSI drivers on the node.", lambda obj: len(obj.spec.drivers), "integer"
        )
    ),
    ("storage.k8s.io", "CSIDriver"): printer_with_name_and_age(
        build_column(
            "AttachRequired",
            "Whether volumes are attached before they are mounted.",
            lambda obj: obj.spec.attach_required is not False,
            "boolean",
        ),
        build_column(
            "PodInfoOnMount",
            "Whether the driver gets information about the pod.",
            lambda obj: bool(obj.spec.pod_info_on_mount),
            "boolean",
        ),
        build_column(
            "StorageCapacity",
            "Whether the scheduler looks at the capacity left.",
            lambda obj: bool(obj.spec.storage_capacity),
            "boolean",
        ),
        build_column(
            "TokenRequests",
            "Audiences of the service account tokens that the driver gets.",
            lambda obj: (
                ",".join(each.audience for each in obj.spec.token_requests)
                if obj.spec.token_requests
                else UNSET
            ),
        ),
        build_column(
            "RequiresRepublish",
            "Whether mounts are renewed again and again.",
            lambda obj: bool(obj.spec.requires_republish),
            "boolean",
        ),
        build_column(
            "Modes",
            "Persistent, Ephemeral or both.",
            lambda obj: ",".join(obj.spec.volume_lifecycle_modes) or NONE,
        ),
    ),
    ("storagemigration.k8s.io", "StorageVersionMigration"): make_table_printer(
        PLAIN_NAME,
        build_column("Resource", "The resource whose objects are rewritten.", _format_migrated_resource),
        build_column("Status", "Running, Succeeded or Failed.", _migration_status),
    ),
}
