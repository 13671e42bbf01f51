"""The simulated runtime keeps CRI's contract."""

import pytest

from kube.api.types.core_v1 import Probe
from kube.base.cache import MAX_BYTES
from kube.cri.interface import (
    RESTART_POLICY,
    ContainerConfig,
    ContainerEventType,
    ContainerState,
    ImageSpec,
    PodSandboxConfig,
    RuntimeNotFoundError,
    RuntimeServiceError,
    SandboxState,
)
from kube.cri.linux import HOST_NETWORK
from kube.cri.simulated.behaviour import PREFIX
from kube.cri.simulated.images import MAX_IMAGES, SimulatedImages, build_fake_image, full_image_name
from kube.cri.simulated.probes import SimulatedProbes
from tests.cri.conftest import Rig


async def test_a_container_runs_for_ever_without_a_timer(rig: Rig):
    await rig.container(await rig.sandbox())
    await rig.advance(1e6)
    status = await rig.status()
    assert status.containers[0].state is ContainerState.RUNNING
    assert rig.clock.sleepers() == 0
    assert rig.events == []


@pytest.mark.parametrize(
    ("image", "command", "states"),
    [
        ("job", (), "RUNNING"),
        ("registry.k8s.io/pause:3.10", (), "RUNNING"),
        ("job", ("sleep", "60"), "RUNNING"),
        ("job", ("sh", "-c", "echo hello; exit 3"), "EXITED"),
    ],
)
async def test_a_job_runs_as_its_command_says(rig: Rig, image, command, states):
    config = ContainerConfig(
        name="job", image=image, image_ref="ref", command=command, annotations={RESTART_POLICY: "Never"}
    )
    container = await rig.runtime.create_container(await rig.sandbox(), config)
    await rig.runtime.start_container(container)
    await rig.advance(5)
    assert (await rig.status()).containers[0].state.name == states


async def test_the_end_of_a_container_is_an_event(rig: Rig):
    container = await rig.container(await rig.sandbox(run_time="5s", exit_code="2"))
    await rig.advance(4.9)
    assert rig.events == []
    await rig.advance(0.1)
    assert [(event.type, event.container_id, event.pod_uid) for event in rig.events] == [
        (ContainerEventType.STOPPED, container, "u")
    ]
    status = (await rig.status()).containers[0]
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 2, "Error")
    assert status.finished_at - status.started_at == 5


async def test_a_late_start_is_an_event(rig: Rig):
    await rig.container(await rig.sandbox(start_delay="3s"))
    assert (await rig.status()).containers[0].state is ContainerState.CREATED
    await rig.advance(3)
    assert [event.type for event in rig.events] == [ContainerEventType.STARTED]


async def test_stopping_a_sandbox_kills_its_containers_and_releases_its_address(rig: Rig):
    sandbox = await rig.sandbox()
    await rig.container(sandbox)
    assert (await rig.status()).sandbox.ips == ("10.0.0.2",)
    for _ in range(2):
        await rig.runtime.stop_pod_sandbox(sandbox)
    status = await rig.status()
    assert status.sandbox.state is SandboxState.NOT_READY
    assert status.containers[0].exit_code == 137
    await rig.runtime.remove_pod_sandbox(sandbox)
    assert (await rig.status()).sandbox is None
    assert len(rig.runtime) == 0


async def test_addresses_wrap_around_and_run_out(rig: Rig):
    taken = [await rig.sandbox(uid=str(number)) for number in range(5)]
    with pytest.raises(RuntimeServiceError, match="no IP addresses available"):
        await rig.sandbox(uid="more")
    await rig.runtime.remove_pod_sandbox(taken[3])
    await rig.runtime.remove_pod_sandbox(taken[1])
    await rig.sandbox(uid="again")
    assert (await rig.status("again")).sandbox.ips == ("10.0.0.5",)


async def test_in_the_hosts_network_a_pod_has_no_address_of_its_own(rig: Rig):
    await rig.runtime.run_pod_sandbox(PodSandboxConfig("web", "u", "default", linux=HOST_NETWORK))
    assert (await rig.status()).sandbox.ips == ()


async def test_the_newest_container_comes_first(rig: Rig):
    sandbox = await rig.sandbox(run_time="0s")
    first = await rig.container(sandbox)
    second = await rig.container(sandbox)
    assert [each.id for each in (await rig.status()).containers] == [second, first]
    await rig.runtime.remove_container(first)
    await rig.runtime.remove_container(first)
    assert [each.id for each in (await rig.status()).containers] == [second]


