"""The objects and nodes that the command's own cluster adds for a plan."""

import pytest

from kube.bench.inputs.nodes import choose_node_groups, describe_node_groups
from kube.bench.inputs.sources import COPY
from kube.bench.inputs.stand_ins import add_stand_ins
from kube.controllers.volume.local_path_provisioner import PROVISIONER
from tests.bench.manifests import (
    custom,
    deployment,
    mounts,
    obj,
    page_crd,
    plan_of,
    pod,
    pvc,
    webhook,
    workload,
)

HOST_PORT = {"container": {"ports": [{"containerPort": 80, "hostPort": 80}]}}
VOLUME = obj("PersistentVolume", spec={"storageClassName": "fast"})
HOSTNAME = "kubernetes.io/hostname"


def reading(secret):
    return pod(
        container={"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": secret, "key": "a"}}}]}
    )


def hook(**fields):
    return webhook() | {"webhooks": [webhook()["webhooks"][0] | fields]}


def requesting(cpu):
    return {"container": {"resources": {"requests": {"cpu": cpu}}}}


@pytest.mark.parametrize(
    ("objects", "options", "change"),
    [
        (
            [obj("Page", spec={"group": "example.com"})],
            {},
            "lacks: customresourcedefinition/pages.example.com.",
        ),
        ([reading("web")], {"other": obj("Secret")}, "lacks: secret/web."),
        ([reading("web"), obj("Secret")], {}, "lacks: keys of secret/web."),
        ([reading("web-tls"), obj("Secret")], {}, "lacks: secret/web-tls."),
        ([reading("web-0")], {}, "lacks: secret/web-0."),
        ([reading(f"web-{COPY}")], {}, f"lacks: secret/web-{COPY}."),
        ([pod(volumes=[*mounts("a"), {"name": "b", "emptyDir": {}}])], {}, "lacks: persistentvolumeclaim/a."),
        ([pvc(storageClassName="fast")], {}, "lacks: storageclass/fast."),
        ([pvc(storageClassName="")], {}, "A new volume stands in"),
        ([pvc(volumeName="a")], {}, "A new volume stands in"),
        ([pvc(selector={"matchLabels": {"a": "b"}})], {}, "A new volume stands in"),
        ([obj("StorageClass", provisioner="example.com")], {}, "A stand-in provisions"),
        ([webhook()], {}, "are ignored"),
        ([workload("DaemonSet", pod_spec=HOST_PORT)], {"count": 2}, "without its host ports"),
    ],
)
def test_what_a_simulated_cluster_lacks_is_replaced_and_reported(objects, options, change):
    [note] = add_stand_ins(plan_of(objects, **options), [], runs_programs=False)
    assert change in note


@pytest.mark.parametrize(
    ("objects", "options"),
    [
        ([page_crd(), custom(webhook())], {}),
        ([reading("web")], {"setup": obj("Secret", stringData={"a": "1"})}),
        ([reading("web-0")], {"other": obj("Secret")}),
        ([reading(f"web-{COPY}"), obj("Secret")], {}),
        ([workload("StatefulSet", pod_spec={"volumes": mounts("web")}, volumeClaimTemplates=[pvc()])], {}),
        ([VOLUME, pvc(storageClassName="fast", volumeName="web")], {}),
        ([VOLUME, obj("StorageClass", "fast"), obj("StorageClass", provisioner=PROVISIONER)], {}),
        ([hook(failurePolicy="Ignore")], {}),
        ([hook(clientConfig={"url": "https://example.com"})], {}),
        ([workload("DaemonSet", pod_spec=HOST_PORT)], {}),
        ([workload("DaemonSet"), deployment(**HOST_PORT)], {"count": 2}),
    ],
)
def test_a_manifest_that_can_run_is_unchanged(objects, options):
    plan = plan_of(objects, **options)
    assert list(add_stand_ins(plan, [], runs_programs=False)) == []
    assert [each.tree for each in plan.all_sources] == [
        each.tree for each in plan_of(objects, **options).all_sources
    ]


def test_a_program_can_serve_a_webhook():
    assert list(add_stand_ins(plan_of([webhook()]), [], runs_programs=True)) == []


def test_pods_that_ask_for_nothing_get_the_usual_nodes():
    groups = choose_node_groups(
        plan_of([pod(**requesting("0")), pod("b", nodeSelector={HOSTNAME: "node-1"})])
    )
    assert groups == [{"name": "node", "count": 3, "labels": {}, "capacity": {}}]
    assert list(describe_node_groups(groups)) == []


def test_daemon_sets_need_larger_nodes_instead_of_more():
    [group] = choose_node_groups(plan_of([workload("DaemonSet", pod_spec=requesting("16"))], count=10))
    assert (group["count"], group["capacity"]) == (3, {"cpu": "192", "pods": "120"})


def test_pods_and_volumes_get_the_nodes_that_they_select():
    term = {"matchExpressions": [{"key": "disk", "operator": "Exists"}]}
    volume = obj("PersistentVolume", spec={"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}})
    groups = choose_node_groups(plan_of([volume, pod(nodeSelector={HOSTNAME: "db"})]))
    assert [each["labels"] for each in groups] == [{"disk": "true"}, {HOSTNAME: "db"}]
