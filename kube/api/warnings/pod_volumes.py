"""Warnings for pod volumes: removed drivers and overlapping file paths."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from kube.api.types import core_v1 as v1
from kube.api.validation_base.field import Field
from kube.api.warnings.common import warn_about_storage_size
from kube.apimachinery.gofmt import quote
from kube.base.cache import memoize

_REMOVED_DRIVERS: Final = (
    ("photon_persistent_disk", "photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"),
    ("git_repo", "gitRepo", "deprecated in v1.11, and disabled by default in v1.33+"),
    ("scale_io", "scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
    ("flocker", "flocker", "deprecated in v1.22, non-functional in v1.25+"),
    ("storageos", "storageOS", "deprecated in v1.22, non-functional in v1.25+"),
    ("quobyte", "quobyte", "deprecated in v1.22, non-functional in v1.25+"),
    ("glusterfs", "glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
    ("cephfs", "cephfs", "deprecated in v1.28, non-functional in v1.31+"),
    ("rbd", "rbd", "deprecated in v1.28, non-functional in v1.31+"),
)
"""The removed volume drivers, as (attribute, name in field paths, warning)."""

_MAX_OVERLAP_WARNINGS: Final = 200
"""The maximum number of overlap warnings per volume. More would not fit in a response."""

File = tuple[str, str]
"""A file in a volume, as (path, description of its source), such as ``("tls.key", 'Secret "web"')``."""


def warn_about_volumes(volumes: Sequence[v1.Volume], field: Field) -> None:
    for i, volume in enumerate(volumes):
        found: Sequence[str] = ()
        if volume.projected is not None:
            found = _cached_projected_volume_warnings(volume.projected)
        elif volume.config_map is not None:
            found = _overlapping_item_path_warnings(
                volume.config_map.items, "ConfigMap", volume.config_map.name
            )
        elif volume.secret is not None:
            found = _overlapping_item_path_warnings(volume.secret.items, "Secret", volume.secret.secret_name)
        elif volume.downward_api is not None:
            found = _overlapping_item_path_warnings(volume.downward_api.items, "DownwardAPI")
        elif volume.empty_dir is None and volume.host_path is None and volume.persistent_volume_claim is None:
            at = field.index(i)
            warn_about_removed_drivers(volume, at)
            claim = volume.ephemeral.volume_claim_template if volume.ephemeral is not None else None
            if claim is not None:
                warn_about_storage_size(
                    claim.spec.resources, at.child("ephemeral", "volumeClaimTemplate", "spec", "resources")
                )
        for text in found:
            field.warn(f"volume {quote(volume.name)} {text}", with_path=False)


def warn_about_removed_drivers(source: v1.Volume | v1.PersistentVolumeSpec, field: Field) -> None:
    for attribute, name, text in _REMOVED_DRIVERS:
        if getattr(source, attribute, None) is not None:
            field.child(name).warn(text)


def _overlapping_item_path_warnings(
    items: Sequence[v1.KeyToPath] | Sequence[v1.DownwardAPIVolumeFile], kind: str, name: str | None = None
) -> list[str]:
    if len(items) < 2:
        return []
    what = kind if name is None else f"{kind} {quote(name)}"
    return [
        f"({what}): overlapping paths: {overlap}"
        for overlap in islice(
            _find_overlapping_paths(_files_for_key_to_path_items(items)), _MAX_OVERLAP_WARNINGS
        )
    ]


def _cached_projected_volume_warnings(volume: v1.ProjectedVolumeSource) -> Sequence[str]:
    """Returns the warnings for a projected volume. The result is cached, because nearly every pod has the
    same projected token volume.
    """
    try:
        return _known_projected_warnings(volume)
    except TypeError:  # the volume has a label selector, which is unhashable and so can't be cached
        return _find_projected_volume_warnings(volume)


def _find_projected_volume_warnings(volume: v1.ProjectedVolumeSource) -> tuple[str, ...]:
    empty = ["(Projected) has no sources provided" for source in volume.sources if source == _NO_SOURCE]
    files = (file for source in volume.sources for file in _list_projected_source_files(source))
    return (
        *empty,
        *(
            f"(Projected): overlapping paths: {overlap}"
            for overlap in islice(_find_overlapping_paths(files), _MAX_OVERLAP_WARNINGS)
        ),
    )


_known_projected_warnings = memoize(256)(_find_projected_volume_warnings)


def _files_for_key_to_path_items(
    items: Iterable[v1.KeyToPath | v1.DownwardAPIVolumeFile], source: str = ""
) -> list[File]:
    return [(item.path, source) for item in items]


_NO_SOURCE: Final = v1.VolumeProjection()


def _list_projected_source_files(source: v1.VolumeProjection) -> list[File]:
    if source.config_map is not None:
        return _files_for_key_to_path_items(
            source.config_map.items, f"ConfigMap {quote(source.config_map.name)}"
        )
    if source.secret is not None:
        return _files_for_key_to_path_items(source.secret.items, f"Secret {quote(source.secret.name)}")
    if source.downward_api is not None:
        return _files_for_key_to_path_items(source.downward_api.items, "DownwardAPI")
    if source.service_account_token is not None:
        return [(source.service_account_token.path, "ServiceAccountToken")]
    if (bundle := source.cluster_trust_bundle) is not None:
        name = bundle.name if bundle.name is not None else bundle.signer_name or ""
        return [(bundle.path, f"ClusterTrustBundle {quote(name)}")]
    if (certificate := source.pod_certificate) is not None:
        return [
            (path, f"PodCertificate {what}")
            for path, what in (
                (certificate.certificate_chain_path, "chain"),
                (certificate.key_path, "key"),
                (certificate.credential_bundle_path, "credential bundle"),
            )
            if path
        ]
    return []


def _find_overlapping_paths(files: Iterable[File]) -> Iterator[str]:
    """Yields a message for each pair of overlapping paths: equal paths, or a path and one of its parent
    directories.
    """
    seen: list[File] = []
    root = _PathNode([], {})
    for name, source in files:
        path = name.rstrip("/")
        if not path:
            continue
        overlapping: list[int] = []
        place = root
        for part in path.split("/"):
            if part not in place.parts:
                place.parts[part] = _PathNode([], {})
            place = place.parts[part]
            overlapping += place.files
        for below in place.parts.values():
            overlapping += _iter_subtree_file_indexes(below)
        for index in sorted(overlapping):
            other, origin = seen[index]
            yield f"{_format_path_with_source(path, source)} with {_format_path_with_source(other, origin)}"
        place.files.append(len(seen))
        seen.append((path, source))


class _PathNode(NamedTuple):
    """A node in the tree of a volume's file paths."""

    files: list[int]
    """The indexes of the files with exactly this path."""
    parts: dict[str, _PathNode]


def _iter_subtree_file_indexes(folder: _PathNode) -> Iterator[int]:
    """Yields the indexes of the files whose path is ``folder`` or lies below it."""
    waiting = [folder]
    while waiting:
        found = waiting.pop()
        yield from found.files
        waiting += found.parts.values()


def _format_path_with_source(path: str, source: str) -> str:
    return f"{quote(path)} ({source})" if source else quote(path)
