"""Programs' failures reach the user without being asked for, and their logs on request."""

import asyncio
import socket
import subprocess
import sys
import threading
from types import SimpleNamespace

import aiohttp
import pytest

from kube import Cluster
from kube.base.terminal import BackgroundStderr
from kube.cri.interface import ContainerConfig
from kube.cri.programs.output import ContainerOutput, ProgramOutput
from tests.cri.programs.workloads import READY_WHEN_LISTENING, build_pod, build_service, idle

ONCE = {"restartPolicy": "Never"}


def build_config(image):
    return ContainerConfig(name="main", image=image, image_ref=image)


async def wait_for_text(caplog, text):
    async with asyncio.timeout(120):
        while text not in caplog.text:  # noqa: ASYNC110  # a log has no event
            await asyncio.sleep(0.05)


def list_errors(caplog):
    return [each.getMessage() for each in caplog.records if each.levelname == "ERROR"]


@pytest.mark.long
async def test_a_handlers_exception_is_logged_once_with_the_pods_name(caplog):
    async def app(scope, *_):
        raise KeyError(scope.get("path"))

    manifests = [build_service(), build_pod(**READY_WHEN_LISTENING)]
    async with Cluster(programs={"web": lambda pod: pod.serve(app, 8080)}, manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/web")
        for path in ("first", "second"):
            async with aiohttp.request(
                "GET", "http://{}:{}/{}".format(*await cluster.address("web", 80), path)
            ) as got:
                assert got.status == 500
            await wait_for_text(caplog, "KeyError: '/first'")
        assert "/second" in await cluster.client.logs("web")
    (message,) = list_errors(caplog)
    assert message.startswith("The container web/main has raised an exception:")


async def test_the_cause_of_a_servers_failed_start_is_in_the_pods_log():
    async def serve(pod):
        with socket.create_server((pod.host, pod.port(80))):
            await pod.serve(lambda *_: asyncio.sleep(0), 80)

    async with Cluster(programs={"web": serve}, manifests=build_pod(spec=ONCE)) as cluster:
        await cluster.client.wait_for("pod/web", "Failed")
        assert "failed to start: [Errno" in await cluster.client.logs("web")


async def check_failed_exit(caplog, capsys, **settings):
    in_two_writes = r"import os, time; os.write(1, b'a\x1b'); time.sleep(0.1); os.write(1, b'[2J\rb')"
    command = [sys.executable, "-c", f"{in_two_writes}; raise SystemExit(3)"]
    async with Cluster(programs={"web": command}, manifests=build_pod(spec=ONCE), **settings):
        await wait_for_text(caplog, "web/main has exited with the code 3:\n  a\\x1b[2J\\rb")
    assert capsys.readouterr().err == ("web/main | a\\x1b[2J\\rb\n" if settings["print_logs"] else "")


@pytest.mark.parametrize("print_logs", [False, True])
async def test_a_failed_exit_is_always_logged_and_lines_are_printed_on_request(caplog, capsys, print_logs):
    await check_failed_exit(caplog, capsys, print_logs=print_logs)


async def test_real_nodes_show_their_programs_too(real_node, caplog, capsys):
    await check_failed_exit(caplog, capsys, print_logs=True, runtime="process", dns_upstreams=())


async def test_a_container_that_was_asked_to_stop_has_not_failed(caplog):
    async with Cluster(programs={"web": idle}, manifests=build_pod()) as cluster:
        await cluster.client.wait_for("pod/web")
    assert list_errors(caplog) == []


@pytest.mark.parametrize(("image", "reports"), [("web", 1), ("web-{}", 10)])
async def test_many_failures_do_not_flood_the_log(caplog, image, reports):
    output = ProgramOutput()
    for number in range(100):
        container = ContainerOutput(
            output, "default", f"pod-{number}", build_config(image.format(number)), None
        )
        container.add_line(b"failed at %d" % number)
        container.finish(1)
    assert len(list_errors(caplog)) == reports


def test_a_stalled_terminal_blocks_nothing_and_dropped_lines_are_counted(monkeypatch):
    resumed, counted, written = threading.Event(), threading.Event(), []

    def write(text):
        resumed.wait()
        written.append(text)
        if "left out" in text:
            counted.set()

    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=write))
    terminal = BackgroundStderr()
    for _ in range(1000):
        terminal.write("x" * 10_000)
    resumed.set()
    assert counted.wait(120)
    terminal.close()
    assert int(written.pop().split()[0]) == 1000 - len(written) > 500


@pytest.mark.long
def test_a_failed_test_shows_the_last_lines_of_its_programs(tmp_path):
    (tmp_path / "test_it.py").write_text(f"""
from kube.testing import KubeServer
async def run(pod): pod.log(6 * 7)
def test_it():
    with KubeServer(programs=dict(web=run), manifests={build_pod(spec=ONCE)!r}) as server:
        server.client.wait_for("pod/web", "Succeeded")
    assert False
""")
    done = subprocess.run(
        [sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "web/main | 42" in done.stdout


@pytest.mark.parametrize(
    ("code", "what"), [(0, "has raised an exception"), (1, "has exited with the code 1")]
)
async def test_a_traceback_before_an_exit_is_reported_once(caplog, code, what):
    container = ContainerOutput(ProgramOutput(), "default", "web", build_config("web"), None)
    for line in (b"Traceback (most recent call last):", b'  File "a.py"', b"KeyError", b"later"):
        container.add_line(line)
    container.finish(code)
    (message,) = list_errors(caplog)
    assert (what in message, "KeyError" in message, "later" in message) == (True, True, bool(code))
