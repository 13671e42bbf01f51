"""The marker kube_simulation, as a user runs it."""

import os
import re
import shlex
import signal
import subprocess
import sys

import pytest

from tests.docs.test_documents import blocks
from tests.e2e.harness import REPOSITORY
from tests.platforms.home import home_variables

pytestmark = pytest.mark.long

ROLLOUT = '''
import asyncio, aiohttp, pytest
from aiohttp import web

APP = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 3, selector: {matchLabels: {app: web}},
 template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "web:1"}]}}}}
"""

async def serve(pod):
    async def handle(request):
        await asyncio.sleep(0.1)
        return web.Response(text=pod.name)

    await asyncio.get_running_loop().create_server(web.Server(handle), "0.0.0.0", 80)
    await asyncio.Event().wait()

@pytest.mark.kube_simulation(seeds=1, start_delay=0, nodes=3, programs={"web:*": serve}, manifests=APP)
async def test_rollout(kube_cluster, kube_seed):
    async def send(number):
        for _ in range(20):
            try:
                answer = await (await session.post("http://web/")).text()
            except aiohttp.ClientError:
                answer = "lost"
            log.append(f"{number} {asyncio.get_running_loop().time()} {answer}")

    log = []
    await kube_cluster.client.wait_for("deployment/web")
    await kube_cluster.address("web", 80)
    async with aiohttp.ClientSession() as session, asyncio.TaskGroup() as group:
        for number in range(20):
            group.create_task(send(number))
        await asyncio.sleep(1.05)
        await kube_cluster.client.apply(APP.replace("web:1", "web:2"))
    print("requests:", *log)
    assert not kube_seed or not any("lost" in line for line in log)  # the failure to replay is not the first run
'''

MISTAKES = """
import asyncio, threading, pytest

pytestmark = pytest.mark.kube_simulation(seeds=1)

@pytest.fixture
def needs_cluster(kube_cluster): ...

@pytest.mark.kube_simulation(timeout="5m")
async def test_hangs(kube_cluster):
    await asyncio.Event().wait()

async def test_fixture(needs_cluster): ...

@pytest.mark.kube_simulation(patch=False)
async def test_thread():
    thread = threading.Thread(target=asyncio.get_running_loop().call_soon_threadsafe, args=[print])
    thread.start()
    thread.join()

@pytest.mark.kube_simulation(
    manifests="{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}",
    programs={"web": "typo:app"},
)
async def test_application():
    await asyncio.sleep(5)

@pytest.mark.kube_simulation(seeds=[3, 5], nodes=2)
class TestSettings:
    async def test_arrive(self, kube_cluster, kube_seed):
        assert kube_cluster.config.seed == kube_seed in (3, 5)
        assert len(kube_cluster.nodes) == 2
"""

OUTCOMES = """
import asyncio, socket, kube, pytest

POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}"
server = socket.create_server(("127.0.0.1", 0))
rule = kube.ImageRule(image="web", address="%s:%d" % server.getsockname())

@pytest.mark.kube_simulation(seeds=6)
async def test_two_ways(kube_seed):
    raise OSError(f"status {502 + kube_seed % 2} after {kube_seed}.5 s from web-{'bcdfgh'[kube_seed] * 5}")

async def skip(pod):
    pod.log("last" + " words")
    asyncio.get_running_loop().call_soon(pytest.skip, "no driver")
    await asyncio.sleep(10)

@pytest.mark.kube_simulation(seeds=1, manifests=POD, programs={"web": skip})
async def test_skip():
    await asyncio.sleep(10)

@pytest.mark.kube_simulation(seeds=1, manifests=POD, programs=[rule])
async def test_server(kube_cluster):
    pod = await kube_cluster.client.wait_for("pod/web")
    await asyncio.open_connection(pod.status.pod_ip, 80)
    server.close()
"""

STUCK = """
import asyncio, signal, threading, pytest

POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}"

async def web(pod):
    signal.pthread_kill(threading.get_ident(), signal.SIGALRM)  # as if the time were up
    while True:
        pass

@pytest.mark.timeout(500)
@pytest.mark.kube_simulation(seeds=1, manifests=POD, programs={"web": web})
async def test_stuck():
    await asyncio.sleep(5)
"""


def run_pytest(folder, *arguments, hash_seed="1"):
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, **home_variables(folder)}
    command = [sys.executable, "-m", "pytest", *arguments]
    return subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    ).stdout


def test_a_failure_prints_a_short_timeline_and_a_command_that_replays_it_exactly(tmp_path):
    (tmp_path / "test_web.py").write_text(ROLLOUT)
    output = run_pytest(tmp_path, "--kube-seeds=3")
    assert "2 failed, 1 passed" in output
    pattern = re.compile(
        r"^requests: (.*?)\n.*?Timeline of seed (.*?)^  pytest (.*?)$", re.MULTILINE | re.DOTALL
    )
    runs = pattern.findall(output)
    ((_, timeline, arguments),) = runs
    assert re.search(
        r"! the test -> web:80 \(web-\S+\): web-\S+ closed the connection without a reply", timeline
    )
    assert "is terminating" in timeline
    assert len(timeline.splitlines()) < 50
    assert pattern.findall(run_pytest(tmp_path, *shlex.split(arguments), hash_seed="2")) == runs


