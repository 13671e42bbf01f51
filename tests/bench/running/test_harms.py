"""What a plan would do to others, given the objects that a cluster has."""

import pytest

from kube import ConfigurationError
from kube.bench.inputs.sources import RUN
from kube.bench.running.admission import AdmissionCheck
from kube.bench.running.discovery import Discovery
from kube.bench.running.guard import Guard
from kube.bench.running.neighbors import Neighbors
from tests.bench.manifests import (
    deployment,
    mounts,
    obj,
    patch_step,
    plan_of,
    pod,
    pvc,
    service,
    webhook,
    workload,
)
from tests.bench.test_neighbors import WEB, admitting, repelling

GUEST = {"namespace": "default"}
TARGET = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}}
SCALER = obj("HorizontalPodAutoscaler", spec=TARGET)
DEFAULT = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}


def find_harms(fake, plan):
    target = fake.target(plan.namespace)
    return [harm for _, harm in Guard(plan, target, Discovery(plan, target)).find_harms()]


def find_effects(fake, plan):
    return " ".join(each.effect for each in find_harms(fake, plan))


def admit(fake, plan):
    fake.put(obj("Namespace", "default"))
    target = fake.target(plan.namespace)
    check = AdmissionCheck(plan, target, Discovery(plan, target), Neighbors(fake.endpoint, plan.namespace))
    return [f"{subject} {harm.text}" for subject, harm in check.find_harms()]


@pytest.mark.parametrize(
    ("tree", "options", "alone", "as_guest"),
    [
        (pod(hostPID=True), {}, "nodes", "nodes"),
        (obj("ResourceQuota"), {}, "", "neighbors"),
        (pod(), {"setup": obj("Secret")}, "", "neighbors"),
        (pod(), {"setup": obj("ClusterRole")}, "cluster", "cluster"),
        (pod(), {"setup": [obj("ClusterRole", "existing"), obj("ClusterRole", RUN), webhook()]}, "", ""),
        ([SCALER, deployment()], {}, "", ""),
        (SCALER, {"other": deployment()}, "", "neighbors"),
        (deployment(), {"other": SCALER}, "", "neighbors"),
        (pod(volumes=mounts("web")), {}, "", "disks"),
        (pod(volumes=mounts(RUN)), {"setup": pvc(RUN)}, "", ""),
    ],
)
def test_more_objects_are_harmful_in_a_shared_namespace(fake, tree, options, alone, as_guest):
    fake.put(obj("ClusterRole", "existing"))
    assert find_effects(fake, plan_of(tree, **options)) == alone
    assert find_effects(fake, plan_of(tree, **options, **GUEST)) == as_guest


@pytest.mark.parametrize(
    ("tree", "body", "alone", "as_guest"),
    [
        (pod(hostPID=True), {"metadata": {"labels": {"a": "b"}}}, "nodes", "nodes"),
        (pod(), {"metadata": {"labels": None}}, "cluster", "cluster"),
        (obj("ClusterRole"), {"rules": []}, "", ""),
        (obj("ClusterRole"), {"metadata": {"labels": {"a": "b"}}}, "cluster", "cluster"),
        (
            deployment(),
            {"spec": {"template": {"spec": {"priorityClassName": None}}}},
            "scheduling",
            "scheduling",
        ),
        (obj("Page"), {"spec": {"priorityClassName": "high"}}, "scheduling", "scheduling"),
        (service(), {"spec": {"selector": None}}, "", "neighbors"),
        (obj("Page"), {"spec": {"pods": {"selector": WEB}}}, "", "neighbors"),
        (obj("Page"), {"spec": {"volumes": mounts("live")}}, "", "disks"),
    ],
)
def test_a_patch_is_judged_by_what_it_adds_or_undoes(fake, tree, body, alone, as_guest):
    assert find_effects(fake, plan_of(tree, patch_step(**body))) == alone
    assert find_effects(fake, plan_of(tree, patch_step(**body), **GUEST)) == as_guest


@pytest.mark.parametrize(
    ("existing", "effect"),
    [
        (obj("PersistentVolume", spec={}), "disks"),
        (obj("PersistentVolume", spec={"claimRef": {"name": "a"}}), ""),
        (obj("PersistentVolume", spec={"storageClassName": "other"}), ""),
        (obj("StorageClass", metadata=DEFAULT, reclaimPolicy="Retain"), "disks"),
        (obj("StorageClass", reclaimPolicy="Retain"), ""),
    ],
)
def test_a_pvc_must_neither_take_a_volume_nor_leave_one(fake, existing, effect):
    fake.put(existing)
    assert find_effects(fake, plan_of(pvc())) == effect


@pytest.mark.parametrize("plural", ["persistentvolumes", "storageclasses"])
def test_a_pvc_that_cannot_be_checked_is_harmful(fake, plural):
    fake.respond(plural, 403)
    assert find_effects(fake, plan_of(pvc())) == "disks"


