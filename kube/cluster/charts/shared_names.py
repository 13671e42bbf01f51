"""Gives each chart a release of its own, even if several charts have the same release name.

Another name would rename a chart's objects, and with a shared release Helm would delete those of the other chart. So
each release has a slot. Helm sees only the Secrets of one slot, which is 0 except during an installation.
"""

from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager
from itertools import count
from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.errors import ignoring_errors, is_already_exists
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.base.concurrency.offload import compute_in_thread
from kube.base.logging import USER, get_logger
from kube.cluster.charts.releases import HELM, Revision, build_ownership, list_revisions, name_revision
from kube.sdk.client import Client
from kube.sdk.rendering import Chart
from kube.sdk.sources import ManifestItem

_SLOT: Final = "kube-actors.dev/slot"
_HIDDEN: Final = "kube-actors"
"""The label ``owner`` of the Secrets that Helm does not see."""


@asynccontextmanager
async def using_own_release(
    client: Client, release: str, fingerprint: str, others: Collection[str]
) -> AsyncIterator[dict[str, str]]:
    """Yields the labels for new revisions. ``others`` has the fingerprints of the cluster's other charts."""
    revisions = await list_revisions(client, release, (HELM, _HIDDEN))
    installed = {_get_slot(each): each.fingerprint for each in revisions}
    own = [slot for slot, each in installed.items() if each == fingerprint]
    slot = own[0] if own else next(each for each in count() if installed.get(each) not in others)
    await _show_slot(client, release, revisions, slot)
    if not slot:
        yield {}
        return
    get_logger(USER).warning(
        f"Several charts have the release name {release}, and your own Helm sees only the first. "
        "To upgrade or uninstall another one, give its directory another name."
    )
    try:
        yield {_SLOT: str(slot)}
    finally:
        await _show_slot(client, release, await list_revisions(client, release, (HELM, _HIDDEN)), 0)


async def add_to_release(client: Client, chart: Chart, items: Iterable[ManifestItem]) -> None:
    """Creates objects as Helm would have, so that it upgrades and uninstalls them. Raises ApiError."""
    ownership = {"metadata": build_ownership(chart.release)}
    owned: list[Any] = [each._replace(tree=apply_merge_patch(dict(each.tree), ownership)) for each in items]
    if not owned:
        return
    await client.apply(owned, field_manager=HELM)
    fingerprint = await compute_in_thread(chart.compute_fingerprint)
    revisions = await list_revisions(client, chart.release, (HELM, _HIDDEN))
    if own := [each for each in revisions if each.fingerprint == fingerprint]:
        await client.update(own[-1].with_objects(each.tree for each in owned))


def _get_slot(revision: Revision) -> int:
    return int(revision.secret.metadata.labels.get(_SLOT, 0))


async def _show_slot(client: Client, release: str, revisions: list[Revision], shown: int) -> None:
    """Each Secret is copied before it is deleted, so the next call completes one that was interrupted."""
    for revision in sorted(revisions, key=lambda each: _get_slot(each) == shown):
        name, owner = name_revision(release, revision.number), HELM
        if (slot := _get_slot(revision)) != shown:
            name, owner = f"{name}.slot-{slot}", _HIDDEN
        old = revision.secret.metadata
        if old.labels["owner"] != owner:
            metadata = ObjectMeta(name=name, namespace=old.namespace, labels={**old.labels, "owner": owner})
            with ignoring_errors(is_already_exists):
                await client.create(replace(revision.secret, metadata=metadata))
            await client.delete(revision.secret)
