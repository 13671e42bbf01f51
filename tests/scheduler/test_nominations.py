"""Which nominations take room in the cache, and when."""

from scheduler_objects import node, pod

from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.nominations import Nominations


def test_after_hiding_no_nomination_counts():
    """Even if the pod that saw the cache last is the first nominated one of its priority."""
    cache = SchedulerCache()
    cache.put_node(node("a"))
    nominations = Nominations(cache)
    first, second = pod("first", priority=5), pod("second", priority=5)
    for each in (first, second):
        nominations.put(each, "a")
    nominations.assume_nominations_pod_must_respect(first)
    assert len(cache.columns.pods[0]) == 1
    nominations.remove_all_from_cache()
    assert not cache.columns.pods[0]
    nominations.assume_nominations_pod_must_respect(pod("third", priority=5))
    assert len(cache.columns.pods[0]) == 2
