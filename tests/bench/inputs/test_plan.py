"""Which files a plan accepts, and which objects, steps and notes it makes of them."""

import json
from pathlib import Path

import pytest

from kube import ConfigurationError
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY
from tests.bench.manifests import (
    custom,
    deployment,
    obj,
    page_crd,
    patch_step,
    plan_of,
    pod,
    pvc,
    save,
    service,
    workload,
)

WEB = {"name": "a", "manifest": [deployment(), obj("Page")]}
CREATE = {"create": "a"}
STRATEGIC = patch_step(spec={}) | {"type": "strategic"}
SHOP = {"namespace": "shop"}


def read(count=None, **fields):
    return Plan(save({"workloads": [WEB]} | fields), count=count)


def owned_by(kind, name):
    return pod("b", {"ownerReferences": [{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "1"}]})


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"get": "a", "delete": "a"}, "exactly one of"),
        ({"scale": "a"}, "scale and replicas are given together"),
        ({"patch": "a"}, "give both"),
        ({"get": "a", "type": "merge"}, "only a step with patch"),
        ({"get": "a", "count": 1, "rate": "1/s", "duration": "1s"}, "replaces count"),
        ({"get": "a", "timeout": "0s"}, "longer than 0 s"),
        ({"get": "a", "object": "secret"}, "a has no such object"),
        ({"get": "a", "name": "create"}, "another step has the name"),
        ({"get": "a", "count": "999999999%"}, "at most 10,000,000 arrivals"),
        ({"get": "a", "watchers": 1}, "a has watch: false"),
        ({"scale": "a", "replicas": 1, "count": 3}, "needs 3 copies"),
        (STRATEGIC | {"object": "page"}, "take merge or apply"),
        (patch_step(spec=json.loads("[" * 260 + "]" * 260)), "at most 250 levels"),
    ],
)
def test_an_invalid_step_is_refused(step, message):
    with pytest.raises(ConfigurationError, match=message):
        plan_of(WEB["manifest"], step, watch=False, count=2)


@pytest.mark.parametrize(
    "step",
    [STRATEGIC, {"scale": "a", "object": "page/web", "replicas": 2}, {"get": "a", "watchers": 1, "count": 5}],
)
def test_a_step_that_suits_its_object_is_accepted(step):
    assert len(read(count=2, steps=[CREATE, step]).steps) == 2


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"count": 2, "steps": [CREATE | {"count": 3}]}, "--count would have no effect"),
        ({"count": 2, "steps": [CREATE | {"arrivals": {"burst": 3}}]}, "--count would have no effect"),
        ({"workloads": [WEB, WEB]}, "another workload has the name a"),
        ({"workloads": [WEB, WEB | {"name": "b"}], "steps": [CREATE]}, "no step creates b"),
        ({"workloads": [WEB | {"manifest": obj("Namespace")}]}, "nothing to copy"),
        (
            {"setup": [service(), service()]},
            r"setup\[1\].metadata.name: service/web would be in one namespace twice",
        ),
        ({"expect": [{"row": "copy ready p50"}]}, "either max"),
        ({"expect": [{"row": "copy ready p50", "max": "1s", "step": "x"}]}, "no such step"),
    ],
)
def test_a_contradictory_file_is_refused(fields, message):
    with pytest.raises(ConfigurationError, match=message):
        read(**fields)


@pytest.mark.parametrize(
    ("name", "text", "path", "message"),
    [
        ("a.yaml", " \n", "a.yaml", "the file is empty"),
        ("a.yaml", "- 1", "a.yaml", r"a\.yaml"),
        ("a.yaml", "seed: 1\n---\nseed: 2", "a.yaml", "put objects under manifest"),
    ],
)
def test_what_is_neither_a_manifest_nor_a_workload_file_is_refused(name, text, path, message):
    Path(name).write_text(text)
    with pytest.raises(ConfigurationError, match=message):
        Plan(Path(path))


def test_a_pipe_is_read_even_if_a_folder_has_its_name():
    Path("stdin").mkdir()
    assert list(Plan(Path("stdin"), data=json.dumps({"workloads": [WEB]}).encode()).workloads) == ["a"]


def test_a_threshold_applies_to_its_step_or_to_all_that_have_its_row():
    plan = read(
        expect=[{"row": "copy gone max", "max": "1s"}, {"row": "throughput", "min": "1/s", "step": "create"}]
    )
    assert [each.row for each in plan.thresholds] == ["delete: copy gone max", "create: throughput"]
    assert [each.limit for each in plan.thresholds] == [1000, 1]  # the rows give times in milliseconds


def test_the_digest_stays_comparable_with_saved_results():
    assert plan_of([obj("Secret")], setup=[obj("ConfigMap")]).digest == "094f8cd24c42"
    assert plan_of([obj("Page"), page_crd()]).digest == plan_of([obj("Page")], setup=[page_crd()]).digest


def test_a_pod_counts_once_and_a_scale_step_only_for_its_workload():
    plan = plan_of([pod()], {"scale": "b", "replicas": 7}, other=[deployment()], count=600_000)
    assert [each[1:] for each in plan.count_pods()] == [(1, 600_000), (7, 1)]


