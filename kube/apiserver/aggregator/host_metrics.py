"""Serves functions of the host program as the metrics of external.metrics.k8s.io, unless an adapter is installed.

Each request calls the function, so nothing runs in the background. Paths and responses follow
kubernetes-sigs/custom-metrics-apiserver.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.resources.extension import EXTERNAL_METRICS, MetricValues
from kube.api.types.external_metrics_v1beta1 import ExternalMetricValue
from kube.apimachinery.errors import not_found, service_unavailable
from kube.apimachinery.labels import parse_label_selector
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.aggregator.rest import ExtensionServerRestHandler, Find
from kube.apiserver.external_metrics import MetricFunction
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import ResourceHandlers
from kube.apiserver.storage.interface import ListOptions, ListResult, StoredObjectVersion

_API_SERVICE: Final = f"{EXTERNAL_METRICS.version}.{EXTERNAL_METRICS.group}"


class ExternalMetricsRest:
    def __init__(
        self, functions: Mapping[str, MetricFunction], api_services: CachedObjectReader, find_server: Find
    ) -> None:
        self._functions = functions
        self._api_services = api_services
        self._find_server = find_server

    def iter_resources(self) -> Iterator[ResourceHandlers]:
        """In this API, each metric is a resource."""
        for number, name in enumerate(self._functions):
            # The first keeps the kind of the values, because kubectl prints no YAML for an unknown kind.
            resource = replace(EXTERNAL_METRICS, plural=name, place=name, has_own_kind=number > 0)
            yield ResourceHandlers(resource=resource, rest=self)

    async def list(self, ctx: RequestContext, options: ListOptions) -> ListResult:
        resource = ctx.resource
        if self._find_server(*resource.group_version) is not None:
            return await ExtensionServerRestHandler(self._find_server).list(ctx, options)
        # After a restart, an autoscaler may ask before the aggregator has seen the adapter.
        adapter = await self._api_services.get("", _API_SERVICE)
        if adapter is not None and adapter.spec.service is not None:
            raise service_unavailable(
                f"the APIService {_API_SERVICE} replaces external_metrics, but is not connected yet. "
                "A cluster connects to it only with listen="
            )
        name = resource.place.lower() if isinstance(resource, MetricValues) else resource.plural
        if name not in self._functions:
            raise not_found("external_metrics", name)
        selector = parse_label_selector(ctx.options.label_selector)
        now = time_from_unix_seconds(ctx.now)
        items = [
            ExternalMetricValue(metric_name=name, metric_labels=labels, timestamp=now, value=value)
            for labels, value in await self._functions[name].read(ctx.now)
            if selector.matches(labels)
        ]
        return ListResult(entries=[StoredObjectVersion(b"", 0, each) for each in items], resource_version="")
