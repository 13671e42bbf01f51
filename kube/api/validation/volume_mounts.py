"""Validates a container's volume mounts and block devices.

Source of the semantics: pkg/apis/core/validation, KEP-3857 (recursive read-only mounts).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation.checks import validate_local_descending_path
from kube.api.validation_base.field import Field

_PROPAGATIONS: Final = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE_READ_ONLY_MODES: Final = ("Disabled", "Enabled", "IfPossible")


def validate_volume_mounts(
    container: v1.Container | v1.EphemeralContainer, volumes: Mapping[str, v1.Volume], field: Field
) -> None:
    """Validates a container's volume mounts. ``volumes`` holds the pod's valid volumes, by name."""
    seen: set[str] = set()
    devices = container.volume_devices
    device_names = {device.name for device in devices} if devices else ()
    device_paths = {device.device_path for device in devices} if devices else ()
    for i, mount in enumerate(container.volume_mounts):
        name, target = mount.name, mount.mount_path
        if not name:
            field.index(i).child("name").required()
        if name not in volumes:
            field.index(i).child("name").not_found(name)
        if not target:
            field.index(i).child("mountPath").required()
        if target in seen:
            field.index(i).child("mountPath").report_invalid(target, "must be unique")
        seen.add(target)
        if name in device_names:
            field.index(i).child("name").report_invalid(name, "must not already exist in volumeDevices")
        if target in device_paths:
            detail = "must not already exist as a path in volumeDevices"
            field.index(i).child("mountPath").report_invalid(target, detail)
        if mount.sub_path or mount.sub_path_expr:
            _validate_sub_path(mount, i, field)
        if mount.mount_propagation is not None:
            _validate_propagation(mount.mount_propagation, container.security_context, field)
        if mount.recursive_read_only is not None:
            _validate_recursive_read_only(mount, mount.recursive_read_only, field.child("recursiveReadOnly"))


def _validate_sub_path(mount: v1.VolumeMount, i: int, field: Field) -> None:
    if mount.sub_path:
        validate_local_descending_path(mount.sub_path, field.child("subPath"))
    if mount.sub_path_expr:
        if mount.sub_path:
            at = field.index(i).child("subPathExpr")
            at.report_invalid(mount.sub_path_expr, "subPathExpr and subPath are mutually exclusive")
        validate_local_descending_path(mount.sub_path_expr, field.child("subPathExpr"))


def _validate_propagation(propagation: str, context: v1.SecurityContext | None, field: Field) -> None:
    at = field.child("mountPropagation")
    at.check_enum(propagation, _PROPAGATIONS)
    if propagation == "Bidirectional" and not (context is not None and context.privileged):
        at.forbidden("Bidirectional mount propagation is available only to privileged containers")


def _validate_recursive_read_only(mount: v1.VolumeMount, recursive: str, field: Field) -> None:
    if recursive not in _RECURSIVE_READ_ONLY_MODES:
        field.add_not_supported_error(recursive, _RECURSIVE_READ_ONLY_MODES)
    elif recursive != "Disabled":
        if not mount.read_only:
            field.forbidden("may only be specified when readOnly is true")
        if mount.mount_propagation not in (None, "None"):
            field.forbidden("may only be specified when mountPropagation is None or not specified")


def validate_volume_devices(
    container: v1.Container | v1.EphemeralContainer, volumes: Mapping[str, v1.Volume], field: Field
) -> None:
    names: set[str] = set()
    targets: set[str] = set()
    mount_names = {mount.name for mount in container.volume_mounts}
    mount_paths = {mount.mount_path for mount in container.volume_mounts}
    for at, device in field.iter_items(container.volume_devices):
        at_name, at_path = at.child("name"), at.child("devicePath")
        name, target = device.name, device.device_path
        if not name:
            at_name.required()
        if name in names:
            at_name.report_invalid(name, "must be unique")
        _validate_block_volume(volumes.get(name), name, at_name)
        if not target:
            at_path.required()
        if target in targets:
            at_path.report_invalid(target, "must be unique")
        if ".." in target.split("/"):
            at_path.report_invalid(target, "can not contain backsteps ('..')")
        else:
            targets.add(target)
        if name in mount_names:
            at_name.report_invalid(name, "must not already exist in volumeMounts")
        if target in mount_paths:
            at_path.report_invalid(target, "must not already exist as a path in volumeMounts")
        if name:
            names.add(name)


def _validate_block_volume(volume: v1.Volume | None, name: str, field: Field) -> None:
    if volume is None:
        field.not_found(name)
    elif volume.persistent_volume_claim is None and volume.ephemeral is None:
        detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
        field.report_invalid(name, detail)
