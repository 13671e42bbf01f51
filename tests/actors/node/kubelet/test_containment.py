"""An error that concerns one pod affects only that pod. It is reported, and the operation is tried again."""

from random import Random

import pytest

from kube.actors.node.kubelet import CompareState
from kube.api.types.core_v1 import (
    Container,
    ContainerPort,
    ExecAction,
    Pod,
    PodSecurityContext,
    Probe,
    ResourceRequirements,
    Toleration,
)
from kube.apimachinery.errors import service_unavailable
from kube.cri.interface import RuntimeServiceError
from kube.cri.simulated.images import SimulatedImages
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.kubelet.node.admission import NodeResourceUsage
from kube.kubelet.pods.status_manager import StatusManager
from tests.repetitions import sample


def kubelet(world):
    [info] = [each for each in world.system.describe() if each.kind == "Kubelet"]
    return info


def fail(monkeypatch, kind, name, error, *, times=1):
    """Makes the first calls of a method fail. Returns a list with the number of failures that are left."""
    healthy, left = getattr(kind, name), [times]

    async def method(self, *arguments, **options):
        if left[0]:
            left[0] -= 1
            raise error
        return await healthy(self, *arguments, **options)

    monkeypatch.setattr(kind, name, method)
    return left


@pytest.mark.parametrize(
    "error", [RuntimeError("a bug"), RuntimeServiceError("the runtime is down")], ids=repr
)
@pytest.mark.parametrize(
    "method",
    ["pod_status", "run_pod_sandbox", "image_status", "create_container", "start_container"],
)
async def test_a_failed_step_is_reported_and_repeated(world, monkeypatch, method, error):
    node = world.node()
    await node.start(world.system)
    fail(monkeypatch, SimulatedImages if method == "image_status" else SimulatedRuntime, method, error)
    await world.create("web")
    await world.settle()
    await world.create("other")
    await world.running("other")
    await world.advance(10)
    await world.running("web")
    assert kubelet(world).restarts == 0
    assert any(str(error) in message for _, message in await world.events("web"))
    assert await world.differences(node) == []


async def test_a_status_that_is_not_written_is_written_later(world, monkeypatch):
    await world.node().start(world.system)
    fail(monkeypatch, StatusManager, "write", service_unavailable("not now"), times=3)
    await world.create("web")
    for _ in range(4):
        await world.advance(5)
    await world.running("web")
    said = [message for reason, message in await world.events("web") if reason == "FailedSync"]
    assert said == ["error syncing pod: not now"]


async def test_a_container_that_could_not_be_killed_is_killed_later(world, monkeypatch):
    node = world.node()
    await node.start(world.system)
    await world.create("web", Container(name="a", image="a:1"), Container(name="b", image="b:1"))
    await world.running("web")
    fail(monkeypatch, SimulatedRuntime, "stop_container", RuntimeError("a bug"))
    await world.client.delete(Pod, "web")
    await world.advance(1)
    await world.client.wait_for_deletion(Pod, "web", timeout=5)
    assert ("FailedKillPod", "error killing pod: RuntimeError: a bug") in await world.events("web")
    assert await world.differences(node) == []


async def test_a_failing_pull_is_not_repeated_without_pause(world, monkeypatch):
    await world.node().start(world.system)
    left = fail(monkeypatch, SimulatedImages, "pull_image", RuntimeError("a bug"), times=4)
    await world.create("web", annotations={"image-pull-delay": "0s"})
    for _ in range(4):
        await world.advance(1)
    assert left == [1]  # at 0, 1 and 3 s; then at 7
    for _ in range(4):
        await world.advance(10)
    await world.running("web")


async def test_a_pod_whose_admission_fails_leaves_nothing_and_is_admitted_later(world, monkeypatch):
    node = world.node()
    await node.start(world.system)
    await world.create("web")
    await world.running("web")
    await node.kill()
    add, left = NodeResourceUsage.add, [1]

    def broken(self, pod):
        add(self, pod)
        if left[0]:
            left[0] -= 1
            raise RuntimeError("a bug")

    monkeypatch.setattr(NodeResourceUsage, "add", broken)
    again = world.node()
    await again.start(world.system)
    await world.settle()
    assert f"pod {(await world.pod('web')).metadata.uid} has no worker" in await world.differences(again)
    await world.advance(1)
    await world.settle()
    assert await world.differences(again) == []
    assert len(again.runtime) == 1


