"""Validates the volume sources of pods and PersistentVolumes.

Most of these drivers are no longer part of Kubernetes, but the API still accepts and validates their sources.

Source of the semantics: pkg/apis/core/validation.
"""

import posixpath
import re
from collections.abc import Mapping
from typing import Any, Final

from kube.api.types import core_v1
from kube.api.validation import checks
from kube.api.validation_base.field import Field
from kube.apimachinery import names

_HOST_PATH_TYPES: Final = (
    "",
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
)
# These regexes are kept as strings, because they are rarely used and compiling them would slow down startup.
_INITIATORS: Final = frozendict(
    {
        "iqn": r"iqn\.[0-9]{4}-[0-9]{2}\.([a-zA-Z0-9.-]+)(:[^,;*&$|\s]+)\Z",
        "eui": r"\Aeui.[a-zA-Z0-9]{16}\Z",
        "naa": r"\Anaa.[a-zA-Z0-9]{32}\Z",
    }
)
_CSI_DRIVER_MAX: Final = 63
_QUOBYTE_REGISTRY: Final = "must be a host:port pair or multiple pairs separated by commas"
_HOST_PORT: Final = r"(?:\[[^\[\]]*\]|[^:\[\]]*):[^:\[\]]*"
_ISCSI_PORTAL: Final = (
    "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is"
    " specified."
)


def make_required_fields_validator(*attributes: str) -> checks.Validator:
    """Returns a validator that only checks that the given fields are set."""

    def validate(source: Any, field: Field) -> None:
        field.require_attributes(source, *attributes)

    return validate


def validate_host_path(source: core_v1.HostPathVolumeSource, field: Field) -> None:
    if not source.path:
        field.child("path").required()
        return
    checks.validate_no_backsteps(source.path, field.child("path"))
    field.check_enum_attributes(source, type=_HOST_PATH_TYPES)


def validate_git_repo(source: core_v1.GitRepoVolumeSource, field: Field) -> None:
    field.require_attributes(source, "repository")
    checks.validate_local_descending_path(source.directory, field.child("directory"))


def validate_nfs(source: core_v1.NFSVolumeSource, field: Field) -> None:
    field.require_attributes(source, "server", "path")
    if not source.path.startswith("/"):
        field.child("path").report_invalid(source.path, "must be an absolute path")


def validate_gce_disk(source: core_v1.GCEPersistentDiskVolumeSource, field: Field) -> None:
    field.require_attributes(source, "pd_name")
    _validate_partition(source.partition, field)


def validate_aws_disk(source: core_v1.AWSElasticBlockStoreVolumeSource, field: Field) -> None:
    field.require_attributes(source, "volume_id")
    _validate_partition(source.partition, field)


def _validate_partition(partition: int, field: Field) -> None:
    if not 0 <= partition <= 255:
        field.child("partition").report_invalid(partition, names.range_error(1, 255))


def validate_iscsi(
    source: core_v1.ISCSIVolumeSource | core_v1.ISCSIPersistentVolumeSource, field: Field
) -> None:
    persistent = isinstance(source, core_v1.ISCSIPersistentVolumeSource)
    unknown = "must be valid format" if persistent else "must be valid format starting with iqn, eui, or naa"
    field.require_attributes(source, "target_portal")
    if not source.iqn:
        field.child("iqn").required()
    else:
        _validate_initiator(source.iqn, field.child("iqn"), unknown)
    _validate_lun(source.lun, field)
    if (source.chap_auth_discovery or source.chap_auth_session) and source.secret_ref is None:
        field.child("secretRef").required()
    if persistent and source.secret_ref is not None and not source.secret_ref.name:
        field.child("secretRef", "name").required()
    if source.initiator_name is not None:
        _validate_initiator(source.initiator_name, field.child("initiatorname"), unknown)


def _validate_initiator(name: str, field: Field, unknown: str) -> None:
    form = _INITIATORS.get(name[:3])
    if form is None:
        field.report_invalid(name, unknown)
    elif not re.search(form, name):
        field.report_invalid(name, "must be valid format")


def _validate_lun(lun: int, field: Field) -> None:
    if not 0 <= lun <= 255:
        field.child("lun").report_invalid(lun, names.range_error(0, 255))


