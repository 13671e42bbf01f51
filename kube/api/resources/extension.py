"""Resources that extension servers commonly serve: their discovery documents and the metrics APIs."""

from typing import Final

from msgspec.structs import replace

from kube.api.resources.record import Resource


class _DiscoveryListPseudoResource(Resource, frozen=True, kw_only=True):
    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:  # noqa: ARG002  # this resource has no subresources
        return f"/apis/{namespace}/{name}"


RESOURCE_LIST: Final = _DiscoveryListPseudoResource(
    group="",
    version="v1",
    kind="APIResourceList",
    plural="apiresourcelists",
    singular="",
    list_kind="",
    namespaced=True,
    verbs=("get",),
    stored=False,
    storage_group="",
    storage_version="v1",
    storage_prefix="",
    type_reference="kube.apimachinery.meta.v1:APIResourceList",
)
"""A pseudo-resource that lets a client fetch ``/apis/GROUP/VERSION`` with an ordinary get. Pass the API group
as the namespace, and the version as the object name.
"""

POD_METRICS: Final = Resource(
    group="metrics.k8s.io",
    version="v1beta1",
    kind="PodMetrics",
    plural="pods",
    singular="",
    list_kind="PodMetricsList",
    namespaced=True,
    verbs=("get", "list"),
    stored=False,
    storage_group="metrics.k8s.io",
    storage_version="v1beta1",
    storage_prefix="",
    type_reference="kube.api.types.metrics_v1beta1:PodMetrics",
)

NODE_METRICS: Final = replace(
    POD_METRICS,
    kind="NodeMetrics",
    plural="nodes",
    list_kind="NodeMetricsList",
    namespaced=False,
    type_reference="kube.api.types.metrics_v1beta1:NodeMetrics",
)


def _to_metrics_v1_resource(resource: Resource) -> Resource:
    reference = f"kube.api.types.metrics_v1:{resource.kind}"
    return replace(resource, version="v1", storage_version="v1", type_reference=reference)


POD_METRICS_V1: Final = _to_metrics_v1_resource(POD_METRICS)
RESOURCE_METRICS: Final = (
    _to_metrics_v1_resource(NODE_METRICS),
    NODE_METRICS,
    POD_METRICS_V1,
    POD_METRICS,
)


class MetricValues(Resource, frozen=True, kw_only=True):
    """A pseudo-resource for fetching the values of one metric. ``place`` is the URL path after the namespace,
    such as ``pods/*/requests`` or ``queue_length``.
    """

    place: str = ""
    has_own_kind: bool = False

    @property
    def discovery_kind(self) -> str:
        """Each metric needs its own, because kubectl maps a resource to its kind and back."""
        return f"{self.kind}-{self.place}" if self.has_own_kind else self.kind

    @property
    def discovery_verbs(self) -> tuple[str, ...]:
        """Adapters don't announce ``list`` either, so tools that list every resource skip metrics."""
        return ("get",)

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:  # noqa: ARG002  # this URL does not contain the object's name
        return f"/apis/{self.group}/{self.version}/namespaces/{namespace}/{self.place}"


def _make_metrics_resource(group: str, version: str, type_reference: str) -> MetricValues:
    kind = type_reference.partition(":")[2]
    return MetricValues(
        group=group,
        version=version,
        kind=kind,
        plural="metrics",
        singular="",
        list_kind=f"{kind}List",
        namespaced=True,
        verbs=("list",),
        stored=False,
        storage_group=group,
        storage_version=version,
        storage_prefix="",
        type_reference=type_reference,
    )


# One Python type serves both versions. They differ only in fields that are not read here.
CUSTOM_METRICS: Final = tuple(
    _make_metrics_resource(
        "custom.metrics.k8s.io", version, "kube.api.types.custom_metrics_v1beta2:MetricValue"
    )
    for version in ("v1beta2", "v1beta1")
)
"""The two versions of the custom metrics API, newest first."""
EXTERNAL_METRICS: Final = _make_metrics_resource(
    "external.metrics.k8s.io", "v1beta1", "kube.api.types.external_metrics_v1beta1:ExternalMetricValue"
)

METRICS: Final = (*CUSTOM_METRICS, EXTERNAL_METRICS)
"""The custom and external metrics resources."""
