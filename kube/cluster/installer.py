"""Installs manifests in their order: it applies objects, leaves charts to Helm, and issues webhooks' certificates."""

from collections.abc import Collection, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import groupby
from typing import Any, NamedTuple

from kube.api.helpers.stand_ins import (
    CERT_MANAGER,
    CERT_MANAGER_GROUP,
    INJECT_FROM_CERTIFICATE,
    INJECT_FROM_SECRET,
)
from kube.base.chance import SeededRandom
from kube.base.concurrency.offload import compute_in_thread
from kube.cluster.manifest_changes import identify
from kube.sdk.chart_hooks import Apply, apply_with_hooks, can_run_pods, is_process
from kube.sdk.client import Client
from kube.sdk.exports import get_map
from kube.sdk.lenient_apply import LenientApplyClient
from kube.sdk.manifest_reader import expand_charts, get_whole_chart, preview_upgrade
from kube.sdk.rendering import Chart
from kube.sdk.sources import KINDS_APPLIED_FIRST, ManifestItem
lazy from kube.cluster.certificates import CertManagerSetup
lazy from kube.cluster.charts.adoption import find_stored_object
lazy from kube.cluster.charts.helm import Connect
lazy from kube.cluster.charts.installation import ChartInstallation
lazy from kube.cluster.charts.shared_names import using_own_release


class OwnCluster(NamedTuple):
    """What an installation needs of a cluster in this process."""

    rng: SeededRandom
    controllers: Collection[str]
    connect: "Connect | None"  # noqa: UP037  # keeps the import lazy
    """None on virtual time, where no other program can reach the API server."""
    is_store_shared: bool


def find_connection(client: Client, own: OwnCluster | None) -> Connect | None:
    """Returns how Helm reaches the client's cluster, if it can."""
    if own is not None:
        return own.connect
    config = client._kubeconfig  # noqa: SLF001  # internal API
    return None if config is None else lambda: nullcontext(config)