def test_the_rollout_without_its_pre_stop_hook_fails_as_the_guide_shows(tmp_path):
    def mask(text):
        return re.sub(r"web-[\w-]+|[\d.]+", "_", text)

    guide = list(blocks(REPOSITORY / "docs/guides/testing-services.md"))
    example = next(each.text for each in guide if "preStop" in each.text)
    (tmp_path / "test_web.py").write_text(re.sub(r".*preStop.*\n", "", example))
    output = mask(run_pytest(tmp_path, "--maxfail=3"))
    for line in next(each.text for each in guide if each.language == "text").splitlines():
        assert mask(line) in output


@pytest.mark.parametrize("workers", ["0", "1"])
def test_the_report_has_each_distinct_failure_once_and_names_real_servers(tmp_path, workers):
    (tmp_path / "test_it.py").write_text(OUTCOMES)
    output = run_pytest(tmp_path, "-n", workers)
    assert re.findall(r"3 seeds fail in this way -+\n(.*)", output) == ["0, 2, 4", "1, 3, 5"]
    assert len(re.findall(r"^E +OSError", output, re.MULTILINE)) == 2
    assert re.search(r"(?s)Last lines of the pods' programs.*last words", output)
    assert "skip or xfail in the test itself" in output
    assert "has its own clock and data, so a seed may not replay" in output
    assert "7 failed, 1 passed" in output


@pytest.mark.skipif(not hasattr(signal, "SIGALRM"), reason="there, pytest-timeout ends the whole process")
def test_a_timeout_of_pytest_inside_a_pod_fails_the_test(tmp_path):
    (tmp_path / "test_it.py").write_text(STUCK)
    output = run_pytest(tmp_path)
    assert "Failed: Timeout" in output
    assert "1 failed" in output


@pytest.mark.parametrize("option", ["--asyncio-mode=auto", "-pno:asyncio"])
def test_mistakes_fail_with_their_cause_with_and_without_pytest_asyncio(tmp_path, option):
    (tmp_path / "test_mistakes.py").write_text(MISTAKES)
    (tmp_path / "test_sync.py").write_text("import pytest\n@pytest.mark.kube_simulation\ndef test_it(): ...")
    (tmp_path / "test_none.py").write_text(
        "import pytest\n@pytest.mark.kube_simulation(seeds=0)\nasync def test_it(): ..."
    )
    output = run_pytest(tmp_path, option, "--continue-on-collection-errors")
    for expected in (
        "still waiting after 300 s of virtual time",
        ">       await asyncio.Event().wait()",
        "The fixture needs_cluster is async or uses kube_cluster",
        "the clock can't wait for a thread",
        "define it with async def",
        "seeds must be a count of 1 or more",
        "the rule for web can't run",
        "3 failed, 2 passed",
    ):
        assert expected in output
    assert "skip or xfail in the test itself" not in output


OWN_OUTCOMES = """
import pytest

pytestmark = pytest.mark.kube_simulation(seeds=1)

@pytest.fixture
async def opened(): ...

async def test_fixture(opened): ...

async def test_skip():
    pytest.skip("of the test")

@pytest.mark.xfail(strict=True)
async def test_unexpected_pass(): ...

@pytest.mark.xfail
async def test_expected_failure():
    raise KeyError
"""


def test_skips_and_expected_failures_work_and_get_no_timeline(tmp_path):
    (tmp_path / "test_it.py").write_text(OWN_OUTCOMES)
    output = run_pytest(tmp_path, "--xfail-tb", "-rx")
    assert "The fixture opened is async" in output
    assert "1 failed, 1 skipped, 1 xfailed" in output
    assert "Timeline of seed" not in output
    assert "Last lines" not in output


OTHER_PLUGIN = """
import pytest
from _pytest.runner import runtestprotocol

def pytest_itemcollected(item):
    if not isinstance(item, pytest.Function):
        item.add_marker("kube_simulation")

def pytest_runtestloop(session):
    for item in session.items:
        runtestprotocol(item)
    return True
"""

MIXED = """
'>>> pass'
import pytest

@pytest.fixture
def broken():
    yield
    raise OSError

@pytest.mark.kube_simulation(seeds=1)
async def test_marked(broken, kube_seed, request):
    raise OSError(f"listed {request.node.fixturenames.count('kube_seed')} time")

def test_plain():
    raise OSError
"""


def test_only_the_call_of_a_marked_function_gets_a_timeline_also_if_another_plugin_runs_it(tmp_path):
    (tmp_path / "conftest.py").write_text(OTHER_PLUGIN)
    (tmp_path / "test_it.py").write_text(MIXED)
    output = run_pytest(tmp_path, "--doctest-modules")
    assert re.search(r"2 failed, 1 passed.* 1 error", output)
    assert "listed 1 time" in output
    assert output.count("Timeline of seed") == 1
