"""Installs an operator's manifests in an order that works although the operator does not run yet."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from itertools import groupby
from typing import Any, Final, cast

from kube.api.types.core_v1 import Namespace
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.cluster.cluster import Cluster
from kube.cluster.manifest_changes import describe_rejection
from kube.cluster.manifests import apply_to_new_store, read_manifests
from kube.operators.deployment import WEBHOOK_KINDS, Json, OperatorDeployment, get_api_group, get_field
from kube.operators.errors import OperatorError
from kube.sdk import manifest_reader
from kube.sdk.chart_changes import find_changes
from kube.sdk.client import Client
from kube.sdk.rendering import Chart
from kube.sdk.sources import ManifestItem
lazy from kube.cluster.charts.releases import HELM, build_ownership
lazy from kube.cluster.charts.shared_names import add_to_release

_MONITORING: Final = "monitoring.coreos.com"
"""The manifests of kubebuilder and operator-sdk expect the Prometheus operator."""


class Installation:
    """The manifests that are not applied yet. The methods raise OperatorError."""

    def __init__(self, client: Client, items: Sequence[ManifestItem], own: Cluster | None = None) -> None:
        """``own`` is the client's cluster, if that runs on this event loop."""
        self._own = own
        self.notes: list[str] = []
        """What was done differently from what the manifests say."""
        self.client = client
        self._items: list[ManifestItem] = []
        self._charts: dict[Chart, ManifestItem] = {}
        """For each rendered chart, the item that Helm installs. It also holds the chart's place in ``_items``."""
        for chart, group in groupby(items, key=lambda each: each.chart):
            if chart is not None:
                self._charts[chart] = manifest_reader.defer_chart(Chart(chart.command))
                self._items.append(self._charts[chart])
            self._items += (each._replace(tree=deepcopy(dict(each.tree))) for each in group)
        self.custom_resources = {
            (get_field(each, "spec", "group"), get_field(each, "spec", "names", "plural"))
            for each in self.objects
            if each["kind"] == "CustomResourceDefinition"
        }
        """The group and the plural of each CRD."""
        self._groups = {group for group, _ in self.custom_resources}

    @classmethod
    async def read(cls, client: Client, source: Any, own: Cluster | None = None) -> Installation:
        with reporting_errors():
            return cls(client, [] if source is None else await read_manifests(source, client), own)

    @property
    def objects(self) -> list[Json]:
        """The caller may change these in place."""
        return [cast("Json", each.tree) for each in self._items]

    def is_of_chart(self, obj: Json) -> bool:
        return any(each.tree is obj and each.chart is not None for each in self._items)

    def add(self, obj: Json) -> None:
        self._items.append(ManifestItem(obj))

    def take(self, is_chosen: Callable[[Json], bool]) -> list[ManifestItem]:
        """Removes objects from the installation, and returns them."""
        taken = [each for each in self._items if is_chosen(cast("Json", each.tree))]
        self._items = [each for each in self._items if not is_chosen(cast("Json", each.tree))]
        return taken

    def take_custom_resources(self) -> list[ManifestItem]:
        """Takes the objects of the installation's own CRDs, for ``apply_later``."""
        return self.take(self._is_custom_resource)

    def _is_custom_resource(self, obj: Json) -> bool:
        return get_api_group(obj) in self._groups

    async def _is_served(self, group: str) -> bool:
        """Returns whether the manifests or the cluster have a CRD of this API group."""
        with reporting_errors():
            await self.client.learn_custom_resources()
        stored = self.client.resources.list_storage_version_resources()
        return group in self._groups or any(each.group == group for each in stored)

    async def apply(
        self, workload: Json | None = None, wait_for_pod: Callable[[], Any] | None = None
    ) -> None:
        """The webhooks of the operator in ``workload`` come last, because they could block the other objects.

        Unless a chart has them, they even follow ``wait_for_pod``.
        """
        if any(get_api_group(each) == _MONITORING for each in self.objects) and not await self._is_served(
            _MONITORING
        ):
            kinds = sorted(
                {each.type[1] for each in self.take(lambda each: get_api_group(each) == _MONITORING)}
            )
            self.notes.append(f"Not installed, because there is no CRD for them: {', '.join(kinds)}.")
        first, late = self._arrange(workload)
        with reporting_errors():
            await self._create_missing_namespaces(self.objects)
            await self._apply_items(first)
            if wait_for_pod is not None:
                await wait_for_pod()
            await self._apply_items(late)

    def _arrange(self, workload: Json | None) -> tuple[list[ManifestItem], list[ManifestItem]]:
        """Returns the two steps. Helm gets each chart with the changes that were made to its objects."""
        first = [each for each in self._items if each.chart not in self._charts]
        late = [each for each in first if workload is not None and each.type[1] in WEBHOOK_KINDS]
        first = [each for each in first if each not in late]
        for chart, whole in self._charts.items():
            items = [each for each in self._items if each.chart is chart]
            has_webhooks = any(each.type[1] in WEBHOOK_KINDS for each in items)
            if has_webhooks and any(each.tree is workload for each in items):
                blocked = [each for each in items if self._is_custom_resource(cast("Json", each.tree))]
                items = [each for each in items if each not in blocked]
                first.remove(whole)
                first += [*map(_add_ownership, blocked), whole]
            assert whole.chart is not None
            whole.chart.changes = find_changes(
                (each.tree for each in chart.objects), (each.tree for each in items)
            )
        return first, late

    async def apply_later(self, items: Sequence[ManifestItem]) -> None:
        """Applies objects that were taken before ``apply``. Those of a chart join its release."""
        with reporting_errors():
            await self._create_missing_namespaces([cast("Json", each.tree) for each in items])
            for chart, group in groupby(items, key=lambda each: None if each.hooks else each.chart):
                if chart is None:
                    await self._apply_items(list(group))
                else:
                    owned: list[Any] = list(map(_add_ownership, group))
                    await self.client.apply(owned, field_manager=HELM)
                    await add_to_release(self.client, self._charts[chart], [each.tree for each in owned])

    async def _apply_items(self, items: list[ManifestItem]) -> None:
        if not items:
            return
        if self._own is None:
            await apply_to_new_store(self.client, items)
        else:
            await self._own._install(items)  # noqa: SLF001  # internal API
        # Kubernetes serves a new kind only a moment later, and an operator that starts sooner may miss it.
        if problems := await self.client._kinds.wait_for_pending_crds():  # noqa: SLF001  # not public
            raise OperatorError("; ".join(problems))

    async def _create_missing_namespaces(self, objects: Sequence[Json]) -> None:
        """Many projects create theirs in a separate step of ``make deploy``."""
        used = (get_field(each, "metadata", "namespace") for each in objects)
        declared = [get_field(each, "metadata", "name") for each in objects if each["kind"] == "Namespace"]
        undeclared = {each for each in used if each and isinstance(each, str) and each not in declared}
        missing = [
            each
            for each in sorted(undeclared)
            if await self.client.get(Namespace, each, missing_ok=True) is None
        ]
        for name in missing:
            await self.client.create(Namespace(metadata=ObjectMeta(name=name)))
        if missing:
            self.notes.append(
                f"These namespaces were created, because the manifests use them: {', '.join(missing)}."
            )


