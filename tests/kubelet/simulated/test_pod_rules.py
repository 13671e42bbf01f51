"""Rules that give scripts to pods."""

import pytest
from msgspec.structs import fields

from kube.api.types.core_v1 import Container, Pod, PodSpec
from kube.apimachinery.config_files import ConfigFieldError
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.cri.simulated.behaviour import KEYS, POD_LEVEL_KEYS, PREFIX
from kube.cri.simulated.distributions import Exponential, Weighted
from kube.cri.simulated.scripts import Script
from kube.cri.simulated.timelines import Phase
from kube.kubelet.simulated.pod_rules import PodRule, build_simulation_annotations

SLOW = Script(run_time="5m")


def pod(annotations=None, owner=("ReplicaSet", "web-5d")) -> Pod:
    owners = (OwnerReference(kind=owner[0], name=owner[1], api_version="v1", uid="u"),)
    metadata = ObjectMeta(
        name="web-5d-x",
        namespace="shop",
        labels={"app": "web", "pod-template-hash": "5d"},
        annotations={f"{PREFIX}{key}": text for key, text in (annotations or {}).items()},
        owner_references=owners,
    )
    containers = (Container(name="web", image="nginx:1.27"), Container(name="log", image="example.com/log"))
    return Pod(metadata=metadata, spec=PodSpec(containers=containers, node_name="node-3"))


def script(*rules, seed=None, **more):
    return {
        key.removeprefix(PREFIX): text
        for key, text in build_simulation_annotations(pod(**more), rules, seed).items()
    }


def test_a_script_has_a_field_for_each_annotation():
    assert {field.encode_name for field in fields(Script)} == {*KEYS, *POD_LEVEL_KEYS}


def test_typed_values_become_annotations():
    found = Script(
        run_time=Exponential(30),
        exit_code=[Weighted({0: 9, "SIGKILL": 1}), 0],
        cpu_usage=[Phase(0.1, 30), Phase(0.1, 60, to=2), "repeat"],
        readiness=False,
        logs=["one", "two"],
    ).annotations
    assert found == {
        f"{PREFIX}run-time": "exponential(30)",
        f"{PREFIX}exit-code": "weighted(0: 9, SIGKILL: 1), 0",
        f"{PREFIX}cpu-usage": "0.1 for 30s, 0.1..2 for 60s, repeat",
        f"{PREFIX}readiness": "false",
        f"{PREFIX}logs": "one\ntwo",
    }
    with pytest.raises(ConfigFieldError, match='exit-code: "300" is not a number from 0 to 255'):
        Script(exit_code=300)


@pytest.mark.parametrize(
    ("fits", "selector"),
    [
        (True, {}),
        (True, {"namespace": "sh*", "name": "web-*", "node": "node-3"}),
        (True, {"labels": {"app": "web"}}),
        (True, {"labels": "app in (web, db), tier != cache"}),
        (True, {"owner": "Deployment/web"}),
        (True, {"owner": "ReplicaSet/*"}),
        (False, {"namespace": "default"}),
        (False, {"node": "node-4"}),
        (False, {"labels": {"app": "db"}}),
        (False, {"owner": "Deployment/we"}),
        (False, {"image": "redis"}),
    ],
    ids=str,
)
def test_a_rule_selects_the_expected_pods(fits, selector):
    assert bool(script(PodRule(**selector, script=SLOW))) is fits


def test_the_owner_can_be_a_cron_job():
    assert script(PodRule(owner="CronJob/nightly", script=SLOW), owner=("Job", "nightly-29012345"))


def test_a_rule_for_an_image_concerns_its_containers():
    assert script(PodRule(image="nginx", script=SLOW)) == {"run-time.web": "5m"}
    assert script(PodRule(image="nginx", script=Script(image_pull_delay=5))) == {"image-pull-delay": "5"}


def test_own_annotations_and_earlier_rules_count_first():
    first = PodRule(script=Script(exit_code=1), containers={"log": Script(run_time="1s"), "gone": SLOW})
    rules = first, PodRule(script=Script(run_time="9s", exit_code=2, logs="x"))
    assert script(*rules, seed=7, annotations={"logs": "own"}) == {
        "logs": "own",
        "run-time.log": "1s",
        "exit-code": "1",
        "run-time": "9s",
        "seed": "7",
    }


def test_errors_name_the_field():
    with pytest.raises(ConfigFieldError, match="labels: "):
        PodRule(labels="app in")
    with pytest.raises(ConfigFieldError, match="owner: web is not KIND/NAME"):
        PodRule(owner="web")


def test_the_use_of_resources_that_kwoks_annotations_give_stays():
    metadata = ObjectMeta(name="web", annotations={"kwok.x-k8s.io/usage-cpu": "250m"})
    rule = PodRule(script=Script(cpu_usage=2, memory_usage="1Gi"))
    found = build_simulation_annotations(Pod(metadata=metadata), (rule,), None)
    assert (found[f"{PREFIX}cpu-usage"], found[f"{PREFIX}memory-usage"]) == ("250m", "1Gi")
