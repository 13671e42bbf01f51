"""What a run looks up, checks and creates before its first step."""

import json
from contextlib import nullcontext

import pytest

from kube import ConfigurationError
from kube.bench import BenchmarkError
from kube.bench.definition import Step
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY, RUN
from kube.bench.running.cleanup import RunCleanup
from kube.bench.running.discovery import Discovery
from kube.bench.running.preparation import Preparation
from tests.bench.manifests import (
    deployment,
    obj,
    page_crd,
    patch_step,
    plan_of,
    pod,
    pvc,
    save,
    webhook,
    workload,
)

GUEST = {"namespace": "default"}
APART = {"copies": "namespaces"}
BOOK_CRD = json.loads(json.dumps(page_crd()).replace("Page", "Book").replace("pages", "books"))
ESTABLISHED = {"status": {"conditions": [{"type": "Established", "status": "True"}]}}


def prepare(fake, plan, cleanup=None, **options):
    target = fake.target(plan.namespace)
    return Preparation(plan, target, Discovery(plan, target), cleanup or RunCleanup(target), **options)


def list_created(fake):
    return [plural for plural, _, _ in fake.objects]


@pytest.mark.parametrize(
    ("tree", "options", "message"),
    [
        (obj("Page") | {"apiVersion": "example.com/v1?a"}, {}, "is not an apiVersion"),
        (obj("Pagee"), {"setup": BOOK_CRD}, "did you mean Page"),
        (obj("Book") | {"apiVersion": "example.com/v2"}, {"setup": BOOK_CRD}, "check the apiVersion"),
        (obj("Book"), {"other": BOOK_CRD}, "has no kind Book"),
        (obj("Book"), {"setup": obj("Page", spec=BOOK_CRD["spec"])}, "has no kind Book"),
    ],
)
def test_a_kind_must_be_served_or_have_a_crd_that_keeps_its_name(fake, tree, options, message):
    with pytest.raises(ConfigurationError, match=message):
        prepare(fake, plan_of(tree, **options))


@pytest.mark.parametrize("is_guest", [False, True])
def test_existing_objects_are_found_without_the_right_to_read_crds(fake, is_guest):
    existing = [obj("ClusterRole"), obj("Secret")]
    fake.put(*existing, pod())
    fake.respond("customresourcedefinitions|priorityclasses", 403)
    plan = plan_of(
        pod(), setup=[page_crd(), *existing, obj("PriorityClass", RUN), obj("Region", spec={"versions": 2})]
    )
    assert Discovery(plan, fake.target(is_guest)).existing == plan.setup[: 3 if is_guest else 2]
    assert len(fake.lines("/api/v1$")) == 1


@pytest.mark.parametrize(
    ("namespace", "has_namespace", "created"),
    [(None, False, ["namespaces", "serviceaccounts"]), (None, True, []), ("default", False, [])],
)
def test_a_namespace_is_created_only_for_a_run_that_has_none(fake, namespace, has_namespace, created):
    assert prepare(fake, plan_of(pod(), namespace=namespace), has_namespace=has_namespace).notes == []
    assert list_created(fake) == created


@pytest.mark.parametrize(
    ("status", "options", "is_advised"), [(403, {}, True), (500, {}, False), (403, GUEST, False)]
)
def test_only_a_lack_of_rights_leads_to_the_advice_to_give_a_namespace(fake, status, options, is_advised):
    fake.respond("clusterroles", status)
    with pytest.raises(BenchmarkError, match=str(status)) as raised:
        prepare(fake, plan_of(obj("ClusterRole"), **options))
    assert ("give --namespace" in str(raised.value)) == is_advised


@pytest.mark.parametrize(
    ("objects", "options", "plurals"),
    [
        ([pod(), obj("ClusterRole")], {}, "clusterroles"),
        (obj("Secret"), GUEST | {"setup": page_crd()}, "secrets"),
        (
            workload("StatefulSet", volumeClaimTemplates=[pvc()]),
            GUEST,
            "persistentvolumeclaims pods statefulsets",
        ),
    ],
)
def test_only_the_kinds_that_the_run_can_leave_behind_are_searched(fake, objects, options, plurals):
    cleanup = RunCleanup(fake.target())
    prepare(fake, plan_of(objects, **options), cleanup)
    assert [each.rpartition("/")[2] for each in sorted(cleanup.collections)] == plurals.split()
    assert fake.lines("limit=1") == [f"GET {each}?limit=1" for each in sorted(cleanup.collections)]


