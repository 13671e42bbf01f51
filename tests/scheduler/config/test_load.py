"""A KubeSchedulerConfiguration as kube-scheduler reads it, and what is wrong with one."""

import random

import pytest
import yaml
from scheduler_objects import node, pod, term
from volume_objects import user

from kube.apimachinery.config_files import ConfigurationError
from kube.scheduler.config.load import load_scheduler_config
from kube.scheduler.framework.profile import DEFAULT_PLUGINS
from kube.scheduler.framework.status import SUCCESS, unschedulable
from kube.scheduler.scheduler import Scheduler

HEAD = b"apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"


def file(**fields):
    return HEAD + yaml.safe_dump(fields).encode()


def profile(**plugins):
    return {"profiles": [{"plugins": plugins}]}


def args(plugin, **given):
    return {"profiles": [{"pluginConfig": [{"name": plugin, "args": given}]}]}


def names(plugins):
    return [plugin.name for plugin in plugins]


def framework(source, plugins=None):
    found = load_scheduler_config(source, plugins or {})
    made = Scheduler(random.Random(1), profiles=found.profiles, registry=found.registry)
    return made.cycles["default-scheduler"].framework


def test_an_empty_file_means_the_default_scheduler():
    found = load_scheduler_config(HEAD)
    (only,) = found.profiles
    assert (only.scheduler_name, dict(only.plugins)) == ("default-scheduler", dict(DEFAULT_PLUGINS))
    assert (found.backoff, found.lease) == ((1.0, 10.0), ("kube-scheduler", "kube-system"))


def test_the_fields_reach_the_scheduler():
    found = load_scheduler_config(
        file(
            podInitialBackoffSeconds=2,
            podMaxBackoffSeconds=20,
            leaderElection={"leaseDuration": "1m", "resourceName": "mine"},
            clientConnection={"kubeconfig": "/k"},
            profiles=[{"schedulerName": "a"}, {"schedulerName": "b"}],
        )
    )
    assert [each.scheduler_name for each in found.profiles] == ["a", "b"]
    assert (found.backoff, found.kubeconfig, found.lease[0]) == ((2.0, 20.0), "/k", "mine")
    assert found.leader_election.lease_duration == 60.0
    assert load_scheduler_config(file(leaderElection={"leaderElect": False})).leader_election is None


class Own:
    """Runs at two points."""

    name = "Own"

    def filter(self, state, pod, node):
        return SUCCESS

    def score(self, state, pod, node):
        return 1


SCORES = names(scorer.plugin for scorer in framework(HEAD).scorers)
OWN = {"enabled": [{"name": "Own", "weight": 4}]}
NONE = {"disabled": [{"name": "*"}]}
CHOICES = {
    "a plugin at all its points": ({"multiPoint": OWN}, [*SCORES, "Own"], True),
    "a plugin at one point": ({"score": OWN}, [*SCORES, "Own"], False),
    "no other plugin at a point": ({"score": OWN | NONE}, ["Own"], False),
    "not at one of its points": (
        {"multiPoint": OWN, "score": {"disabled": [{"name": "Own"}]}},
        SCORES,
        True,
    ),
    "a default plugin with another weight comes first": (
        {"score": {"enabled": [{"name": "ImageLocality", "weight": 9}]}},
        ["ImageLocality", *(name for name in SCORES if name != "ImageLocality")],
        False,
    ),
}


@pytest.mark.parametrize(("plugins", "scores", "filters"), CHOICES.values(), ids=CHOICES)
def test_plugins_are_chosen_for_each_point(plugins, scores, filters):
    found = framework(profile(**plugins), {"Own": Own})
    assert names(scorer.plugin for scorer in found.scorers) == scores
    assert ("Own" in names(found.filters)) is filters
    weights = {scorer.plugin.name: scorer.weight for scorer in found.scorers}
    assert weights.get("Own", 4) == 4


def test_a_default_plugin_gets_another_weight():
    score = {"enabled": [{"name": "ImageLocality", "weight": 9}]}
    (weight,) = (
        scorer.weight
        for scorer in framework(profile(score=score)).scorers
        if scorer.plugin.name == "ImageLocality"
    )
    assert weight == 9


def test_a_file_can_list_every_plugin_at_each_of_its_points():
    """As many files do: these are the points of kube-scheduler's plugins."""
    everywhere = "NodeResourcesFit NodePorts NodeAffinity PodTopologySpread InterPodAffinity VolumeBinding"
    points = {
        "preFilter": f"{everywhere} VolumeRestrictions VolumeZone NodeVolumeLimits NodeDeclaredFeatures",
        "filter": f"{everywhere} NodeUnschedulable NodeName TaintToleration VolumeZone",
        "postFilter": "DefaultPreemption DynamicResources",
        "preScore": "NodeResourcesFit NodeResourcesBalancedAllocation TaintToleration InterPodAffinity VolumeBinding",
        "score": "NodeResourcesFit NodeResourcesBalancedAllocation TaintToleration ImageLocality VolumeBinding",
        "reserve": "VolumeBinding DynamicResources",
        "permit": "GangScheduling",
        "preBind": "VolumeBinding DynamicResources",
    }
    plugins = {
        point: {"enabled": [{"name": each} for each in text.split()]} for point, text in points.items()
    }
    made = framework(file(**profile(**plugins)))
    made.load_plugins_for_pod(user("a claim"))
    assert "VolumeZone" in names(made.filters)


