"""A Stage does what it does in KWOK, or is refused when it is created."""

import pytest

from kube import ApiError, Cluster
from tests.integration.test_kwok import DEFINITION

pytestmark = pytest.mark.long

CAKES = (
    DEFINITION.replace("stages", "cakes").replace("Stage", "Cake").replace("kwok.x-k8s.io", "shop.example")
)
SELECTOR = {"matchLabels": {"play": "me"}}
TARGET = "{apiVersion: v1, kind: Secret, metadata: {name: made}, data: {'{{ .metadata.name }}': YQ==}}"


def build_stage(kind="ConfigMap", group="v1", **spec):
    spec = {"resourceRef": {"apiGroup": group, "kind": kind}, "selector": SELECTOR, **spec}
    return {"apiVersion": "kwok.x-k8s.io/v1alpha1", "kind": "Stage", "metadata": {"name": "a"}, "spec": spec}


def build_subject(name, kind="ConfigMap", version="v1"):
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "labels": SELECTOR["matchLabels"]},
    }


def grant(*verbs):
    about = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": "stages"}}
    return [
        about
        | {"kind": "ClusterRole", "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": list(verbs)}]},
        about
        | {
            "kind": "ClusterRoleBinding",
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "stages"},
            "subjects": [{"kind": "ServiceAccount", "name": "kwok-controller", "namespace": "kube-system"}],
        },
    ]


async def test_an_apply_step_needs_only_the_verb_create_for_a_new_object():
    stage = build_stage(steps=[{"apply": {"template": TARGET}}])
    async with Cluster(
        nodes=0, manifests=[DEFINITION, *grant("create"), stage, build_subject("a")]
    ) as cluster:
        await cluster.client.wait_for("secret/made")


@pytest.mark.parametrize(
    ("type_", "operation"), [("", "Apply"), ("merge", "Update"), ("strategic", "Update")]
)
async def test_an_apply_step_patches_an_existing_object_with_its_type(type_, operation):
    stage = build_stage(steps=[{"apply": {"template": TARGET, "type": type_}}])
    existing = "{apiVersion: v1, kind: Secret, metadata: {name: made}, data: {old: YQ==}}"
    async with Cluster(
        nodes=0, manifests=[DEFINITION, existing, *grant("*"), stage, build_subject("a")]
    ) as cluster:
        secret = await cluster.client.wait_for("secret/made", lambda each: "a" in each.data)
        assert [each.operation for each in secret.metadata.managed_fields if each.manager == "kwok"] == [
            operation
        ]


async def test_steps_replace_next_and_only_events_follow_a_deletion():
    steps = [{"delete": True}, {"apply": {"template": TARGET}}, {"event": {"reason": "Done"}}]
    stage = build_stage(steps=steps, next={"finalizers": {"add": [{"value": "a.example/b"}]}})
    async with Cluster(nodes=0, manifests=[DEFINITION, *grant("*"), stage, build_subject("a")]) as cluster:
        async with cluster.client.watch("events", field_selector="reason=Done") as events:
            await anext(events)
        assert await cluster.client.get("configmap/a", missing_ok=True) is None
        assert await cluster.client.get("secret/made", missing_ok=True) is None


async def test_a_stage_may_precede_the_crd_of_its_kind():
    stage = build_stage("Cake", "shop.example/v1alpha1", steps=[{"patch": {"template": "spec: {size: 2}"}}])
    async with Cluster(nodes=0, manifests=[DEFINITION, *grant("*"), stage]) as cluster:
        async with cluster.client.watch("events", field_selector="reason=InvalidStage") as events:
            await anext(events)
        await cluster.client.apply([CAKES, build_subject("a", "Cake", "shop.example/v1alpha1")])
        await cluster.client.wait_for("cake/a", "spec.size=2")


REFUSED = {
    "not supported: genCA, uuidv4": {
        "steps": [{"apply": {"template": "{{ if .a }}{{ uuidv4 | genCA }}{{ end }}"}}]
    },
    "define is not supported": {"next": {"statusTemplate": '{{ define "a" }}{{ end }}'}},
    "has no end": {"next": {"patches": [{"template": "{{ if .a }}"}]}},
    "impersonation": {"steps": [{"patch": {"impersonation": {"username": "a"}}}]},
    "statusPatchAs": {"next": {"statusTemplate": "a: b", "statusPatchAs": {"username": "a"}}},
    r"steps\[0\].apply.type": {"steps": [{"apply": {"type": "json"}}]},
    r"steps\[0\].exec: there is no such field": {"steps": [{"exec": {}}]},
    "operator": {"selector": {"matchExpressions": [{"key": ".a", "operator": "Gt"}]}},
    "unknown_jq": {"selector": {"matchExpressions": [{"key": "unknown_jq", "operator": "Exists"}]}},
    "unknown_cel": {"weightFrom": {"cel": {"expression": "unknown_cel()"}}},
}


async def test_what_is_not_supported_is_refused_by_name():
    async with Cluster(nodes=0, manifests=DEFINITION) as cluster:
        for write in (cluster.client.create, cluster.client.apply):
            for why, spec in REFUSED.items():
                with pytest.raises(ApiError, match=why):
                    await write(build_stage(**spec))
            await cluster.client.apply(build_stage())


async def test_nothing_is_refused_if_another_program_plays_the_stages():
    async with Cluster(nodes=0, controllers=(), manifests=DEFINITION) as cluster:
        assert await cluster.client.create(build_stage(**REFUSED["impersonation"]))
