"""What a run makes of a manifest, before it sees a cluster."""

import io
import sys
from base64 import b64encode
from pathlib import Path

import pytest

from kube import BenchmarkError, ConfigurationError
from kube.api.types.core_v1 import Container, PodSpec, ServiceSpec
from kube.bench.inputs import effects
from kube.bench.inputs.nodes import choose_node_groups
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY, RUN
from kube.bench.inputs.templates import Copier
from kube.cli.bench import command
from kube.cli.bench import run as run_command
from tests.bench.manifests import CLAIM, VERSIONS, deployment, obj, page_crd, save, save_steps, service
from tests.bench.test_workloads import medians

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def copy_of(*objects):
    plan = Plan(save(*objects))
    copier = Copier(plan, plan.sources["copy"], "run")
    return {each.reference: copier.build_tree(each) for each in plan.sources["copy"]}


def test_the_table_decides_on_every_built_in_kind_and_every_field_of_a_pod():
    assert VERSIONS.keys() == effects.KINDS.keys()
    pod = effects.KINDS["Pod"]["spec"]
    for struct, rule in (
        (PodSpec, pod),
        (Container, pod["containers"]),
        (ServiceSpec, effects.KINDS["Service"]["spec"]),
    ):
        assert set(struct.__struct_encode_fields__) == rule.keys()


@pytest.mark.parametrize(
    ("tree", "expected"),
    [
        (deployment(hostNetwork=False, volumes=[{"name": "a", "emptyDir": {}}]), []),
        (deployment(volumes=[{"name": "a", "nfs": {"path": "/"}}]), ["disks"]),
        (deployment(initContainers=[{"securityContext": {"privileged": True}}]), ["nodes"]),
        (
            deployment(container={"securityContext": {"capabilities": {"add": ["CHOWN", "SYS_ADMIN"]}}}),
            ["nodes"],
        ),
        (deployment(container={"ports": [{"hostPort": 80}]}), ["nodes"]),
        (deployment(affinity={"podAntiAffinity": {REQUIRED: [{"namespaceSelector": {}}]}}), ["scheduling"]),
        (deployment(fieldOfALaterVersion=True), ["cluster"]),
        (service(type="LoadBalancer", externalIPs=["192.0.2.1"]), ["cloud", "traffic"]),
        (
            obj("Service", metadata={"annotations": {"external-dns.alpha.kubernetes.io/hostname": "a"}}),
            ["traffic"],
        ),
        (obj("PersistentVolumeClaim", spec={"volumeName": "db"}), ["disks"]),
    ],
)
def test_a_field_that_reaches_beyond_the_run_is_found(tree, expected):
    assert [harm.effect for _, harm in effects.find_harms(tree, effects.KINDS[tree["kind"]])] == expected


def test_an_application_keeps_its_names_and_its_references_stay_in_the_copy():
    copy = copy_of(
        obj("Namespace", "shop", {"labels": {"mesh": "on"}}),
        service("db"),
        obj("ConfigMap", data={"a": "db", "b": "db-0.db.shop.svc.cluster.local", "c": "db.shop.com db.conf"}),
        obj("Secret", data={"url": b64encode(b"sql://db.shop:5432").decode()}),
        obj("ServiceAccount"),
        obj("ClusterRoleBinding", subjects=[{"kind": "ServiceAccount", "name": "web", "namespace": "other"}]),
    )
    namespace = f"{RUN}-{COPY}"
    assert copy["namespace/shop"]["metadata"]["labels"]["mesh"] == "on"
    assert copy["service/db"]["metadata"]["name"] == "db"
    assert list(copy["configmap/web"]["data"].values()) == [
        "db",
        f"db-0.db.{namespace}.svc.cluster.local",
        "db.shop.com db.conf",
    ]
    assert copy["secret/web"]["stringData"] == {"url": f"sql://db.{namespace}:5432"}
    assert copy["clusterrolebinding/web"]["subjects"][0]["namespace"] == namespace


def test_a_host_name_with_the_port_of_its_service_leads_to_the_copys_pod():
    settings = obj("ConfigMap", data={"url": "sql://u@db-0.db.prod:443/a", "site": "https://db.com/"})
    plan = Plan(save_steps([settings, service("db"), deployment("db") | {"kind": "StatefulSet"}]))
    copied = Copier(plan, plan.sources["a"], "run").rewrite_hosts(settings["data"])
    assert copied == {"url": f"sql://u@db-{COPY}-0.db-{COPY}.{RUN}:443/a", "site": "https://db.com/"}


