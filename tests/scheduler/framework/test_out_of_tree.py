"""Plugins of an embedding program: per node, without vectors, at every point."""

import random

import pytest
from msgspec.structs import replace
from scheduler_objects import node, pod, preemption, reasons

from kube.scheduler.framework.profile import DEFAULT_PLUGINS, Profile
from kube.scheduler.framework.status import SUCCESS, Code, Status, unschedulable
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.scheduler import BindPodInstruction, Scheduler, SchedulingFailureReport


class OddOnly:
    """Fits nodes with an odd number; likes high numbers."""

    name = "OddOnly"

    def filter(self, state, pod, node):
        return SUCCESS if int(node.node.metadata.name[1:]) % 2 else unschedulable("node(s) were even")

    def score(self, state, pod, node):
        return int(node.node.metadata.name[1:])


class Hold:
    """Reserves, and rejects at Permit."""

    name = "Hold"

    def __init__(self):
        self.calls = []

    def reserve(self, state, pod, node_name):
        self.calls.append(("reserve", node_name))
        return SUCCESS

    def unreserve(self, state, pod, node_name):
        self.calls.append(("unreserve", node_name))

    def permit(self, state, pod, node_name):
        return unschedulable("not today"), 0.0


class Rescue:
    name = "Rescue"

    def post_filter(self, state, pod, rejected):
        return None, Status(Code.UNSCHEDULABLE, ("preemption: nobody leaves.",))


def scheduler(plugin, weight=1, nodes=6):
    profile = Profile(plugins={**DEFAULT_PLUGINS, plugin.name: weight})
    made = Scheduler(
        random.Random(1), profiles=(profile,), registry={**IN_TREE_PLUGINS, plugin.name: lambda _, __: plugin}
    )
    for i in range(nodes):
        made.node_changed(None, node(f"n{i}"), 0.0)
    return made


def test_a_per_node_plugin_filters_and_scores():
    made = scheduler(OddOnly())
    made.pod_changed(None, pod(), 0.0)
    assert made.schedule_one(0.0).node_name == "n5"


class Quiet(OddOnly):
    """Its answers depend on pods only if these have a label."""

    asked = 0

    def filter(self, state, pod, node):
        self.asked += 1
        return super().filter(state, pod, node)

    def sign_pod(self, pod):
        return None if pod.pod.metadata.labels else ()


@pytest.mark.parametrize(("labels", "asked"), [({}, 6 + 1), ({"a": "b"}, 6 + 6)])
def test_a_plugin_decides_for_which_pods_its_results_are_reused(labels, asked):
    plugin = Quiet()
    made = scheduler(plugin)
    for _ in range(2):
        each = pod()
        made.pod_changed(None, replace(each, metadata=replace(each.metadata, labels=labels)), 0.0)
        assert made.schedule_one(0.0).node_name in ("n5", "n3")
    assert plugin.asked == asked


def test_the_reasons_of_a_plugin_are_reported():
    made = scheduler(OddOnly(), nodes=1)
    made.pod_changed(None, pod(), 0.0)
    assert reasons(made.schedule_one(0.0)) == "0/1 nodes are available: 1 node(s) were even."


def test_a_rejection_at_permit_unreserves_everything():
    plugin = Hold()
    made = scheduler(plugin, nodes=1)
    made.pod_changed(None, pod(), 0.0)
    failed = made.schedule_one(0.0)
    assert isinstance(failed, SchedulingFailureReport)
    assert failed.note == "0/1 nodes are available: 1 not today."
    assert plugin.calls == [("reserve", "n0"), ("unreserve", "n0")]
    assert made.cache.columns.pod_count[0] == 0


def test_every_post_filter_gives_its_reason():
    made = scheduler(Rescue(), nodes=1)
    made.pod_changed(None, pod(requests={"cpu": "64"}), 0.0)
    assert preemption(made.schedule_one(0.0)) == (
        "0/1 nodes are available: 1 Preemption is not helpful for scheduling., preemption: nobody leaves."
    )


def test_profiles_are_schedulers_by_name():
    made = Scheduler(random.Random(1), profiles=(Profile(), Profile(scheduler_name="second")))
    made.node_changed(None, node("n"), 0.0)
    made.pod_changed(None, pod("a", scheduler_name="second"), 0.0)
    made.pod_changed(None, pod("b", scheduler_name="third"), 0.0)
    found = made.schedule_one(0.0)
    assert isinstance(found, BindPodInstruction)
    assert found.framework.name == "second"
    assert made.schedule_one(0.0) is None


@pytest.mark.parametrize(
    ("plugins", "error", "says"),
    [
        ({"Nonesuch": 0}, LookupError, "Nonesuch does not exist in the plugin registry"),
        ({"PrioritySort": 0}, ValueError, "at least one bind plugin"),
        ({"DefaultBinder": 0}, ValueError, "one queue sort plugin"),
    ],
)
def test_a_profile_that_cannot_work_is_refused(plugins, error, says):
    with pytest.raises(error, match=says):
        Scheduler(random.Random(1), profiles=(Profile(plugins=plugins),))


class Silent:
    """Returns nothing anywhere, as a nil status in Go."""

    name = "Silent"

    def pre_enqueue(self, pod):
        pass

    def pre_filter(self, state, pod):
        pass

    filter = reserve = permit = lambda *_: None

    def pre_score(self, state, pod):
        pass


def test_a_plugin_that_returns_none_succeeds():
    made = scheduler(Silent(), nodes=1)
    made.pod_changed(None, pod(), 0.0)
    assert isinstance(made.schedule_one(0.0), BindPodInstruction)


class Failing:
    name = "Failing"

    def pre_enqueue(self, pod):
        raise OSError("no licence server")


def test_the_explanation_names_a_plugin_that_fails_before_the_pod_is_queued():
    made = scheduler(Failing(), nodes=1)
    explained = made.explain(made.prepare_pod_for_explain(pod()))
    assert explained.message == 'plugin "Failing" failed with: OSError: no licence server'


class Mistaken:
    name = "Mistaken"

    def filter(self, state, pod, node):
        return False


def test_a_result_that_is_not_a_status_is_explained():
    made = scheduler(Mistaken(), nodes=1)
    made.pod_changed(None, pod(), 0.0)
    failed = made.schedule_one(0.0)
    assert isinstance(failed, SchedulingFailureReport)
    why = 'plugin "Mistaken" returned False: filter must return SUCCESS or unschedulable("the reason")'
    assert failed.note == why


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"name": "Own", "filters": OddOnly.filter}, "has no method of an extension point: pre_enqueue,"),
        ({"filter": OddOnly.filter}, "has no attribute name"),
    ],
)
def test_a_class_that_is_no_plugin_is_refused(fields, message):
    own = type("Own", (), fields)
    with pytest.raises(ValueError, match=f'plugin "Own" {message}'):
        Scheduler(
            random.Random(1),
            profiles=(Profile(plugins={**DEFAULT_PLUGINS, "Own": 1}),),
            registry={**IN_TREE_PLUGINS, "Own": lambda _, __: own()},
        )