class ManifestInstaller:
    """Installs manifests and charts in a cluster.

    - ``items``: all manifests, including those that a restart does not install again.
    - ``own``: None if the cluster does not run in this process.
    - ``unchanged``: the fingerprints of the charts that an earlier release of this project applied without Helm.
    """

    def __init__(
        self,
        client: Client,
        items: Sequence[ManifestItem],
        own: OwnCluster | None,
        unchanged: Collection[str] = (),
    ) -> None:
        self._client = client
        self._items = items
        self._own = own
        self._unchanged = unchanged
        self._certificates = None
        objects = expand_charts(items)
        if (own is None or CERT_MANAGER in own.controllers) and any(map(_needs_cert_manager, objects)):
            rng = SeededRandom.system() if own is None else own.rng
            self._certificates = CertManagerSetup(client, objects, rng, is_own=own is not None)

    async def waits_for_pods(self, items: Sequence[ManifestItem]) -> bool:
        """Returns whether a restart can install the items only after the cluster has started."""
        changed = [each for each in items if each.digest not in self._unchanged]
        objects = expand_charts(changed)
        for chart in filter(None, map(get_whole_chart, changed)):
            objects += await compute_in_thread(partial(preview_upgrade, chart))
        certificates = self._certificates
        return any(map(is_process, objects)) or (
            certificates is not None and certificates.waits_for_pods(objects)
        )

    async def install(self, items: Sequence[ManifestItem], apply: Apply) -> None:
        if self._certificates is not None:
            await self._certificates.inspect_cluster()
            apply = partial(self._certificates.apply, apply)
        if any(map(get_whole_chart, items)):
            await self._install_with_charts(items, apply)
        else:
            await apply_with_hooks(self._client, items, apply)
        await self._issue_certificates()

    async def _install_with_charts(self, items: Sequence[ManifestItem], apply: Apply) -> None:
        overrides = [
            each
            for chart in filter(None, map(get_whole_chart, items))
            for each in self._list_overrides(chart)
        ]
        items = [each for each in items if each not in overrides]
        shared = await self._create_prerequisites(items, apply)
        rest = [each for each in items if each.type not in KINDS_APPLIED_FIRST]
        for chart, group in groupby(rest, key=get_whole_chart):
            if chart is None:
                await apply_with_hooks(self._client, list(group), apply)
                continue
            await self._install_chart(chart, next(group), shared, apply)
            own_overrides: list[Any] = self._list_overrides(chart)
            await LenientApplyClient(self._client).apply(own_overrides, force=True)
            shared |= {identify(each.tree) for each in chart.objects}

    def _list_overrides(self, chart: Chart) -> list[ManifestItem]:
        """Returns the manifests that define an object of the chart again."""
        rendered = {identify(each.tree) for each in chart.objects if not each.hooks}
        return [each for each in self._items if each.chart is None and identify(each.tree) in rendered]

    async def _create_prerequisites(self, items: Sequence[ManifestItem], apply: Apply) -> set[str]:
        """Applies namespaces and CRDs first, even if a later chart defines them. Returns the IDs of those of charts."""
        needed: list[ManifestItem] = []
        used: set[tuple[str, str]] = set()
        for item in items:
            own = expand_charts([item])
            kinds = {(each.type[0].partition("/")[0], each.type[1]) for each in own}
            if (chart := get_whole_chart(item)) is not None:
                needed += (each for each in own if _is_needed_early(chart, each, used, kinds))
            used |= kinds
        missing = [each for each in needed if await find_stored_object(self._client, each) is None]
        await apply([*(each for each in items if each.type in KINDS_APPLIED_FIRST), *missing])
        return {identify(each.tree) for each in missing}

    async def _install_chart(self, chart: Chart, item: ManifestItem, shared: set[str], apply: Apply) -> None:
        client, own = self._client, self._own
        connect = find_connection(client, own)
        is_unchanged = item.digest in self._unchanged
        if connect is None:
            if not is_unchanged:
                await apply_with_hooks(client, chart.objects, apply)
            return
        if self._certificates is not None:
            await self._certificates.prepare(chart.objects)
        runs_pods = (own is None or "job" in own.controllers) and await can_run_pods(client)
        others = self._list_other_fingerprints(item)
        async with using_own_release(client, chart.release, item.digest, others) as labels:
            installation = ChartInstallation(client, item, connect, shared, labels, runs_pods=runs_pods)
            if own is None:
                await installation.install_on_other_cluster(self._issue_certificates)
            else:
                await installation.install(is_unchanged=is_unchanged, is_store_shared=own.is_store_shared)

    def _list_other_fingerprints(self, item: ManifestItem) -> set[str]:
        """On another cluster, only the earlier charts have releases that are ours."""
        charts = [each.digest for each in self._items if get_whole_chart(each)]
        if self._own is None:
            charts = charts[: charts.index(item.digest)]
        return set(charts) - {item.digest}

    async def _issue_certificates(self) -> None:
        if self._certificates is not None:
            await self._certificates.issue()


def _is_needed_early(
    chart: Chart, item: ManifestItem, used_before: set[tuple[str, str]], used_by_chart: set[tuple[str, str]]
) -> bool:
    """Helm creates a chart's namespaces after its hooks, and knows only the kinds of its directory ``crds``."""
    if item.hooks or item.type not in KINDS_APPLIED_FIRST:
        return False
    if item.type[1] == "Namespace":
        return True
    defined = get_map(item.tree, "spec").get("group"), get_map(item.tree, "spec", "names").get("kind")
    return defined in used_before or (defined in used_by_chart and not chart.is_in_crd_directory(item.tree))


def _needs_cert_manager(item: ManifestItem) -> bool:
    annotations = get_map(item.tree, "metadata", "annotations")
    asks_for_ca = INJECT_FROM_CERTIFICATE in annotations or INJECT_FROM_SECRET in annotations
    return asks_for_ca or item.type[0].startswith(f"{CERT_MANAGER_GROUP}/")
