"""What is wrong with a Service's selector and ports."""

import pytest

from kube.api.types.core_v1 import Service
from kube.why.services import explain_service, select_pods
from kube.why.workloads import PodStatusGroup, WorkloadAnswer, add_service_findings
from tests.cluster.harness import build_namespaced, create_api
from tests.why.test_findings import pod

LABELS = {"labels": {"app": "web"}}
LISTENING = pod(meta=LABELS, container={"ports": [{"containerPort": 8080}]})


def build_service(target=80, **spec):
    return build_namespaced(
        Service,
        "web",
        spec={"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": target}], **spec},
    )


def test_a_service_selects_the_unfinished_pods_of_its_namespace_by_label():
    pods = [LISTENING, pod(), pod(meta=LABELS | {"namespace": "other"}), pod(meta=LABELS, phase="Failed")]
    assert select_pods(build_service(), pods) == [LISTENING]
    assert select_pods(build_service(selector={}), pods) == []


@pytest.mark.parametrize(
    ("service", "pods", "reasons"),
    [
        (build_service(), [], ["NoPods"]),
        (build_service(selector={}), [], []),
        (build_service(type="ExternalName"), [], []),
        (build_service(), [LISTENING], ["UndeclaredTargetPort"]),
        (build_service(8080), [LISTENING], []),
        (build_service(clusterIP="None"), [LISTENING], []),
        (build_service(), [pod()], []),
    ],
)
def test_only_what_keeps_clients_from_the_pods_is_reported(service, pods, reasons):
    assert [each.reason for each in explain_service(service, pods, service.spec.ports)] == reasons


@pytest.mark.parametrize("readiness", [[], [False], [True]])
async def test_the_service_of_a_workload_is_checked_once_its_pods_are_ready(readiness):
    groups = tuple(PodStatusGroup("Running", each, ("web-0",)) for each in readiness)
    found = await add_service_findings(
        create_api(build_service())[1], WorkloadAnswer("Deployment", "web", "default", 1, groups, ())
    )
    assert bool(found.findings) == (readiness == [True])
