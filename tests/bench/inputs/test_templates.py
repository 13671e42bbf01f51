"""The names, labels and references of a copy."""

import pytest

from kube.bench.http.target import RUN_LABEL
from kube.bench.inputs.host_names import find_service_names
from kube.bench.inputs.sources import COPY, PERIODIC_LABEL, RUN
from kube.bench.inputs.templates import Copier
from tests.bench.manifests import custom, deployment, obj, page_crd, plan_of, pod, service, workload

GUEST = {"namespace": "dev"}
APART = {"copies": "namespaces"}
UNWATCHED = {"watch": False}
NAME = "kubernetes.io/metadata.name"
OWN, TEMPLATE, SELECTOR = "metadata.labels", "spec.template.metadata.labels", "spec.selector.matchLabels"


def copy(objects, **options):
    """Returns the trees of the setup, or else of the workload."""
    plan = plan_of(objects, **options)
    sources = plan.setup or plan.sources["a"]
    return list(map(Copier(plan, sources, "run-12345").build_tree, sources))


def find_label(tree, label, *path):
    for key, value in tree.items():
        if key == label:
            yield ".".join(path)
        elif isinstance(value, dict):
            yield from find_label(value, label, *path, key)


@pytest.mark.parametrize(
    ("tree", "options", "names"),
    [
        (service(), {}, [f"web-{COPY}"]),
        (service(), GUEST, [f"web-12345-{COPY}"]),
        (service(), APART, [f"{RUN}-{COPY}", "web"]),
        (service(), {"setup": service("db")}, ["db"]),
        (service(f"a{COPY}"), {}, [f"a{COPY}"]),
        (obj("ClusterRole"), {}, [f"web-{RUN}-{COPY}"]),
        (page_crd(), {}, [f"pages.{RUN}-{COPY}.example.com"]),
    ],
)
def test_a_name_is_as_unique_as_its_scope_requires(tree, options, names):
    assert [each["metadata"]["name"] for each in copy([tree], **options)] == names


@pytest.mark.parametrize(
    ("tree", "options", "places"),
    [
        (pod(), {}, [OWN]),
        (pod(), UNWATCHED, []),
        (pod(), UNWATCHED | GUEST, [OWN]),
        (deployment(), {}, [OWN, SELECTOR, TEMPLATE]),
        (deployment(), APART, [OWN, TEMPLATE]),
        (custom(deployment()), {}, [OWN]),
        (pod(), {"setup": deployment()}, [OWN, TEMPLATE]),
        (pod(), {"setup": deployment()} | GUEST, [OWN, SELECTOR, TEMPLATE]),
        (obj("NetworkPolicy"), {}, [OWN]),
        (obj("NetworkPolicy"), GUEST, [OWN, "spec.podSelector.matchLabels"]),
        (workload("Job"), GUEST, [OWN, TEMPLATE]),
        (workload("Job", manualSelector=True), GUEST, [OWN, SELECTOR, TEMPLATE]),
        (
            obj("ValidatingAdmissionPolicyBinding"),
            {},
            [OWN, "spec.matchResources.objectSelector.matchLabels"],
        ),
    ],
)
def test_the_runs_label_is_added_where_others_could_be_selected(tree, options, places):
    assert sorted(find_label(copy([tree], **options)[-1], RUN_LABEL)) == places


def test_a_cluster_scoped_custom_resource_always_has_the_label_for_the_cleanup():
    plan = plan_of([obj("Region")], watch=False)
    [region] = plan.all_sources
    region.is_namespaced = False
    assert RUN_LABEL in Copier(plan, [region], "run").build_tree(region)["metadata"]["labels"]


@pytest.mark.parametrize("kind", ["CronJob", "Job"])
def test_only_the_pods_of_a_cron_job_are_periodic(kind):
    assert any(find_label(copy([workload(kind)])[0], PERIODIC_LABEL)) == (kind == "CronJob")