def validate_iscsi_portal(
    source: core_v1.ISCSIVolumeSource | core_v1.ISCSIPersistentVolumeSource,
    volume_name: str,
    field: Field,
    bad_value: str,
) -> None:
    """Reports an error if initiatorName is set and ``<volume name>:<targetPortal>`` is longer than 64 characters."""
    if source.initiator_name is not None and len(f"{volume_name}:{source.target_portal}") > 64:
        field.report_invalid(bad_value, _ISCSI_PORTAL)


def validate_fc(source: core_v1.FCVolumeSource, field: Field) -> None:
    at = field.child("targetWWNs")
    if not source.target_wwns and not source.wwids:
        at.required("must specify either targetWWNs or wwids, but not both")
    if source.target_wwns and source.wwids:
        at.report_invalid(source.target_wwns, "targetWWNs and wwids can not be specified simultaneously")
    if source.target_wwns and source.lun is None:
        field.child("lun").required("lun is required if targetWWNs is specified")
    elif source.target_wwns and source.lun is not None:
        _validate_lun(source.lun, field)


def validate_glusterfs(
    source: core_v1.GlusterfsVolumeSource | core_v1.GlusterfsPersistentVolumeSource, field: Field
) -> None:
    field.require_attributes(source, "endpoints", "path")
    if not isinstance(source, core_v1.GlusterfsPersistentVolumeSource):
        return
    namespace, at = source.endpoints_namespace, field.child("endpointsNamespace")
    if namespace == "":
        at.report_invalid(namespace, "if the endpointnamespace is set, it must be a valid namespace name")
    elif namespace is not None:
        at.check(namespace, names.name_is_dns_label)


def validate_flocker(source: core_v1.FlockerVolumeSource, field: Field) -> None:
    if not source.dataset_name and not source.dataset_uuid:
        field.required("one of datasetName and datasetUUID is required")
    if source.dataset_name and source.dataset_uuid:
        field.report_invalid("resource", "datasetName and datasetUUID can not be specified simultaneously")
    if "/" in source.dataset_name:
        field.child("datasetName").report_invalid(source.dataset_name, "must not contain '/'")


def validate_quobyte(source: core_v1.QuobyteVolumeSource, field: Field) -> None:
    if not source.registry:
        field.child("registry").required(_QUOBYTE_REGISTRY)
    elif len(source.tenant) >= 65:
        field.child("tenant").required("must be a UUID and may not exceed a length of 64 characters")
    else:
        for pair in source.registry.split(","):
            if not re.fullmatch(_HOST_PORT, pair):
                field.child("registry").report_invalid(source.registry, _QUOBYTE_REGISTRY)
    field.require_attributes(source, "volume")


def validate_flex(
    source: core_v1.FlexVolumeSource | core_v1.FlexPersistentVolumeSource, field: Field
) -> None:
    field.require_attributes(source, "driver")
    for key in source.options:
        if f".{key.partition('/')[0].lower()}".endswith((".kubernetes.io", ".k8s.io")):
            field.child("options").key(key).report_invalid(
                key, "kubernetes.io and k8s.io namespaces are reserved"
            )


def validate_azure_file(
    source: core_v1.AzureFileVolumeSource | core_v1.AzureFilePersistentVolumeSource, field: Field
) -> None:
    field.require_attributes(source, "secret_name", "share_name")
    if isinstance(source, core_v1.AzureFilePersistentVolumeSource) and source.secret_namespace == "":
        field.child("secretNamespace").required()


_AZURE_CACHING: Final = ("None", "ReadOnly", "ReadWrite")
_AZURE_KINDS: Final = ("Dedicated", "Managed", "Shared")
_AZURE_MANAGED: Final = (
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}",
)
_AZURE_BLOB: Final = ("https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd",)


def validate_azure_disk(source: core_v1.AzureDiskVolumeSource, field: Field) -> None:
    field.require_attributes(source, "disk_name", "disk_uri")
    field.check_enum_attributes(source, caching_mode=_AZURE_CACHING)
    if source.kind is None:
        return
    field.check_enum_attributes(source, kind=_AZURE_KINDS)
    managed = source.kind == "Managed"
    if not source.disk_uri.startswith("/subscriptions/" if managed else "https://"):
        field.child("diskURI").add_not_supported_error(
            source.disk_uri, _AZURE_MANAGED if managed else _AZURE_BLOB, named=False
        )


