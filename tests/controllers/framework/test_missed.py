"""Changes that a controller failed to handle, for kinds that come and go."""

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.framework.interface import Watch
from kube.controllers.framework.missed import WatchHandlerRetrier

ROW = build_builtin_resource_table().get("", "v1", "configmaps")


class WatchesAllKinds:
    def watches(self):
        return ()

    def watch_of(self, row):
        return Watch(row.gvr, keys=lambda _old, _new: ["key"])


def test_nothing_stays_of_a_kind_that_is_no_longer_served():
    changes = WatchHandlerRetrier(WatchesAllKinds(), None, None)
    changes.add_watch_for_new_kind(ROW)
    assert len(changes.watches) == 1
    changes.remove_watch(ROW)
    assert not changes.watches


async def test_a_missed_change_of_a_deleted_kind_does_not_reach_the_kind_that_is_defined_next():
    enqueued = []
    changes = WatchHandlerRetrier(WatchesAllKinds(), None, lambda key, _: enqueued.append(key))
    key = changes.record_failed_change(
        changes.add_watch_for_new_kind(ROW),
        None,
        ConfigMap(metadata=ObjectMeta(name="a", namespace="default")),
    )
    changes.remove_watch(ROW)
    changes.add_watch_for_new_kind(ROW)
    await changes.reconcile(key)
    assert enqueued == []
