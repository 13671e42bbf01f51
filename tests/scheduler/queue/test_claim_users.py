"""A change of a claim is compared with the pods that use the claim, not with all that wait."""

from msgspec.structs import replace
from scheduler_objects import pod

from kube.api.types.core_v1 import PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, Volume
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.status import SUCCESS, unresolvable
from kube.scheduler.plugins.queue_sort import PrioritySort
from kube.scheduler.queue.scheduling_queue import SchedulingQueue

EVENT = ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, ActionType.ADD)


def using(claim, found):
    source = PersistentVolumeClaimVolumeSource(claim_name=claim)
    return replace(
        found, spec=replace(found.spec, volumes=(Volume(name="data", persistent_volume_claim=source),))
    )


def test_only_users_of_a_claim_are_asked():
    asked = []

    def hint(waiting, *_):
        asked.append(waiting.metadata.name)
        return False

    hints = {"Volumes": (ClusterEventWithHint(EVENT, hint, lambda *_: True),)}
    queue = SchedulingQueue(PrioritySort().sort_key, lambda _: SUCCESS, {"default-scheduler": hints})
    pods = {name: pod(name) for name in "abc"}
    for name, each in pods.items():
        queue.add(using(f"claim-{name}", each), 0.0)
        queue.add_unschedulable(queue.pop(0.0), frozenset({"Volumes"}), 0.0)

    def add(claim):
        asked.clear()
        metadata = ObjectMeta(name=claim, namespace=pod().metadata.namespace)
        queue.requeue_pods_for_event(EVENT, None, PersistentVolumeClaim(metadata=metadata), 0.0)
        return asked

    assert add("claim-b") == ["b"]
    queue.update(using("claim-c", pods["b"]), (), 0.0)
    assert not add("claim-b")
    assert add("claim-c") == ["c", "b"]
    queue.delete(pods["b"].metadata.uid)
    assert add("claim-c") == ["c"]


def test_pods_that_a_plugin_keeps_out_are_not_asked_about_what_cannot_help_them():
    asked = []
    hint = ClusterEventWithHint(EVENT, lambda waiting, *_: asked.append(waiting), helps_gated=False)
    queue = SchedulingQueue(
        PrioritySort().sort_key,
        lambda _: unresolvable("no claim").said_by("Volumes"),
        {"default-scheduler": {"Volumes": (hint,)}},
    )
    queue.add(pod("a"), 0.0)
    queue.requeue_pods_for_event(EVENT, None, PersistentVolumeClaim(), 0.0)
    assert not asked
