"""Installs an operator's manifests in an order that works although the operator does not run yet."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from functools import partial
from itertools import dropwhile, groupby
from typing import Any, Final, cast

from kube.api.types.core_v1 import Namespace
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cluster.cluster import Cluster
from kube.cluster.manifest_changes import describe_rejection
from kube.cluster.manifests import apply_to_new_store, read_manifests
from kube.operators.deployment import WEBHOOK_KINDS, Json, OperatorDeployment, get_api_group, get_field
from kube.operators.errors import OperatorError
from kube.sdk import manifest_reader
from kube.sdk.chart_changes import build_key, find_changes
from kube.sdk.client import Client
from kube.sdk.exports import Tree
from kube.sdk.rendering import Chart
from kube.sdk.sources import ManifestItem
lazy from kube.cluster.charts.releases import HELM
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

    def take_custom_resources(self, workload: Json) -> list[ManifestItem]:
        """Takes the objects of the installation's own CRDs, for ``apply_later``.

        If a chart has some, and follows the operator's ``workload``, all of it is taken. Its hooks may need them.
        """
        following = [each.tree for each in dropwhile(lambda each: each.tree is not workload, self._items)]
        waiting = [
            chart
            for chart, whole in self._charts.items()
            if whole.tree in following and self._can_wait(chart)
        ]
        wholes = [self._charts[each] for each in waiting]
        taken = [
            each
            for each in self._items
            if each in wholes or (each.chart not in waiting and self._is_custom_resource(each.tree))
        ]
        self._items = [each for each in self._items if each not in taken]
        return taken

    def _can_wait(self, chart: Chart) -> bool:
        """Charts of one release name must be installed in one step, or the later one would upgrade the other."""
        trees = [each.tree for each in chart.objects]
        has_crds = any(each["kind"] == "CustomResourceDefinition" for each in trees)
        shares_name = any(each.release == chart.release for each in self._charts if each is not chart)
        return not has_crds and not shares_name and any(map(self._is_custom_resource, trees))

    def _is_custom_resource(self, obj: Tree) -> bool:
        return get_api_group(cast("Json", obj)) in self._groups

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
        await self._drop_unserved_monitors()
        own = next((each.chart for each in self._items if each.tree is workload), None)
        webhooks = [each for each in self._items if workload is not None and each.type[1] in WEBHOOK_KINDS]
        late = [each for each in webhooks if each.chart is None]
        first = [each for each in self._items if each.chart not in self._charts and each not in late]
        restoring = []
        if own is not None and any(each.chart is own for each in webhooks):
            first.sort(key=partial(_is_of_release, own.release))
            restoring = self._ignore_failures_of_webhooks(own)
        for chart in self._charts:
            adapted = (each.tree for each in self._items if each.chart is chart)
            self._get_installed(chart).changes = find_changes((each.tree for each in chart.objects), adapted)
        with reporting_errors():
            await self._create_missing_namespaces(self.objects)
            await self._apply_items(first)
            for configuration, patch in restoring:
                await self.client.patch(configuration, patch, type="strategic", field_manager=HELM)
            if wait_for_pod is not None:
                await wait_for_pod()
            await self._apply_items(late)

    async def _drop_unserved_monitors(self) -> None:
        if _MONITORING in map(get_api_group, self.objects) and not await self._is_served(_MONITORING):
            dropped = self.take(lambda each: get_api_group(each) == _MONITORING)
            kinds = sorted({each.type[1] for each in dropped})
            self.notes.append(f"Not installed, because there is no CRD for them: {', '.join(kinds)}.")

    def _ignore_failures_of_webhooks(self, chart: Chart) -> list[tuple[Json, Json]]:
        """Lets Helm create the chart's custom resources without the operator. Returns the patches that undo it."""
        trees = [cast("Json", each.tree) for each in self._items if _is_of_release(chart.release, each)]
        patches = []
        if any(map(self._is_custom_resource, trees)):
            for tree in (each for each in trees if each["kind"] in WEBHOOK_KINDS and each.get("webhooks")):
                policies = [
                    {"name": each.get("name"), "failurePolicy": each.get("failurePolicy") or "Fail"}
                    for each in tree["webhooks"]
                ]
                patches.append((tree, {"webhooks": policies}))
                for each in tree["webhooks"]:
                    each["failurePolicy"] = "Ignore"
        return patches

    def _get_installed(self, rendered: Chart) -> Chart:
        chart = self._charts[rendered].chart
        assert chart is not None
        return chart

    async def apply_later(self, items: Sequence[ManifestItem]) -> None:
        """Applies what was taken before ``apply``. The objects of an installed chart join its release."""
        with reporting_errors():
            await self._create_missing_namespaces([cast("Json", each.tree) for each in items])
            for chart, group in groupby(
                items, key=lambda each: each.chart if each.chart in self._charts else None
            ):
                if chart is None:
                    await self._apply_items(list(group))
                else:
                    await self._complete_chart(self._get_installed(chart), list(group))

    async def _complete_chart(self, chart: Chart, previews: list[ManifestItem]) -> None:
        """Helm's rendering has the generated values that the chart's other objects have got."""
        items = [each._replace(tree=chart.left_out.get(build_key(each.tree), each.tree)) for each in previews]
        await self._apply_items([each for each in items if "pre" in each.hooks])
        await add_to_release(self.client, chart, [each for each in items if not each.hooks])
        await self._apply_items([each for each in items if each.hooks == ("post",)])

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


def _is_of_release(release: str, item: ManifestItem) -> bool:
    """Charts of one release name keep their order, because the user's Helm sees the first."""
    return item.chart is not None and item.chart.release == release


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