@pytest.mark.parametrize("may_list_all", [False, True])
def test_the_name_of_an_existing_service_is_refused_with_advice_if_the_copy_has_one(fake, may_list_all):
    fake.put(service("db"), service())
    if not may_list_all:
        fake.respond("/v1/services", 403)
    plan = plan_of([service("db"), pod(container={"args": ["db", "web", "absent"]})], **GUEST)
    assert [each.text for each in find_harms(fake, plan)] == [
        "leads to an existing Service, and not to the copy's: write db.default.svc",
        "leads to an existing Service",
    ]
    assert bool(fake.lines("default/services")) != may_list_all


@pytest.mark.parametrize(
    ("existing", "is_selected"),
    [
        (service(), True),
        (service("db"), False),
        (deployment(), True),
        (repelling(), True),
        (repelling(namespaces=["other"]), False),
        (repelling() | {"status": {"phase": "Succeeded"}}, False),
        (admitting(), True),
        (obj("NetworkPolicy", spec={"podSelector": {}}), False),
    ],
)
def test_only_a_selector_that_is_in_force_for_the_pods_matters(fake, existing, is_selected):
    fake.put(pod("a"), pod("b"), existing)
    assert len(admit(fake, plan_of(deployment(), **GUEST))) == is_selected


def test_what_a_guest_may_not_list_everywhere_is_read_in_its_namespace(fake):
    assert list(Neighbors(fake.endpoint, "default").list_notes()) == []
    assert fake.lines("default/pods") == []
    fake.put(repelling())
    fake.respond("/v1/pods|/jobs", 403)
    assert admit(fake, plan_of(deployment(), **GUEST)) == [
        "deployment/web: its pods may be selected by jobs, which you may not list",
        "deployment/web: its pods have labels that a scheduling rule of the pod default/other selects",
    ]


def test_a_run_in_its_own_namespace_only_notes_a_forbidden_list(fake):
    fake.respond("/pods|/jobs", 403)
    [note] = Neighbors(fake.endpoint, None).list_notes()
    assert "against all pods, because" in note
    assert len(fake.lines("/pods")) == 1


def test_a_priority_is_low_if_it_preempts_no_more_than_the_default(fake):
    never = {"preemptionPolicy": "Never"}
    fake.put(obj("PriorityClass", "low", value=1), obj("PriorityClass", "usual", value=5, globalDefault=True))
    fake.put(obj("PriorityClass", "high", value=9), obj("PriorityClass", "patient", value=9, **never))
    neighbors = Neighbors(fake.endpoint, None)
    assert neighbors.low_priorities == ["low", "usual", "patient"]
    specs = {"priority": 1}, {"priority": 9}, {"priority": 9, **never}
    assert [any(neighbors.check_priority(each)) for each in specs] == [False, True, False]


def test_only_the_patched_pod_is_judged_with_its_new_labels(fake):
    fake.put(service())
    plan = plan_of([pod("a"), pod("b")], patch_step(metadata={"labels": {"app": "web"}}), **GUEST)
    assert admit(fake, plan) == ["pod/a: its pods have labels that services/web selects"]


def test_each_new_pod_is_tried_once_without_what_does_not_exist_yet(fake):
    existing = [obj("PriorityClass", value=0), pod("existing")]
    fake.put(*existing)
    spec = {
        "serviceAccountName": "web",
        "priorityClassName": "web",
        "volumes": [{"name": "data", "emptyDir": {}}],
    }
    objects = [
        obj("ServiceAccount"),
        workload("StatefulSet", pod_spec=spec, volumeClaimTemplates=[pvc("data")]),
        pod(),
    ]
    assert admit(fake, plan_of(objects, setup=existing, **GUEST)) == []
    assert [each["spec"] for each in fake.bodies("POST .*/pods")] == [
        pod(priorityClassName="web", volumes=mounts("data"))["spec"],
        pod(volumes=[])["spec"],
    ]


@pytest.mark.parametrize("field", ["labels", "annotations"])
def test_one_namespace_is_created_for_the_pods_whose_own_has_settings(fake, field):
    homes = {"a": "mesh", "b": "mesh", "c": "plain"}
    pods = [pod(name, {"namespace": home}) for name, home in homes.items()]
    admit(fake, plan_of([obj("Namespace", "mesh", {field: {"a": "b"}}), *pods], copies="namespaces"))
    assert [each.split("/")[4] for each in fake.lines("dryRun")] == [
        "default-check-0",
        "default-check-0",
        "default",
    ]


def test_an_invalid_pod_is_an_error_in_the_file_and_no_harm(fake):
    fake.respond("dryRun", 422, message="Pod is invalid: spec.containers: no")
    with pytest.raises(ConfigurationError, match=r"manifest\.spec\.containers"):
        admit(fake, plan_of(pod()))
