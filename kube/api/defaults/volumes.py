"""Defaults of volumes and PVC specs.

Source of the semantics: pkg/apis/core/v1/defaults.go and the ``+default`` markers of core/v1.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.defaults.quantities import default_resource_list
from kube.api.helpers.images import default_pull_policy
from kube.api.types import core_v1 as v1

DEFAULT_MODE: Final = 0o644
TOKEN_EXPIRATION: Final = 3600
FILESYSTEM: Final = "Filesystem"

_EMPTY_DIR: Final = v1.EmptyDirVolumeSource()
SHARED_SOURCE_DEFAULTS: Final[Mapping[str, Default]] = frozendict(
    {
        "host_path": make_field_defaulter(type=""),
        "iscsi": make_field_defaulter(iscsi_interface="default"),
        "rbd": make_field_defaulter(pool="rbd", user="admin", keyring="/etc/ceph/keyring"),
        "azure_disk": make_field_defaulter(
            caching_mode="ReadWrite", fs_type="ext4", read_only=False, kind="Shared"
        ),
        "scale_io": make_field_defaulter(storage_mode="ThinProvisioned", fs_type="xfs"),
    }
)
"""The volume sources whose defaults are the same in pods and in persistent volumes."""

default_claim_spec: Final = make_field_defaulter(
    resources=make_field_defaulter(limits=default_resource_list, requests=default_resource_list),
    volume_mode=FILESYSTEM,
)
_FILE_MODE_DEFAULTER: Final = make_field_defaulter(default_mode=DEFAULT_MODE)
default_field_ref: Final = make_field_defaulter(api_version="v1")
_DOWNWARD_FILE: Final = make_field_defaulter(field_ref=default_field_ref)


_PROJECTION: Final = make_field_defaulter(
    service_account_token=make_field_defaulter(expiration_seconds=TOKEN_EXPIRATION),
    downward_api=make_field_defaulter(items=_DOWNWARD_FILE),
)


def _default_volume_projection(projection: v1.VolumeProjection) -> Any:
    """Applies defaults to one source of a projected volume. Nearly every pod has such sources and they rarely
    need defaults, so a quick check comes first.
    """
    token, downward = projection.service_account_token, projection.downward_api
    if token is not None and token.expiration_seconds is None:
        return _PROJECTION(projection)
    if downward is not None:
        for file in downward.items:
            if file.field_ref is not None and not file.field_ref.api_version:
                return _PROJECTION(projection)
    return projection


def _default_image_volume_source(source: v1.ImageVolumeSource) -> v1.ImageVolumeSource:
    return (
        source if source.pull_policy else replace(source, pull_policy=default_pull_policy(source.reference))
    )


SOURCE_DEFAULTERS: Final[Mapping[str, Default]] = frozendict(
    {
        "secret": _FILE_MODE_DEFAULTER,
        "config_map": _FILE_MODE_DEFAULTER,
        "projected": make_field_defaulter(
            sources=_default_volume_projection,
            default_mode=DEFAULT_MODE,
        ),
        "downward_api": make_field_defaulter(items=_DOWNWARD_FILE, default_mode=DEFAULT_MODE),
        "ephemeral": make_field_defaulter(
            volume_claim_template=make_field_defaulter(spec=default_claim_spec)
        ),
        "image": _default_image_volume_source,
        **SHARED_SOURCE_DEFAULTS,
    }
)

_MOST_COMMON_SOURCES: Final = ("config_map", "secret", "projected")
_ALL_SOURCES: Final = tuple(name for name in v1.Volume.__struct_fields__ if name != "name")


def default_volume(volume: v1.Volume) -> v1.Volume:
    """Applies the defaults of the volume's source, such as ``configMap``. Only one source gets defaults,
    because a volume with several sources fails validation anyway.
    """
    if volume.empty_dir is not None or volume.persistent_volume_claim is not None:
        return volume
    for name in _MOST_COMMON_SOURCES:
        source = getattr(volume, name)
        if source is not None:
            filled = SOURCE_DEFAULTERS[name](source)
            return volume if filled is source else replace(volume, **{name: filled})
    return _default_uncommon_volume_sources(volume)


def _default_uncommon_volume_sources(volume: v1.Volume) -> v1.Volume:
    for name, default in SOURCE_DEFAULTERS.items():
        source = getattr(volume, name)
        if source is not None and (filled := default(source)) is not source:
            return replace(volume, **{name: filled})
    if all(getattr(volume, name) is None for name in _ALL_SOURCES):
        return replace(volume, empty_dir=_EMPTY_DIR)
    return volume