@pytest.mark.parametrize(
    "tree",
    [
        obj("Node", status={"phase": "Running"}),
        obj("Service", spec={"clusterIP": "None"}),
        obj("Secret", data={"a": "YQ=="}),
        obj("ConfigMap", data={"db.default.svc-in-base64": "ZGIuZGVmYXVsdC5zdmM=", "b": "web.default.svc"}),
        obj("Page", spec={"namespace": "", "namespaceSelector": {"matchLabels": {NAME: "default"}}}),
        obj("Page", spec={"namespace": "web"}),
        obj("RoleBinding", subjects=[{"kind": "User", "name": "a"}]),
        obj("RoleBinding", subjects=[{"kind": "ServiceAccount", "name": "default", "namespace": "other"}]),
        obj("RoleBinding", subjects=[{"kind": "ServiceAccount", "name": "placed", "namespace": "other"}]),
        obj("RoleBinding", subjects=[{"kind": "ServiceAccount", "name": "web", "namespace": RUN}]),
    ],
)
def test_what_does_not_refer_to_the_copy_stays_as_it_was_written(tree):
    accounts = [obj("ServiceAccount", name) for name in ("default", "web")]
    placed = obj("ServiceAccount", "placed", {"namespace": "default"})
    copied = copy([service("db"), *accounts, placed, tree], **APART)[-1]
    assert copied | {"metadata": tree["metadata"]} == tree


def test_host_names_in_lists_lead_to_the_copy():
    _, page = copy([service("db"), obj("Page", spec={"hosts": ["db.default.svc"]})])
    assert page["spec"] == {"hosts": [f"db-{COPY}.{RUN}.svc"]}


def test_a_binding_names_the_copys_policy():
    kind = "ValidatingAdmissionPolicy"
    policy, binding, unbound = copy(
        [obj(kind), obj(f"{kind}Binding", spec={"policyName": "web"}), obj(f"{kind}Binding", "b", spec={})]
    )
    assert binding["spec"]["policyName"] == policy["metadata"]["name"]
    assert "policyName" not in unbound["spec"]


def test_a_namespace_selector_follows_only_the_names_of_namespaces():
    def ingress(name):
        expressions = [
            {"key": NAME, "operator": "In", "values": [name, "kube-system"]},
            {"key": NAME, "operator": "Exists"},
            {"key": "team", "operator": "In", "values": ["shop"]},
        ]
        selectors = {"matchLabels": {NAME: name}}, {"matchExpressions": expressions}
        return {"ingress": [{"from": [{"namespaceSelector": each} for each in selectors]}]}

    [policy] = copy([obj("NetworkPolicy", metadata={"namespace": "shop"}, spec=ingress("shop"))])
    assert policy["spec"] == ingress(RUN)


def test_a_role_aggregates_under_the_runs_own_label_keys():
    selectors = [{"matchLabels": {"a": "1"}}, {"matchExpressions": [{"key": "b", "operator": "Exists"}]}]
    [role] = copy(
        [
            obj(
                "ClusterRole",
                metadata={"labels": {"c": "1"}},
                aggregationRule={"clusterRoleSelectors": selectors},
            )
        ]
    )
    assert "c" not in role["metadata"]["labels"]
    assert role["aggregationRule"]["clusterRoleSelectors"] == [*selectors, {"matchLabels": {f"{RUN}/a": "1"}}]


@pytest.mark.parametrize(
    ("tree", "names"),
    [
        (pod(container={"args": ["db", "the cache", "a-0.b.example.com"]}), [("db", "")]),
        (pod(container={"args": ["db.prod"]}, metadata={"labels": {"env": "test"}}), [("db", "prod")]),
        (obj("ConfigMap", data={"a": "db-0.db"}), [("db-0", "db"), ("db", "")]),
        (obj("Secret", data={"a": "ZGI="}), [("db", "")]),
        (obj("Secret", data={"a": "ZGI="}, stringData={"a": "cache"}), [("cache", "")]),
    ],
)
def test_only_settings_that_look_like_hosts_may_name_services(tree, names):
    assert list(find_service_names(plan_of([tree]).find_object("a"))) == names