def test_numbered_names_warn_of_a_variable_that_names_a_service():
    web = deployment(container={"env": [{"name": "DB_HOST", "value": "db"}]})
    assert "DB_HOST in deployment/web names the Service db" in Plan(save_steps([web, service("db")])).notes[0]


def test_owned_objects_and_helms_other_hooks_are_left_out():
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-abc", "uid": "1"}
    copy = copy_of(
        deployment(),
        obj("Pod", metadata={"ownerReferences": [owner]}),
        obj("Job", metadata={"annotations": {"helm.sh/hook": "pre-delete"}}),
        obj("Service", "kubernetes", {"namespace": "default", "uid": "2"}),
    )
    assert [each["metadata"]["name"] for each in copy.values()] == [f"web-{COPY}"]


def test_the_confirmation_lists_the_objects_and_those_of_unknown_effect():
    lines = Plan(save(page_crd(), obj("Page"), deployment()), count=5).preview().splitlines()
    assert lines[1:3] == [
        "  5 copies of Deployment, Page, with a namespace for each copy",
        "  once, unless they exist: CustomResourceDefinition",
    ]
    assert "unknown effect" in lines[3]


def test_a_misspelled_until_is_refused_before_the_run():
    with pytest.raises(ConfigurationError, match="a condition is written"):
        Plan(save(deployment()), until="condition=Ready=yes")


@pytest.mark.long
def test_the_own_cluster_gets_what_the_pods_of_a_piped_manifest_need(monkeypatch):
    def apart(name, key):
        return {
            "podAntiAffinity": {
                REQUIRED: [{"topologyKey": key, "labelSelector": {"matchLabels": {"app": name}}}]
            }
        }

    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in ("absent", "web")]
    file = save(
        deployment("zones", 4, affinity=apart("zones", "topology.kubernetes.io/zone")),
        deployment("hosts", 6, affinity=apart("hosts", "kubernetes.io/hostname")),
        deployment(
            "gpu",
            container={"resources": {"limits": {"example.com/gpu": 2, "cpu": 64}}},
            nodeSelector={"node-role.kubernetes.io/gpu": "", "kubernetes.io/arch": "arm64"},
        ),
        deployment(
            volumes=[*volumes, {"name": "tls", "secret": {"secretName": "tls"}}], priorityClassName="high"
        ),
        obj("PersistentVolumeClaim", spec=CLAIM | {"storageClassName": "gp3"}),
        obj("Page"),
        obj("PodDisruptionBudget") | {"apiVersion": "policy/v1beta1"},
    )
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(file.read_bytes())))
    result = run_command.measure("run", command.save_pipe(["-", "--runs=1", "--count=2"], Path("piped")))
    assert medians(result)["create: pods"] == 24
    assert "simulated" in result.facts["Nodes"]
    for added in ("secret/tls", "storageclass/gp3", "example.com/gpu", "topology.kubernetes.io/zone"):
        assert added in " ".join(result.notes)


@pytest.mark.parametrize("depth", [600, 5000])
@pytest.mark.parametrize("path", ["app.json", "."])
def test_deeply_nested_json_is_refused(depth, path):
    nested = '{"a":' * depth + "1" + "}" * depth
    Path("app.json").write_text(f'{{"apiVersion": "example.com/v1", "kind": "Page", "spec": {nested}}}')
    with pytest.raises(ConfigurationError, match=r"app\.json.*(deep|depth)"):
        Plan(Path(path))


@pytest.mark.parametrize(("count", "replicas"), [(10**30, 1), (5_000_000, 1), (1, 2_000_000_000)])
def test_a_huge_count_is_refused(count, replicas):
    with pytest.raises(ConfigurationError, match=r"at most 1,000,000 objects.*lower the count"):
        Plan(save(deployment(replicas=replicas)), count=count)


def test_pods_that_need_too_many_nodes_are_refused():
    plan = Plan(save(deployment(container={"ports": [{"containerPort": 80, "hostPort": 80}]})), count=100_000)
    with pytest.raises(BenchmarkError, match="need 130,000 nodes"):
        choose_node_groups(plan)
