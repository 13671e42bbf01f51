"""The answer mentions only the warnings, causes and logs that fit a container's state."""

import pytest
from msgspec.structs import replace

from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.simulated.behaviour import NO_PROGRAM
from kube.why.answer import why
from kube.why.evidence import PodEvidence
from kube.why.findings import collect_findings
from tests.cluster.harness import build_node, create_api
from tests.why.test_findings import ENDED, NOW, event, pod, state, waiting

LOST = {"exitCode": 137, "reason": "ContainerStatusUnknown"}
LATER = {"exitCode": 143, "startedAt": "2026-01-01T00:08:00Z"}
IN_USE = event("PortInUse", "the port is in use", container="app")
KILLED = event("Killing", "failed liveness probe", container="app")
NEW_SERVICE = event("ServiceCreatedLater", "it restarts for a Service", container="app")
ALWAYS = {"imagePullPolicy": "Always"}


def pod_with(status, **fields):
    return pod(containerStatuses=[status], **fields)


def restarted(last):
    return pod_with(state(last=last, restarts=1))


@pytest.mark.parametrize(
    ("text", "events", "fitting", "others"),
    [
        (
            "is in use",
            [IN_USE],
            pod_with(state()),
            [pod(), pod_with(state(ready=True)), pod_with(state(), phase="Succeeded")],
        ),
        ("the last time", [], restarted(ENDED), [restarted(LOST)]),
        ("no record", [], restarted(LOST), [restarted(ENDED)]),
        ("its node stopped it", [NEW_SERVICE], restarted(ENDED), [restarted(LATER)]),
        ("probe failed again", [KILLED], restarted(LATER), [restarted(LATER | {"exitCode": 1})]),
        ("(SIGTERM).", [], restarted(LATER), []),
        (
            "IfNotPresent",
            [],
            pod_with(state(**waiting("ErrImagePull")), container=ALWAYS),
            [
                pod_with(state(**waiting("ErrImagePull"))),
                pod_with(state(**waiting("ErrImagePull", NO_PROGRAM)), container=ALWAYS),
                pod_with(state(**waiting("CreateContainerError")), container=ALWAYS),
            ],
        ),
    ],
)
def test_a_remark_appears_only_where_it_applies(text, events, fitting, others):
    for each in (fitting, *others):
        assert (text in str(collect_findings(PodEvidence(each, NOW, events=tuple(events))))) == (
            each is fitting
        )


async def explain(subject, *events, **options):
    stored = [replace(each, metadata=ObjectMeta(name=each.reason, namespace="default")) for each in events]
    _, client = create_api(subject, build_node("node-0", runtime="simulated://1"), *stored)
    return (await why(client, "web", namespace="default", now=NOW, decide=False, **options)).pod


@pytest.mark.parametrize(
    ("status", "is_simulated", "logs"),
    [(state(), True, []), (state(terminated=ENDED), True, ["app"]), (state(terminated=LOST), False, [])],
)
async def test_a_lost_container_has_no_log_and_is_not_called_simulated(status, is_simulated, logs):
    read = []

    async def read_log(_pod, container, _is_previous):
        read.append(container)

    answer = await explain(pod_with(status), read_log=read_log)
    assert (answer.simulated, read, answer.unsupported) == (is_simulated, logs, ())


async def test_the_limits_of_a_program_come_from_its_event_or_while_it_runs_from_its_spec():
    status = state() | {"containerID": "simulated://program-coroutine-1"}
    running, pending = (
        pod_with(status, spec={"hostNetwork": True}, phase=each) for each in ("Running", "Pending")
    )
    answer = await explain(running)
    assert (answer.coroutines, answer.host_programs) == (("app",), ())
    assert "hostNetwork" in answer.unsupported[0]
    assert (await explain(pending)).unsupported == ()
    assert (await explain(pending, event("UnsupportedByProgram", "a; b"))).unsupported == ("a", "b")


@pytest.mark.parametrize("ready", [True, False])
async def test_a_rewriting_is_a_finding_or_a_note_but_not_both(ready):
    answer = await explain(
        pod_with(state(ready=ready)), event("Rewritten", "Not rewritten: URL", container="app")
    )
    assert ("URL" in str(answer.notes), "URL" in str(answer.findings)) == (ready, not ready)
