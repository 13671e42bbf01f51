"""Turns the objects of a chart that was applied without Helm, as by release 0.12.0, into revision 1 of a release.

``helm install`` would run the install hooks again, and generate new keys. The record that is written here instead
changes no object. It holds the stored values, because Helm computes the next upgrade's patches from it.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec

from kube.apimachinery.errors import ApiError, ignoring_errors, is_already_exists
from kube.apimachinery.managedfields.extract import extract_fields
from kube.apimachinery.time import time_from_unix_seconds
from kube.apimachinery.yaml import yaml_to_json
from kube.base.concurrency.offload import compute_in_thread
from kube.cluster.charts.releases import build_first_revision
from kube.sdk.client import Client
from kube.sdk.convert import to_dict
from kube.sdk.rendering import Chart, render
from kube.sdk.sources import ManifestItem
from kube.store.kv import Store

_KEY: Final = b"/kube-actors/charts"
"""Up to release 0.12.0, this mapped the fingerprints of charts, the last used last, to their objects' digests by ID."""
_INSTALLERS: Final = (("kube-actors", "Apply"), ("kube-up", "Update"), ("helm", "Apply"), ("helm", "Update"))


async def list_unchanged_fingerprints(store: Store, applied: Collection[str]) -> set[str]:
    """Returns those of the charts as an earlier release has left them. ``applied`` is its record of the manifests."""
    versions = await _read_versions(store)
    unchanged = set()
    for fingerprint, digests in versions.items():
        related = [each for each in versions.values() if each.keys() & digests.keys()]
        is_applied = all(digest in applied and name not in applied for name, digest in digests.items())
        # A start without the chart has dropped it from the record.
        was_left_out = not any(each.get(name) in applied for each in related for name in digests)
        if digests and (is_applied or (was_left_out and related[-1] is digests)):
            unchanged.add(fingerprint)
    return unchanged


async def forget_earlier_versions(store: Store, installed: set[str]) -> None:
    """Drops the versions that have one of these objects. From now on, a return to one of them is a change."""
    versions = await _read_versions(store)
    kept = {
        fingerprint: digests for fingerprint, digests in versions.items() if installed.isdisjoint(digests)
    }
    if kept != versions:
        await store.put(_KEY, msgspec.json.encode(kept))


async def _read_versions(store: Store) -> dict[str, dict[str, str]]:
    stored = (await store.range(_KEY)).kvs
    return msgspec.json.decode(stored[0].value, type=dict[str, dict[str, str]]) if stored else {}


async def find_stored_object(client: Client, item: ManifestItem) -> Any:
    with suppress(ApiError, LookupError):  # Helm reports a mistake, and may bring the object's CRD
        return await client.get(item.tree)
    return None


def was_installed(obj: Any) -> bool:
    """Returns whether an object comes from manifests or a chart, and not from a controller or kubectl."""
    return _find_installed_fields(obj) is not None


async def adopt_objects(
    client: Client, chart: Chart, items: Sequence[ManifestItem], labels: Mapping[str, str]
) -> None:
    """Records the stored ones among ``items``. Helm deletes those that a later upgrade does not render."""
    objects = []
    for item in items:
        if (obj := await find_stored_object(client, item)) is not None:
            tree = extract_fields(to_dict(obj), _find_installed_fields(obj) or {"f:kind": {}})
            metadata = {
                **tree.get("metadata", {}),
                "name": obj.metadata.name,
                "namespace": obj.metadata.namespace,
            }
            objects.append(tree | {"apiVersion": item.type[0], "kind": item.type[1], "metadata": metadata})
    described = {"metadata": await _show(chart, "chart"), "values": await _show(chart, "values")}
    now = time_from_unix_seconds(client.clock.now())
    with ignoring_errors(is_already_exists):  # another control plane was quicker
        await client.create(build_first_revision(chart.release, described, objects, labels, now))


def _find_installed_fields(obj: Any) -> Any:
    for each in obj.metadata.managed_fields:
        if (each.manager, each.operation) in _INSTALLERS and not each.subresource:
            return msgspec.json.decode(each.fields_v1)
    return None


async def _show(chart: Chart, part: str) -> Any:
    text, _ = await compute_in_thread(partial(render, ("helm", "show", part, chart.path)))
    return msgspec.json.decode(yaml_to_json(text, []))
