"""Which output of real containers reaches the user."""

import asyncio
import sys
from contextlib import aclosing
from types import SimpleNamespace

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import ImageRule
from kube.cri.interface import ContainerConfig
from kube.cri.programs.log import MAX_LINE, HostProgramContainerLog
from kube.cri.programs.runner import HostProgramRunner
from kube.kubelet.runtimes.output_follower import follow_container
from tests.clock import FakeClock
from tests.cri.programs.workloads import idle

RULES = [ImageRule(image="coroutine", run=idle), ImageRule(image="command", command="a")]
LABELS = {f"io.kubernetes.pod.{each}": "a" for each in ("namespace", "name", "uid")}


async def follow(image, runtime, *writes, prints_logs=False):
    """The container exits with the code 3, and another one of its pod with 4. Returns the loop iterations taken."""
    log = HostProgramContainerLog(float)
    for each in writes:
        log.write(each)
    log.mark_complete()
    status = SimpleNamespace(
        containers=[SimpleNamespace(id=str(code), exit_code=code, message="") for code in (3, 4)]
    )
    machine = SimpleNamespace(
        streams=SimpleNamespace(container_log=lambda _: log),
        runtime=SimpleNamespace(name=runtime, pod_status=lambda _: asyncio.sleep(0, status)),
    )
    async with aclosing(
        HostProgramRunner(RULES, FakeClock(), lambda: None, prints_logs=prints_logs)
    ) as runner:
        follow_container(runner, machine, "3", ContainerConfig("main", image, "", labels=LABELS))
        iterations, following = 0, asyncio.gather(*runner.output.followers.running())
        while not following.done():
            iterations += 1
            await asyncio.sleep(0)
        await following
    return iterations


@pytest.mark.parametrize(
    ("image", "runtime", "count"),
    [("command", "process", 1), ("coroutine", "oci", 1), ("coroutine", "process", 0), ("other", "oci", 0)],
)
async def test_the_failure_of_a_program_is_reported_unless_the_runner_does_that(
    caplog, image, runtime, count
):
    await follow(image, runtime)
    assert caplog.text.count("has exited") == caplog.text.count("with the code 3.") == count


async def test_on_request_any_containers_writes_are_joined_to_lines_of_limited_length(capsys, monkeypatch):
    monkeypatch.setattr("kube.base.terminal._DRAIN_SECONDS", 600)
    await follow("other", "oci", b"a", b"b\n", b"c" * MAX_LINE, b"d", prints_logs=True)
    assert capsys.readouterr().err.splitlines() == [
        f"a/a/main | {each}" for each in ("ab", "c" * MAX_LINE, "d")
    ]


async def test_a_long_log_is_copied_in_batches():
    assert await follow("command", "oci") < await follow("command", "oci", *[b"line\n"] * 500) < 50