def test_the_setup_is_created_once_after_its_crds_and_spares_what_exists(fake):
    fake.put(obj("ClusterRole"))
    fake.put(BOOK_CRD | ESTABLISHED, after=1)
    prepared = prepare(fake, plan_of([BOOK_CRD, webhook()], setup=[obj("Book"), obj("ClusterRole")], **GUEST))
    assert [each["kind"] for each in fake.bodies(r"\?fieldValidation")] == [BOOK_CRD["kind"], "Book"]
    assert [each.source.kind for each in prepared.templates["a"]] == [webhook()["kind"]]
    assert [each.partition(": ")[2] for each in prepared.notes] == [
        "clusterrole/web.",
        f"{webhook()['kind']}.",
    ]


def test_a_setup_that_never_becomes_ready_ends_the_run(fake):
    fake.delay("deployments", 10)
    with pytest.raises(BenchmarkError, match="deployment/web of the setup is not ready after 60 s"):
        prepare(fake, plan_of(pod(), setup=deployment()))


def test_a_singleton_refers_to_the_first_copy_and_the_last_copy_is_tried(fake):
    driver = obj("CSIDriver", metadata={"annotations": {"copy": COPY}})
    workloads = [
        {"name": "a", "manifest": pod()},
        {"name": "b", "manifest": [driver, obj("Secret")], "count": 2},
    ]
    steps = [{"create": "a"}, {"churn": "a", "count": 3}, {"get": "a"}, {"create": "b"}]
    prepare(fake, Plan(save({"workloads": workloads, "steps": steps})))
    assert fake.objects["csidrivers", "", "web"]["metadata"]["annotations"] == {"copy": "4"}
    assert fake.bodies("secrets.dryRun")[0]["metadata"]["name"] == "web-5"


@pytest.mark.parametrize(
    ("kind", "options", "selectors"),
    [("Secret", {}, [False, False]), ("Secret", GUEST, [True, True]), ("Page", GUEST, [True, False])],
)
def test_a_shared_namespace_is_watched_by_label_except_for_an_operators_pods(fake, kind, options, selectors):
    prepared = prepare(fake, plan_of(obj(kind), until="create", **options))
    assert [
        "labelSelector" in each for each in (prepared.templates["a"][0].query, prepared.pod_query)
    ] == selectors


@pytest.mark.parametrize(
    ("objects", "stages", "awaited"),
    [
        ([obj("Page"), obj("Secret")], ["Secret Page", "Namespace"], "Page"),
        ([obj("Page"), pod()], ["Page", "Pod", "Namespace"], "Page"),
        ([obj("Secret"), pod()], ["Pod Secret", "Namespace"], "Pod"),
    ],
)
def test_custom_resources_are_awaited_and_are_deleted_before_their_operator(fake, objects, stages, awaited):
    prepared = prepare(fake, plan_of(objects, until="Done", **APART))
    assert [
        " ".join(each.source.kind for each in stage) for stage in prepared.list_deletion_stages("a")
    ] == stages
    assert [each.source.kind for each in prepared.templates["a"] if each.goal and each.goal.name] == [awaited]
    assert prepared.find_template(Step(get="a", object=awaited)).source.kind == awaited


@pytest.mark.parametrize(
    ("step", "suffix"),
    [
        ({"scale": "a", "replicas": 2}, "/scale"),
        (patch_step(spec={}), ""),
        (patch_step(spec={}) | {"type": "apply"}, "?fieldManager=kube-bench-apply&force=true"),
    ],
)
def test_only_an_apply_is_forced(fake, step, suffix):
    plan = plan_of(deployment(), step)
    assert prepare(fake, plan).build_patch(plan.steps[1]).suffix == suffix


@pytest.mark.parametrize("status", [403, 409])
def test_a_failed_dry_run_is_excused_only_if_the_rest_of_the_copy_may_be_missing(fake, status):
    fake.respond("pods.dryRun", status, message="refused")
    prepare(fake, plan_of(pod(), **APART))
    with pytest.raises(ConfigurationError, match="refused"):
        prepare(fake, plan_of(pod()))


@pytest.mark.parametrize(
    ("form", "status", "message", "is_refused"),
    [
        ("strategic", 400, 'unknown field "spek"', True),
        ("strategic", 400, 'unknown field "spec.$patch"', False),
        ("strategic", 422, "a merged list lacks a field", False),
        ("merge", 422, "a list lacks a field", True),
        ("merge", 403, "no such account", False),
    ],
)
def test_a_patch_is_refused_only_for_what_a_dry_run_can_tell(fake, form, status, message, is_refused):
    fake.respond("POST", 201, times=1)
    fake.respond("dryRun", status, message=message)
    plan = plan_of(pod(), patch_step(spec={}) | {"type": form}, **GUEST)
    with pytest.raises(ConfigurationError, match=r"steps\[1\]\.with") if is_refused else nullcontext():
        prepare(fake, plan)


def test_custom_resources_without_pods_need_a_condition(fake):
    with pytest.raises(ConfigurationError, match=r"nothing says when .* --until create"):
        prepare(fake, plan_of([obj("Page")]))
    prepare(fake, plan_of([obj("Page")], until="create"))
