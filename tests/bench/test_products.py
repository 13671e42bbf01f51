"""A benchmark of a manifest leaves its installed original alone."""

import gzip
import json
import os
from copy import deepcopy
from pathlib import Path

import pytest

from kube.bench import BenchmarkError
from kube.bench.inputs.exports import SUCCESSORS
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.stand_ins import add_stand_ins
from kube.bench.running.runner import Run
from kube.cli.bench import run as run_command
from kube.sdk.sources import read_objects
from tests.bench.manifests import CLAIM, deployment, obj, save, service
from tests.bench.test_workloads import measure, medians
from tests.e2e.harness import Kubectl, first_kubectl

FOLDER = os.environ.get("KUBE_TEST_MANIFESTS")
FILES = sorted(Path(FOLDER).absolute().glob("*.yaml.gz")) if FOLDER else []
PRODUCTS = {"example": None} | {each.name.removesuffix(".yaml.gz"): each for each in FILES}
HARMLESS_WITH_SIMULATED_PODS = "--allow cloud,cluster,disks,nodes,permissions,scheduling"


def read_product(name):
    if name == "example":
        volume = {"name": "a", "persistentVolumeClaim": {"claimName": "web"}}
        return [deployment(volumes=[volume]), service(), obj("PersistentVolumeClaim", spec=CLAIM)]
    return [each.tree for each in read_objects(gzip.decompress(PRODUCTS[name].read_bytes()))]


def install(kubectl, trees):
    """Returns the file with the installed objects."""
    trees = deepcopy(trees)
    for each in trees:
        each["apiVersion"] = SUCCESSORS.get((each["apiVersion"], each["kind"]), each["apiVersion"])
        if each["kind"] == "Job":
            each["spec"].pop("ttlSecondsAfterFinished", None)
        for webhook in each.get("webhooks", ()):
            webhook["failurePolicy"] = "Ignore"  # so that only a copy's webhook can reject a write
    file = Path("original.json").absolute()
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": trees}))
    kubectl("create", "--validate=false", "-f", str(file))
    return str(file)


def read_state(kubectl, file):
    """Leaves out what controllers write."""
    objects = json.loads(kubectl("get", "-f", file, "-o", "json"))["items"]
    for each in objects:
        each.pop("status", None)
        for field in ("volumeName", "nodeName"):
            each.get("spec", {}).pop(field, None)
        each["metadata"] = [
            each["metadata"].get(key) for key in ("name", "uid", "labels", "deletionTimestamp")
        ]
    return objects, kubectl(
        "get",
        "namespaces,clusterroles,clusterrolebindings,crds,validatingwebhookconfigurations",
        "-o",
        "name",
    )


@pytest.mark.long
@pytest.mark.parametrize(
    "options", ["", pytest.param(HARMLESS_WITH_SIMULATED_PODS, marks=pytest.mark.slow, id="allowed")]
)
@pytest.mark.parametrize("product", PRODUCTS)
def test_the_run_is_refused_or_the_original_is_unchanged_and_takes_writes(
    server, product, options, tmp_path, monkeypatch
):
    kubectl = Kubectl(first_kubectl(), server.kubeconfig, tmp_path)
    for each in PRODUCTS:
        if each == f"{product.removesuffix('-2')}-1-setup":
            install(kubectl, read_product(each))
            kubectl("wait", "crds", "--all", "--for=condition=Established")
    trees = read_product(product)
    # Simulated pods neither serve an API, which would block the deletion of namespaces, nor create Secrets.
    trees = [each for each in trees if each["kind"] != "APIService"]
    plan = Plan(save(*trees), count=2 if options else 1)
    list(add_stand_ins(plan, [each.group for each in plan.all_sources], runs_programs=True))
    monkeypatch.setattr("kube.cli.bench.run.read_plan", lambda _: plan)
    original = install(kubectl, trees)
    before = read_state(kubectl, original)
    measure_step = Run.measure

    def measure_and_write(run, step):
        measurement = measure_step(run, step)
        kubectl("annotate", "-f", original, f"{step.name}=done")
        kubectl("create", "ingress", step.name, "--rule=example.com/=web:80")
        return measurement

    monkeypatch.setattr(Run, "measure", measure_and_write)
    try:
        failures = measure(server, save(*trees), options).invalid
    except BenchmarkError as error:
        failures = [] if "nothing was created" in str(error) and not options else [error]
    assert failures == []
    assert read_state(kubectl, original) == before


@pytest.mark.slow
@pytest.mark.parametrize("product", PRODUCTS)
def test_two_copies_run_on_the_commands_own_cluster(product):
    result = run_command.measure("run", [str(save(*read_product(product))), "--count=2", "--runs=1"])
    assert medians(result)["create: throughput"] > 0
