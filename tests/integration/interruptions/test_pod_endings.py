"""Each kind of pod ends once and completely, whatever ends it, and whatever follows while it is ending."""

import asyncio
from contextlib import suppress

import psutil
import pytest

from kube import Cluster
from kube.simulation import run
from tests.cluster.harness import create_cluster
from tests.counts import restoring_counts
from tests.cri.programs.workloads import build_pod, idle
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = pytest.mark.long
CONTROLLERS = ["nodeipam", "serviceaccount", "root-ca-certificate-publisher"]
GRACE, HOOK = 600, 40
ENDINGS = {
    "delete": lambda cluster, pod: cluster.client.delete("pod", pod),
    "hurry": lambda cluster, pod: cluster.client.delete("pod", pod, grace_period_seconds=GRACE - 1),
    "stop": lambda cluster, _: cluster.stop(),
    "kill": lambda cluster, _: cluster.kill_node("node-0"),
}
SPEC = {"nodeName": "node-0", "terminationGracePeriodSeconds": GRACE}


@pytest.mark.parametrize("pause", [HOOK / 2, HOOK * 2], ids=["during the hook", "after SIGTERM"])
@pytest.mark.parametrize(
    ("first", "second"), [("delete", "delete"), ("delete", "stop"), ("stop", "stop"), ("delete", "kill")]
)
def test_coroutines_that_never_exit_are_cancelled_once_and_share_one_deadline(first, second, pause):
    run(check_timeline(first, second, pause))


async def check_timeline(first, second, pause):
    async def ignore_cancellation(pod):
        while True:
            with suppress(asyncio.CancelledError):
                await idle(pod)
            journal.append((pod.container, loop.time() - began))

    journal, loop = [], asyncio.get_running_loop()
    sidecars = [{"name": name, "image": "web", "restartPolicy": "Always"} for name in "ab"]
    pod = build_pod(
        spec=SPEC | {"initContainers": sidecars}, lifecycle={"preStop": {"sleep": {"seconds": HOOK}}}
    )
    settings = {"programs": {"web": ignore_cancellation}, "shutdown_grace_period": 10 * GRACE}
    async with create_cluster(controllers=CONTROLLERS, manifests=pod, **settings) as cluster:
        await cluster.client.wait_for("pod/web")
        began = loop.time()
        ending = asyncio.create_task(ENDINGS[first](cluster, "web"))
        await asyncio.sleep(pause)
        await asyncio.gather(ending, ENDINGS[second](cluster, "web"))
        if second == "delete":
            await cluster.client.wait_for_deletion("pod/web", timeout=10 * GRACE)
        end, seen = loop.time() - began, list(journal)
    expected = [("main", HOOK), ("b", GRACE), ("a", GRACE + 1)]
    expected_end = pause if second == "kill" else GRACE + 2
    assert seen == [(name, pytest.approx(at, abs=1)) for name, at in expected if at < expected_end]
    assert end == pytest.approx(expected_end, abs=1)


WORKER = """cd "$0"; trap 'echo SIGTERM >>journal' TERM; (sleep 600; :) & echo started >>journal
until [ -e may-exit ]; do sleep 0.02; done; echo exited >>journal"""
PRE_STOP = (
    'cd "$0"; echo hook >>journal; until [ -e may-return ]; do sleep 0.02; done; echo returned >>journal'
)
WHOLE_JOURNAL = ["started", "hook", "returned", "SIGTERM", "exited"]


class ProcessPod:
    """A shell with a child. Its hook returns, and it exits, only when the test allows that."""

    def __init__(self, directory):
        self.name, self.directory = directory.name, directory
        directory.mkdir()
        (directory / "journal").touch()
        hook = {"preStop": {"exec": {"command": ["sh", "-c", PRE_STOP, str(directory)]}}}
        self.manifest = build_pod(
            self.name,
            spec=SPEC | {"volumes": [{"name": "a", "hostPath": {"path": str(directory)}}]},
            volumeMounts=[{"name": "a", "mountPath": str(directory)}],
            command=["sh", "-c", WORKER, str(directory)],
            lifecycle=hook,
        )

    def read_journal(self):
        return (self.directory / "journal").read_text().split()

    async def advance_to(self, entry):
        if gate := {"SIGTERM": "may-return", "exited": "may-exit"}.get(entry):
            (self.directory / gate).touch()
        await until(lambda: entry in self.read_journal(), pause=0.01)

    def has_processes(self):
        return any(
            str(self.directory) in (each.info["cmdline"] or ()) for each in psutil.process_iter(["cmdline"])
        )


def create_process_cluster(runtime="simulated", **settings):
    return Cluster(
        programs={"web": "host-image"},
        runtime=runtime,
        controllers=CONTROLLERS,
        scheduler=False,
        shutdown_grace_period=GRACE,
        **settings,
    )


@needs.shell
@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("runtime", ["simulated", "process"])
async def test_processes_get_one_whole_hook_and_one_sigterm(runtime, ending, tmp_path, request):
    if runtime == "process":
        request.getfixturevalue("real_node")
    pods = {entry: ProcessPod(tmp_path / entry.lower()) for entry in ("SIGTERM", "hook", "started")}
    async with create_process_cluster(
        runtime=runtime, dns_upstreams=(), image_dir=tmp_path / "images"
    ) as cluster:
        for entry, pod in pods.items():
            await cluster.client.wait_for(await cluster.client.create(pod.manifest), timeout=300)
            await pod.advance_to("started")
            if entry != "started":
                await cluster.client.delete("pod", pod.name)
                await pod.advance_to(entry)
        if ending == "kill":
            await cluster.kill_node("node-0")
        else:
            calls = asyncio.gather(*(ENDINGS[ending](cluster, pod.name) for pod in pods.values()))
            for entry in ("hook", "SIGTERM", "exited"):
                for pod in pods.values():
                    await pod.advance_to(entry)
            await calls
        await until(lambda: not any(pod.has_processes() for pod in pods.values()), pause=0.05)
    for entry, pod in pods.items():
        assert (
            pod.read_journal()
            == WHOLE_JOURNAL[: WHOLE_JOURNAL.index(entry) + 1 if ending == "kill" else None]
        )


@needs.shell
async def test_nothing_is_held_for_a_deleted_pod_or_a_finished_command():
    async def start_pod(name):
        pod = await cluster.client.create(build_pod(name, spec=SPEC, command=["sleep", "600"]))
        return await cluster.client.wait_for(pod, timeout=300)

    async def read_slowly(*_):
        has_output.set()
        await may_read.wait()

    has_output, may_read = asyncio.Event(), asyncio.Event()
    async with create_process_cluster() as cluster:
        first = await start_pod("first")
        program = cluster.node_machines.programs.runner.pods[first.metadata.uid].programs["main"]
        async with restoring_counts(ignore=("timer",)):  # a new cluster is still starting watches
            async with restoring_counts(ignore=("timer", "descriptor")):
                command = asyncio.create_task(program.execute(["echo"], None, read_slowly))
                await has_output.wait()
            may_read.set()
            await command
            second = await start_pod("second")
            await cluster.client.exec(second, "true")
            await cluster.client.delete(second)
            await cluster.client.wait_for_deletion(second, timeout=300)
