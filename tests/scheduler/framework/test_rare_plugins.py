"""A rare plugin is made for the first pod that needs it, and takes its place in the profile's order."""

import random

from device_objects import uses
from scheduler_objects import node, pod
from volume_objects import claim, user

from kube.client.cache.lister import Lister
from kube.scheduler.scheduler import Scheduler


def test_plugins_for_volumes_come_with_the_first_claim():
    kinds = []
    core = Scheduler(random.Random(1), lister=lambda kind: kinds.append(kind.__name__) or Lister())
    framework = core.cycles["default-scheduler"].framework

    def names():
        return [plugin.name for plugin in framework.plugins if plugin.name.startswith("Volume")]

    core.pod_changed(None, user(), 0.0)
    assert not names()
    assert "PersistentVolume" not in kinds
    core.pod_changed(None, user("c"), 0.0)
    assert names() == ["VolumeRestrictions", "VolumeBinding", "VolumeZone"]
    assert "PersistentVolume" in kinds
    core.schedule_one(0.0)
    rejected = core.schedule_one(0.0).queued
    core.object_changed(None, claim("other"), 2.0)
    assert rejected.place == "unschedulable"


def test_cached_results_are_not_reused_after_plugins_are_added():
    core = Scheduler(random.Random(1))
    core.node_changed(None, node("a"), 0.0)
    core.pod_changed(None, pod("small", {"cpu": 1}, priority=0, node_name="a"), 0.0)
    for _ in range(2):
        important = pod("important", {"cpu": 4}, priority=10)
        core.pod_changed(None, important, 0.0)
        assert core.schedule_one(0.0).nominated == "a"
        core.pod_changed(important, None, 0.0)
        core.pod_changed(None, pod("with-device", **uses("claim")), 0.0)
