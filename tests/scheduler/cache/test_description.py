"""What the comparison of caches sees of a row."""

from kube.api.types.core_v1 import Node, NodeSpec, Taint
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scheduler.cache.cache import SchedulerCache
from tests.scheduler.cache.description import describe_row


def node(name, tainted_at):
    taint = Taint(key="node.kubernetes.io/unreachable", effect="NoExecute", time_added=tainted_at)
    return Node(metadata=ObjectMeta(name=name), spec=NodeSpec(taints=(taint,)))


def test_the_time_of_a_taint_is_no_difference():
    early, late = node("a", "2026-01-01T00:00:00Z"), node("b", "2026-01-01T00:00:05Z")
    one, other = SchedulerCache(), SchedulerCache()
    for cache, nodes in ((one, (early, late)), (other, (late, early))):
        for each in nodes:
            cache.put_node(each)
    for name in ("a", "b"):
        rows = [describe_row(cache.columns, cache.columns.row_of[name]) for cache in (one, other)]
        assert rows[0] == rows[1]
