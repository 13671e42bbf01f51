"""What a plan loses before it runs on someone else's cluster."""

import pytest

from kube.bench.inputs import effects
from kube.bench.inputs.confinement import confine_plan
from tests.bench.manifests import custom, deployment, obj, plan_of, pod, service

LOCAL = {"externalTrafficPolicy": "Local"}
ADDRESS = {"externalIPs": ["192.0.2.1"]}


def confine(objects, allowed=(), **options):
    """Returns the last object, and the changes."""
    plan = plan_of(objects, **options)
    changes = list(confine_plan(plan, allowed, ["low"]))
    return plan.all_sources[-1].tree, changes


@pytest.mark.parametrize(
    ("tree", "effect", "confined"),
    [
        (service(type="LoadBalancer", **LOCAL), "cloud", service(type="ClusterIP")),
        (service(**ADDRESS, **LOCAL), "traffic", service()),
        (service(type="NodePort", **ADDRESS, **LOCAL), "traffic", service(type="NodePort", **LOCAL)),
        (
            obj("Service", metadata={"annotations": {"external-dns.a": "1", "b": "2"}}, spec=LOCAL),
            "traffic",
            obj("Service", metadata={"annotations": {"b": "2"}}, spec=LOCAL),
        ),
        (pod(priorityClassName="high"), "scheduling", pod()),
        (pod(container={"ports": [{"hostPort": 80}]}), "nodes", pod(container={"ports": [{}]})),
        (obj("Ingress"), "traffic", obj("Secret")),
        (obj("ClusterRoleBinding"), "permissions", obj("RoleBinding")),
    ],
)
def test_an_effect_is_removed_unless_it_is_allowed(tree, effect, confined):
    objects = [obj("Secret"), tree]
    last, [change] = confine(objects, copies="namespaces")
    assert last == confined
    assert change.endswith(f"give --allow {effect}.")
    assert confine(objects, [effect], copies="namespaces") == (tree, [])


@pytest.mark.parametrize(
    "objects",
    [
        [custom(service(type="LoadBalancer"))],
        [pod("low", priorityClassName="low", container={"ports": [{"containerPort": 80}]})],
        [obj("Ingress")],
        [obj("Secret"), obj("ClusterRoleBinding")],
    ],
    ids=["custom", "harmless", "measured", "without a namespace of its own"],
)
def test_other_objects_are_left_alone(objects):
    assert confine(objects) == (objects[-1], [])


def test_a_copied_class_is_not_taken_for_the_clusters_low_one():
    low, user = obj("PriorityClass", "low", value=9000), pod(priorityClassName="low")
    assert confine([low, user])[0] == pod()
    assert confine([user], setup=low)[0] == user


def test_directives_and_misplaced_values_of_a_patch_are_no_harm():
    patch = deployment(container={"$patch": "delete"}, affinity="none")
    assert list(effects.find_harms(patch, effects.KINDS["Deployment"])) == []


def test_a_refusal_names_only_what_is_not_allowed():
    harms = [("the volume", effects.DISK), ("the quota", effects.NEIGHBORS)]
    refusal = effects.describe_refusal(harms, ["disks"])
    assert ("the volume" in refusal, "the quota" in refusal) == (False, True)
    assert effects.describe_refusal(harms, ["disks", "neighbors"]) == ""
