"""Watch caches and lists are counted under upstream's names."""

import re

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.storage.factory import StorageFactory
from kube.apiserver.storage.interface import ListOptions, Selection
from kube.base.metrics import Metrics


async def test_cache_metrics_count_lists_and_changes(store, clock, table):
    metrics = Metrics()
    factory = StorageFactory(store, clock, metrics=metrics)
    storage = factory.storage(table.get("", "v1", "configmaps"), {})

    async def create(name):
        obj = ConfigMap(metadata=ObjectMeta(name=name, namespace="default"))
        return await storage.create(f"/registry/configmaps/default/{name}".encode(), obj)

    try:
        await create("a")
        assert "watch_cache" not in metrics.render().decode()  # it has not started
        await storage.get_list(ListOptions())
        last = await create("b")
        selected = Selection(namespace="default", matches=lambda _: False)
        await storage.get_list(ListOptions(selection=selected))
        await storage.get_list(ListOptions(resource_version=str(last.revision), match="Exact"))
    finally:
        await factory.aclose()
    found = re.findall(
        r'^(?:apiserver_)?(\w+)\{group="",.*?\} (\S+)$', metrics.render().decode(), re.MULTILINE
    )
    expected = {
        "init_events_total": 1,
        "watch_cache_initializations_total": 1,
        "watch_cache_events_received_total": 1,
        "watch_cache_events_dispatched_total": 1,
        "watch_cache_resource_version": last.revision,
        "cache_list_total": 2,
        "cache_list_fetched_objects_total": 3,
        "cache_list_returned_objects_total": 1,
        "storage_list_total": 1,
        "storage_list_fetched_objects_total": 2,
        "storage_list_returned_objects_total": 2,
    }
    assert expected.items() <= {name: float(value) for name, value in found}.items()