@pytest.mark.parametrize(
    ("objects", "copied", "main"),
    [
        ([page_crd()], ["/customresourcedefinition/pages.example.com"], "CustomResourceDefinition"),
        ([page_crd(), obj("Secret")], ["/secret/web"], "Secret"),
        ([obj("CSIDriver", f"a{COPY}"), pod()], [f"/csidriver/a{COPY}", "/pod/web"], "Pod"),
        (
            [obj("ClusterRole"), obj("Secret", metadata={"namespace": "kube-system"})],
            ["/namespace/kube-system", "/clusterrole/web", "kube-system/secret/web"],
            "ClusterRole",
        ),
        (
            [pod(serviceAccountName="a"), service()],
            ["/namespace/default", "default/service/web", "default/pod/web"],
            "Pod",
        ),
        (
            [pod(), obj("ServiceAccount", "default", SHOP)],
            ["/namespace/shop", "shop/serviceaccount/default", "shop/pod/web"],
            "Pod",
        ),
    ],
)
def test_a_copy_has_only_the_namespaces_and_accounts_that_it_needs(objects, copied, main):
    plan = Plan(save(*objects))
    assert [
        f"{each.namespace}/{each.reference}" for each in plan.all_sources if not each.is_singleton
    ] == copied
    assert plan.find_object("copy").kind == main


def test_the_runs_namespace_gets_the_labels_of_the_one_that_it_replaces():
    plan = plan_of([obj("Namespace", "shop", {"labels": {"a": "1"}}), pod(metadata={"labels": {"b": "2"}})])
    assert (plan.namespace_labels, [each.kind for each in plan.all_sources]) == ({"a": "1"}, ["Pod"])
    assert plan.preview() == "Each run creates and removes:\n  1 copy of Pod, with numbered names\n"


@pytest.mark.parametrize(
    ("objects", "options", "note"),
    [
        ([pod(metadata=SHOP)], {"namespace": "dev"}, "dev takes the place of shop"),
        ([pod(metadata=SHOP)], {"namespace": "shop"}, None),
        ([obj("Page")], {}, "ready when they exist: Page"),
        ([obj("Page")], {"watch": False}, None),
        ([obj("Page")], {"until": "Ready"}, None),
        ([obj("PodDisruptionBudget") | {"apiVersion": "policy/v1beta1"}], {}, "created as policy/v1."),
        (
            [service("db"), obj("ConfigMap", data={"a": "db", "b": "web"})],
            {},
            "a in configmap/web names the Service",
        ),
        ([service("db"), obj("ConfigMap", data={"a": "db"})], {"copies": "namespaces"}, None),
        ([service(f"db-{COPY}"), obj("ConfigMap", data={"a": f"db-{COPY}"})], {}, None),
        ([workload("StatefulSet"), owned_by("StatefulSet", "web")], {}, "the cluster create them: Pod"),
        ([deployment(), owned_by("Job", "web-1")], {}, None),
        ([deployment(), owned_by("ReplicaSet", "db-1")], {}, None),
        ([service(), obj("Endpoints")], {}, "the cluster create them: Endpoints"),
        ([service(selector={}), obj("Endpoints"), obj("Endpoints", "db")], {}, None),
    ],
)
def test_only_what_may_surprise_the_user_gets_a_note(objects, options, note):
    notes = plan_of(objects, **options).notes
    assert len(notes) == bool(note)
    assert all(note in each for each in notes)


def test_an_export_loses_only_what_its_cluster_has_assigned():
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}, "finalizers": ["a/b"]}
    objects = [
        obj("PersistentVolumeClaim", "a", bound | {"uid": "1"}, spec={"volumeName": "absent"}),
        obj("PersistentVolumeClaim", "b", bound, spec={"volumeName": "web"}),
        obj("PersistentVolume"),
        obj("Page", spec={"labels": None, "title": None}),
    ]
    exported, written, _, page = plan_of(objects).all_sources
    assert (exported.spec, exported.metadata.get("finalizers")) == ({}, None)
    assert (written.spec, written.metadata["finalizers"]) == ({"volumeName": "web"}, ["a/b"])
    assert page.spec == {"title": None}


def test_only_the_probes_that_a_run_waits_for_are_named():
    probed = {"container": {"readinessProbe": {"initialDelaySeconds": 9}}}
    plan = plan_of([deployment(**probed), workload("CronJob", pod_spec=probed), pod()])
    assert plan.describe_probe_delays() == "9 s in deployment/web"


@pytest.mark.parametrize(
    ("tree", "count"),
    [
        (workload("StatefulSet", volumeClaimTemplates=[pvc()]), 1),
        (custom(workload("StatefulSet", volumeClaimTemplates=[pvc()])), 0),
        (pod(metadata={"labels": {"volumeClaimTemplate": "a"}}), 0),
    ],
)
def test_only_the_templates_that_kubernetes_reads_count_as_pvcs(tree, count):
    assert len(plan_of([tree]).find_object("a").list_pvcs()) == count


def test_zero_watchers_override_those_of_the_file():
    assert any(each.watchers for each in Plan(Path("churn")).steps)
    assert not any(each.watchers for each in Plan(Path("churn"), watchers=0).steps)