def test_a_plugin_gets_its_arguments():
    class Sized:
        name = "Sized"

        def __init__(self, args, handle):
            self.size = (args or {}).get("size")

        def filter(self, state, pod, node):
            return unschedulable(f"size {self.size}")

    source = profile(multiPoint={"enabled": [{"name": "Sized"}]})
    source["profiles"][0]["pluginConfig"] = [{"name": "Sized", "args": {"size": 3}}]
    found = load_scheduler_config(source, {"Sized": Sized})
    made = Scheduler(random.Random(1), profiles=found.profiles, registry=found.registry)
    made.node_changed(None, node("n"), 0.0)
    made.pod_changed(None, pod(), 0.0)
    assert made.schedule_one(0.0).note.startswith("0/1 nodes are available: 1 size 3.")


def test_an_added_affinity_holds_for_all_pods():
    rule = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]}
    added = {"requiredDuringSchedulingIgnoredDuringExecution": rule}
    made = Scheduler(
        random.Random(1), profiles=load_scheduler_config(args("NodeAffinity", addedAffinity=added)).profiles
    )
    made.node_changed(None, node("n"), 0.0)
    made.node_changed(None, node("m", labels={"a": "1"}), 0.0)
    made.pod_changed(None, pod(), 0.0)
    assert made.schedule_one(0.0).node_name == "m"
    made.pod_changed(None, pod(required=(term(("b", "Exists")),)), 0.0)
    assert made.schedule_one(0.0).note.startswith(
        "0/2 nodes are available: 1 node(s) didn't match Pod's node affinity/selector, "
        "1 node(s) didn't match scheduler-enforced node affinity."
    )


RATIO = "scoringStrategy.requestedToCapacityRatio"
MISTAKES = {
    "no kind": (b"a: 1\n", "Object 'Kind' is missing"),
    "an old version": (HEAD.replace(b"/v1", b"/v1beta3"), "is registered for version .*v1beta3"),
    "no YAML": (HEAD + b"a: [\n", "^line 4: did not find expected node content"),
    "a repeated key": (
        HEAD + b"parallelism: 1\nparallelism: 1\n",
        'line 4: key "parallelism" already set in map',
    ),
    "an unknown field": (
        file(profiles=[{"plugins": {"score": {"enable": []}}}]),
        r"line 6: profiles\[0\].plugins.score.enable: there is no such field: did you mean enabled",
    ),
    "another type": (file(parallelism="x"), "line 3: parallelism: an integer is expected, not a string"),
    "a range": (
        file(percentageOfNodesToScore=101, podInitialBackoffSeconds=0),
        r"^\[line 3: percentageOfNodesToScore: .* in valid range \[0-100\], line 4: podInitialBackoffSeconds: .*]$",
    ),
    "an unknown plugin": (
        profile(filter={"enabled": [{"name": "X"}]}),
        r'^profiles\[0\].plugins.filter.enabled\[0\].name: Not found: "X"',
    ),
    "a plugin without the point": (
        profile(filter={"enabled": [{"name": "DefaultBinder"}]}),
        'plugin "DefaultBinder" does not extend FilterPlugin plugin',
    ),
    "no binder": (profile(bind=NONE), "at least one bind plugin is needed for profile"),
    "names": ({"profiles": [{"schedulerName": "a"}] * 2}, 'schedulerName: Duplicate value: "a"'),
    "other queues": (
        {"profiles": [{"schedulerName": "a"}, {"schedulerName": "b", "plugins": {"queueSort": NONE}}]},
        "must be the same for all profiles",
    ),
    "unknown arguments": (
        args("NodeResourcesFit", foo=1),
        r"^profiles\[0\].pluginConfig\[0\].args.foo: there is no such field",
    ),
    "arguments of another plugin": (
        args("NodeResourcesFit", kind="DefaultPreemptionArgs"),
        "args for plugin NodeResourcesFit were not of type NodeResourcesFitArgs",
    ),
    "no shape": (
        args("NodeResourcesFit", scoringStrategy={"type": "RequestedToCapacityRatio"}),
        f"{RATIO}: Required value: must be specified when type is RequestedToCapacityRatio",
    ),
    "preemption": (
        args("DefaultPreemption", minCandidateNodesPercentage=0, minCandidateNodesAbsolute=0),
        "cannot be zero at the same time as minCandidateNodesAbsolute",
    ),
    "two binders": (
        {"extenders": [{"urlPrefix": "http://127.0.0.1:1", "bindVerb": "b"}] * 2},
        "only one extender can implement bind",
    ),
    "a resource of the node": (
        {"extenders": [{"urlPrefix": "http://127.0.0.1:1", "managedResources": [{"name": "cpu"}]}]},
        'managedResources\\[0\\].name: Invalid value: "cpu": is an invalid extended resource name',
    ),
    "times": (
        {"leaderElection": {"leaseDuration": "5s"}},
        "leaderElection.leaseDuration: Invalid value: .* must be greater than `RenewDeadline`",
    ),
}


@pytest.mark.parametrize(("source", "says"), MISTAKES.values(), ids=MISTAKES)
def test_configuration_errors_are_reported(source, says):
    with pytest.raises(ConfigurationError, match=says):
        load_scheduler_config(source)


def test_a_plugin_cannot_replace_a_built_in_one():
    with pytest.raises(ConfigurationError, match="a plugin named NodeName already exists"):
        load_scheduler_config(None, {"NodeName": Own})


def test_arguments_of_an_unknown_plugin_have_no_effect():
    (warning,) = load_scheduler_config(
        args("NodeResourceFit", scoringStrategy={"type": "MostAllocated"})
    ).warnings
    assert warning.endswith("NodeResourceFit, so this has no effect: did you mean NodeResourcesFit?")