async def test_the_consistency_check_finds_wrong_kubelet_records(world):
    node = world.node()
    await node.start(world.system)
    one_cpu = ResourceRequirements(requests={"cpu": "1"})
    pod = await world.create("web", Container(name="a", image="a:1", resources=one_cpu))
    await world.running("web")
    uid = pod.metadata.uid
    assert await node.ref.ask(CompareState(), timeout=5) == []
    usage = world.kubelet(node)._state.usage
    usage.amounts["cpu"] = 0
    assert await node.ref.ask(CompareState(), timeout=5) == ["cpu is summed up to 0, not to 1000000000"]
    usage.remove(uid)
    assert (await world.differences(node))[0].startswith(f"pod {uid} is counted with None, not with ")
    assert await node.ref.ask(CompareState(()), timeout=5) == [
        f"pod {uid} is gone and has a worker",
        f"pod {uid} is gone and has a sandbox",
        "cpu is summed up to -1000000000, not to 0",
    ]


async def test_the_containers_of_a_pod_that_was_deleted_meanwhile_are_removed(world):
    node = world.node()
    await node.start(world.system)
    for name in ("goes", "stays"):
        await world.create(name)
        await world.running(name)
    world.kubelet(node)._stream.stop()
    await world.client.delete(Pod, "goes", grace_period_seconds=0)
    await world.crash(node)
    assert kubelet(world).restarts == 1
    assert len(node.runtime) == 1
    assert await world.differences(node) == []


INT32, INT64, AEONS = 2**31 - 1, 2**63 - 1, 10**11
QUANTITIES = ("0", "1n", "0.001", "50E", "9223372036854775807", "1e100", "16Ei", "1e-9")
SECONDS = (0, 1, 30, INT32)
DURATIONS = ("0", "1ns", "9" * 30, "forever", "99999999h", "0..9999999999", "1e9", "soon", "")
TEXTS = ("", "\x00", "\N{SNOWMAN}" * 1000, "{}", "%s", "\n", "-1")
KEYS = ("start-delay", "run-time", "stop-delay", "readiness-delay", "liveness-fail-after", "image-pull-delay")


def odd_pod(draw: Random):
    """A container, annotations and a spec with extreme values, some of them invalid."""
    probe = Probe(
        exec=ExecAction(command=("x",)),
        initial_delay_seconds=draw.choice(SECONDS),
        period_seconds=draw.choice(SECONDS[1:]),
        timeout_seconds=draw.choice(SECONDS[1:]),
        failure_threshold=draw.choice(SECONDS[1:]),
    )
    resources = draw.sample(("cpu", "memory", "ephemeral-storage"), draw.randrange(3))
    container = Container(
        name="web",
        image=draw.choice(("web:1", "UPPER", "a" * 5000, "x@sha256:" + "0" * 64)),
        resources=ResourceRequirements(requests={name: draw.choice(QUANTITIES) for name in resources}),
        ports=(ContainerPort(container_port=80, host_port=draw.choice((0, 0, 1, 65535)), protocol="TCP"),),
        liveness_probe=draw.choice((None, probe)),
        readiness_probe=draw.choice((None, probe)),
        startup_probe=draw.choice((None, probe)),
    )
    annotations = {key: draw.choice(DURATIONS) for key in draw.sample(KEYS, draw.randrange(3))}
    annotations |= {
        key: draw.choice(TEXTS) for key in draw.sample(("exit-code", "logs", "x"), draw.randrange(2))
    }
    return container, {
        "annotations": annotations,
        "active_deadline_seconds": draw.choice((None, 1, INT32)),
        "termination_grace_period_seconds": draw.choice((None, -INT64, -1, 0, AEONS)),
        "restart_policy": draw.choice(("Always", "OnFailure", "Never")),
        "security_context": draw.choice((None, PodSecurityContext(run_as_non_root=True, run_as_user=0))),
        "tolerations": (Toleration(operator="Exists", effect="NoExecute", toleration_seconds=-INT64),),
    }


@pytest.mark.long
@pytest.mark.parametrize("seed", range(sample(2, of=6)))
async def test_no_value_of_a_pod_harms_the_kubelet_or_other_pods(world, seed):
    draw = Random(seed)
    node = world.node()
    await node.start(world.system)
    names = [f"odd-{number}" for number in range(40)]
    for name in names:
        container, spec = odd_pod(draw)
        await world.create(name, container, **spec)
    for seconds in (0.5, 40, 1e7):
        await world.advance(seconds)
    await world.create("plain")
    await world.running("plain")
    for name in names:
        await world.client.delete(Pod, name, grace_period_seconds=draw.choice((None, AEONS)))
    await world.advance(40)
    for pod in (await world.client.list(Pod)).items:
        await world.client.delete(Pod, pod.metadata.name, grace_period_seconds=0)
    await world.settle()
    assert kubelet(world).restarts == 0
    assert await world.differences(node) == []
    assert len(node.runtime) == 0
