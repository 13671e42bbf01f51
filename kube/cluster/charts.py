"""Decides what a restart applies of a Helm chart.

A chart's output is not a function of its files: it may generate a password, and keep an existing one through
``lookup``. So an unchanged chart is left alone, and a changed one is rendered against the running API server, as
``helm upgrade`` does. The store has no copy of the output, which may contain Secrets. It only has the digest of each
object that a version of the chart has rendered.
"""

from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from typing import Final

import msgspec

from kube.apimachinery.errors import ApiError
from kube.base.concurrency.offload import compute_in_thread
from kube.base.private_files import private_temporary_directory
from kube.client.kubeconfig import kubeconfig
from kube.cluster.manifest_changes import compute_digest, identify
from kube.sdk.client import Client
from kube.sdk.manifest_reader import read_upgraded_chart
from kube.sdk.rendering import Chart
from kube.sdk.sources import ManifestItem
from kube.store.errors import NoSpaceError
from kube.store.kv import Store

Connect = Callable[[], AbstractAsyncContextManager[kubeconfig.Kubeconfig]]
"""Lets another program reach the API server for the duration of a block."""

_KEY: Final = b"/kube-actors/charts"
"""Maps the fingerprint of each recent version of a chart to the digests of its objects, by their IDs."""
_MAX_VERSIONS: Final = 64
_CRD: Final = ("apiextensions.k8s.io/v1", "CustomResourceDefinition")


async def resolve_charts(
    items: list[ManifestItem], client: Client, store: Store, applied: Collection[str], connect: Connect
) -> list[ManifestItem]:
    """Returns the objects to compare with ``applied``, the record of the earlier starts. Raises OSError if Helm fails."""
    charts = list(dict.fromkeys(each.chart for each in items if each.chart is not None))
    if not charts:
        return items
    stored = (await store.range(_KEY)).kvs
    before = msgspec.json.decode(stored[0].value, type=dict[str, dict[str, str]]) if stored else {}
    versions = dict(before)
    for chart in charts:
        own = [each for each in items if each.chart == chart]
        fingerprint = await compute_in_thread(chart.compute_fingerprint)
        digests = versions.pop(fingerprint, {})
        # An object that the record lacks has a generated name, or is rendered only if ``lookup`` finds nothing.
        known = [each for each in own if identify(each.tree) in digests]
        known = [each._replace(digest=digests[identify(each.tree)]) for each in known]
        if known and all(each.digest in applied and identify(each.tree) not in applied for each in known):
            own = known
        else:
            # A hook is also left by an installation that has failed at it.
            if await _is_any_installed(client, [each for each in own if not each.hooks]):
                await _create_missing_crds(client, items)
                own = await _render_against_server(chart, connect)
                # A start without the chart has dropped it from the record. Its Secrets may hold generated values.
                earlier = {version.get(name) for version in before.values() for name in digests}
                was_left_out = bool(digests) and earlier.isdisjoint(applied)
                own = [
                    each._replace(is_kept=await _is_any_installed(client, [each]))
                    if was_left_out and each.type == ("v1", "Secret") and not each.is_kept
                    else each
                    for each in own
                ]
            digests = {identify(each.tree): compute_digest(each) for each in own}
        versions[fingerprint] = digests
        items = _replace_items(items, chart, own)
    if versions != before:
        with suppress(NoSpaceError):
            await store.put(_KEY, msgspec.json.encode(dict(list(versions.items())[-_MAX_VERSIONS:])))
    return items


async def _is_any_installed(client: Client, items: list[ManifestItem]) -> bool:
    for each in items:
        with suppress(ApiError, LookupError):  # the apply reports a mistake, and may bring the object's CRD
            if each.type[1] != "Namespace" and each.type != _CRD and await client.get(each.tree):
                return True
    return False


async def _create_missing_crds(client: Client, items: list[ManifestItem]) -> None:
    """Helm fails if the server does not know a kind that the chart renders."""
    crds = [each.tree for each in items if each.type == _CRD]
    if missing := [each for each in crds if await client.get(each, missing_ok=True) is None]:
        await client.apply(missing)


async def _render_against_server(chart: Chart, connect: Connect) -> list[ManifestItem]:
    async with connect() as config:
        with private_temporary_directory() as folder:
            kubeconfig.write(folder / "kubeconfig", config)
            return await compute_in_thread(partial(read_upgraded_chart, chart, folder / "kubeconfig"))


def _replace_items(items: list[ManifestItem], chart: Chart, own: list[ManifestItem]) -> list[ManifestItem]:
    start = next(index for index, each in enumerate(items) if each.chart == chart)
    return [*items[:start], *own, *(each for each in items[start:] if each.chart != chart)]