async def test_a_missing_container_cannot_be_started(rig: Rig):
    with pytest.raises(RuntimeNotFoundError):
        await rig.runtime.start_container("nobody")
    with pytest.raises(RuntimeNotFoundError):
        await rig.runtime.create_container("nobody", ContainerConfig("web", "web:1", ""))
    await rig.runtime.stop_container("nobody", 1)
    container = await rig.container(await rig.sandbox())
    with pytest.raises(RuntimeServiceError, match="already been started"):
        await rig.runtime.start_container(container)


async def test_a_power_failure_sends_no_events(rig: Rig):
    await rig.container(await rig.sandbox(run_time="5s"))
    rig.runtime.simulate_power_loss()
    await rig.advance(10)
    assert rig.events == []
    assert len(rig.runtime) == 0


async def test_an_image_is_missing_until_its_pulls_succeed(rig: Rig):
    annotations = {f"{PREFIX}image-pull-failures": "2"}
    spec = ImageSpec("nginx", annotations)
    for _ in range(2):
        assert await rig.images.image_status(spec) is None
        with pytest.raises(RuntimeServiceError, match="nginx:latest"):
            await rig.images.pull_image(spec)
    image = await rig.images.pull_image(spec)
    assert await rig.images.image_status(spec) == image
    assert await rig.images.list_images() == (image,)


@pytest.mark.parametrize(("length", "limit"), [(10, MAX_IMAGES), (MAX_BYTES // 10, 10)])
async def test_a_node_forgets_the_images_that_were_asked_for_least_recently(rig: Rig, length, limit):
    annotations = {f"{PREFIX}image-pull-delay": "0s"}
    used, unused, *others = [ImageSpec(f"{number:0{length}}", annotations) for number in range(limit + 1)]
    for spec in (used, unused, *others):
        await rig.images.pull_image(spec)
        assert await rig.images.image_status(used) is not None
    assert await rig.images.image_status(unused) is None
    assert len(await rig.images.list_images()) == limit


async def test_logs_are_the_annotations(rig: Rig):
    container = await rig.container(await rig.sandbox(logs="hello"))
    log = rig.streams.container_log(container)
    assert [log.read_line(number).text for number in log.available_line_range()] == [b"hello\n"]


def test_names_and_digests_follow_from_the_image_alone():
    assert full_image_name("nginx:1.27") == "docker.io/library/nginx:1.27"
    assert build_fake_image("nginx").id == build_fake_image("nginx").id != build_fake_image("nginx:1").id


async def test_containers_use_what_their_annotations_say(rig: Rig):
    await rig.container(await rig.sandbox(cpu_usage="250m", memory_usage="64Mi"))
    await rig.advance(8)
    (stats,) = await rig.runtime.list_pod_sandbox_stats()
    (container,) = stats.containers
    assert (container.cpu.usage_nano_cores, container.cpu.usage_core_nano_seconds) == (250 * 10**6, 2 * 10**9)
    assert container.memory.working_set_bytes == 64 << 20


async def test_an_unknown_amount_is_refused(rig: Rig):
    with pytest.raises(RuntimeServiceError, match="not a CPU quantity"):
        await rig.container(await rig.sandbox(cpu_usage="much"))


async def test_without_programs_an_unknown_command_succeeds_and_a_container_can_be_removed(rig: Rig):
    container = await rig.container(await rig.sandbox())
    assert (await rig.runtime.exec_sync(container, ["false"], 1)).exit_code == 1
    assert (await rig.runtime.exec_sync(container, ["curl"], 1)).exit_code == 0
    await rig.runtime.remove_container(container)
    assert (await rig.status()).containers == ()


def test_a_pull_that_may_fail_or_take_time_is_not_instant():
    specs = (
        ImageSpec("web"),
        ImageSpec("web:404"),
        ImageSpec("web", annotations={f"{PREFIX}image-pull-delay": "1s"}),
    )
    assert [SimulatedImages(None, None).is_pull_instant(each) for each in specs] == [True, False, False]


async def test_a_probed_container_keeps_its_age_when_the_clock_steps_back(rig: Rig):
    container = await rig.container(await rig.sandbox(readiness_delay="10s"))
    probes = SimulatedProbes(rig.runtime, rig.clock)
    for is_ready in (False, False, True):
        assert probes.probe("Readiness", container, "", Probe())[0] == is_ready
        rig.clock.set_now(rig.clock.now() - 3600)
        await rig.advance(6)