def _add_ownership(item: ManifestItem) -> ManifestItem:
    """Helm refuses to upgrade or delete an object that does not name the release."""
    assert item.chart is not None
    return item._replace(
        tree=apply_merge_patch(dict(item.tree), {"metadata": build_ownership(item.chart.release)})
    )


async def wait_for_pod(client: Client, deployed: OperatorDeployment, seconds: float) -> None:
    """Raises OperatorError, which says why the operator's workload has no ready pod."""
    with reporting_errors():
        await client.wait_for(
            deployed.workload,
            lambda found: found.status.ready_replicas,
            namespace=deployed.namespace,
            timeout=seconds,
        )


def read_objects(source: Any) -> list[Json]:
    """Reads manifests without a cluster, and returns copies. Raises OperatorError."""
    with reporting_errors():
        return [deepcopy(dict(each.tree)) for each in manifest_reader.read_manifests(source)]


@contextmanager
def reporting_errors() -> Iterator[None]:
    """Turns what a mistake in the manifests causes into an OperatorError."""
    try:
        yield
    except ApiError as error:
        raise OperatorError(describe_rejection(error)) from None
    except (LookupError, OSError, ValueError) as error:  # includes TimeoutError
        raise OperatorError("\n".join((str(error), *getattr(error, "__notes__", ())))) from None