def validate_cinder(
    source: core_v1.CinderVolumeSource | core_v1.CinderPersistentVolumeSource, field: Field
) -> None:
    field.require_attributes(source, "volume_id")
    _validate_secret_ref(source.secret_ref, field)


def validate_storageos(
    source: core_v1.StorageOSVolumeSource | core_v1.StorageOSPersistentVolumeSource, field: Field
) -> None:
    name, namespace = source.volume_name, source.volume_namespace
    field.child("volumeName").check_required(name, names.check_dns1123_label)
    if namespace:
        field.child("volumeNamespace").check(namespace, names.check_dns1123_label)
    _validate_secret_ref(source.secret_ref, field)


def _validate_secret_ref(
    reference: core_v1.LocalObjectReference | core_v1.SecretReference | core_v1.ObjectReference | None,
    field: Field,
) -> None:
    if reference is None:
        return
    field.child("secretRef").require_attributes(reference, "name")
    if not isinstance(reference, core_v1.LocalObjectReference) and not reference.namespace:
        field.child("secretRef", "namespace").required()


def validate_local_volume_source(source: core_v1.LocalVolumeSource, field: Field) -> None:
    if not source.path:
        field.child("path").required()
    else:
        checks.validate_no_backsteps(source.path, field.child("path"))


def validate_csi_driver_name(name: str, field: Field) -> None:
    if not name:
        field.required()
        if "1.35" in field.features:
            return
    field.check_max_bytes(name, _CSI_DRIVER_MAX)
    field.report_invalid(name, *names.check_dns1123_subdomain(name.lower()))


def validate_csi(source: core_v1.CSIVolumeSource, field: Field) -> None:
    validate_csi_driver_name(source.driver, field.child("driver"))
    reference = source.node_publish_secret_ref
    if reference is None:
        return
    if not reference.name:
        field.child("nodePublishSecretRef", "name").required()
    else:
        field.child("name").check(reference.name, names.name_is_dns_subdomain)


def validate_persistent_csi(source: core_v1.CSIPersistentVolumeSource, field: Field) -> None:
    validate_csi_driver_name(source.driver, field.child("driver"))
    field.require_attributes(source, "volume_handle")
    steps = ("controller_publish", "controller_expand", "node_publish", "node_expand")
    for at, reference in field.non_null_attributes_with_paths(
        source, *(f"{step}_secret_ref" for step in steps)
    ):
        at.child("name").check_required(reference.name, names.check_dns1123_subdomain)
        at.child("namespace").check_required(reference.namespace, names.check_dns1123_label)


def is_root_path(host_path: str) -> bool:
    """Returns whether the path normalizes to ``/``."""
    return bool(host_path) and posixpath.normpath(host_path) in ("/", "//")


SHARED_VALIDATORS: Final[Mapping[str, checks.Validator]] = frozendict(
    {
        "host_path": validate_host_path,
        "gce_persistent_disk": validate_gce_disk,
        "aws_elastic_block_store": validate_aws_disk,
        "nfs": validate_nfs,
        "iscsi": validate_iscsi,
        "glusterfs": validate_glusterfs,
        "flocker": validate_flocker,
        "rbd": make_required_fields_validator("monitors", "image"),
        "cinder": validate_cinder,
        "cephfs": make_required_fields_validator("monitors"),
        "quobyte": validate_quobyte,
        "fc": validate_fc,
        "flex_volume": validate_flex,
        "azure_file": validate_azure_file,
        "vsphere_volume": make_required_fields_validator("volume_path"),
        "photon_persistent_disk": make_required_fields_validator("pd_id"),
        "portworx_volume": make_required_fields_validator("volume_id"),
        "azure_disk": validate_azure_disk,
        "storageos": validate_storageos,
        "scale_io": make_required_fields_validator("gateway", "system", "volume_name"),
    }
)
"""Validators for the volume sources common to pods and PersistentVolumes, keyed by attribute name."""
