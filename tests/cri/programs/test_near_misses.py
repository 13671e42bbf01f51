"""A rule that almost matches an image is used, or keeps the container from being simulated."""

import pytest

from kube import Cluster, ImageRule
from kube.cri.programs.near_misses import explain_near_miss
from kube.cri.programs.rules import find_image_rule
from tests.cri.programs.workloads import build_pod, idle, wait_for_reason


@pytest.mark.parametrize(
    ("pattern", "image", "outcome"),
    [
        ("web", "ghcr.io/acme/web:1", "runs"),
        ("acme/web:1", "localhost:5000/acme/web:1", "runs"),
        ("acme/*", "ghcr.io/acme/web", "runs"),
        ("web", "docker.io/library/web:1", "runs"),
        ("ghcr.io/acme/web", "web:1", "refused"),
        ("ghcr.io/acme/web", "quay.io/acme/web", "refused"),
        ("web:1", "web:2", "refused"),
        ("my_web", "acme/my-web", "refused"),
        ("web", "acme/myweb", "simulated"),
        ("web", "web/proxy", "simulated"),
        ("acme/web", "other/web", "simulated"),
    ],
)
def test_a_rule_matches_the_end_of_a_name_and_refuses_other_spellings(pattern, image, outcome):
    rules = [ImageRule(image=pattern, run=idle)]
    assert (find_image_rule(rules, image) is not None) == (outcome == "runs")
    if outcome != "runs":
        assert bool(explain_near_miss(rules, image)) == (outcome == "refused")


def test_a_rule_with_the_whole_name_comes_before_one_with_its_end():
    rules = [ImageRule(image=each, run=idle) for each in ("web", "ghcr.io/acme/web")]
    assert find_image_rule(rules, "ghcr.io/acme/web:1") is rules[1]


async def test_no_pod_is_ready_without_the_program_that_was_meant_for_it():
    async def greet(pod):
        pod.log("hello")

    pods = [
        build_pod(image="ghcr.io/acme/web:1", spec={"restartPolicy": "Never"}),
        build_pod("api", image="api:2"),
    ]
    async with Cluster(programs={"web": greet, "api:1": idle}, manifests=pods) as cluster:
        await cluster.client.wait_for("pod/web", "Succeeded")
        assert 'name the rule "api"' in await wait_for_reason(cluster.client, "MissingProgram", "api")
