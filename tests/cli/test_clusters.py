"""Named clusters: ``kube up --name --detach``, ``kube list`` and ``kube down``, as a user meets them."""

import asyncio
import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from kube import Client
from kube.api.types.core_v1 import Namespace
from kube.base.process.pids import unique_process_id
from kube.cli.up import process as up_process
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import NamedCluster, reserve_cluster_name
from tests.e2e.harness import READY, interrupt, kube, said
from tests.platforms.home import home_variables, set_home
from tests.store.servers import free_port

pytestmark = pytest.mark.long

SMALL = ("--nodes", "0", "--replicas", "1")
Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Run]:
    """Runs a command with its own home directory, and finally stops the clusters of that directory."""

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-m", "kube", *arguments],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
            env={**os.environ, **home_variables(tmp_path), "KUBECONFIG": ""},
        )

    yield run
    run("down", "--all")


def up(run: Run, *arguments: str) -> Any:
    done = run("up", "--detach", "--output", "json", *SMALL, *arguments)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def listed(run: Run) -> dict[str, str]:
    return {each["name"]: each["status"] for each in json.loads(run("list", "-o", "json").stdout)}


def kill(pid: int) -> None:
    os.kill(pid, signal.SIGKILL)
    while unique_process_id(pid):
        time.sleep(0.01)


def test_a_running_cluster_serves_its_dashboard_on_request(run: Run) -> None:
    up(run, "--port", "0", "--name", "dev")
    first, second = run("dashboard"), run("dashboard", "--name", "dev")
    assert first.stdout == second.stdout, first.stderr
    with urlopen(first.stdout.removeprefix("Open: ").strip()) as page:
        assert b"<html" in page.read()
    assert run("down", "dev").returncode == 0
    assert listed(run) == {}


@pytest.mark.parametrize("is_named", [True, False])
def test_the_dashboard_tells_a_visitor_without_the_token_where_its_link_is(tmp_path: Path, is_named) -> None:
    arguments = ("--name", "dev") if is_named else ("--kubeconfig", str(tmp_path / "config"))
    with kube(tmp_path, "up", "--dashboard", "--port", "0", *SMALL, *arguments) as process:
        try:
            link = next(line for line in process.stdout if line.startswith("Open: ")).split()[1]
            with pytest.raises(OSError, match="401") as refusal:
                urlopen(link.partition("#")[0] + "health")
            with refusal.value as response:
                advice = response.read().decode()
        finally:
            process.terminate()
    assert ("kube dashboard --name dev" if is_named else 'kube up printed, after "Open:"') in advice
    assert ("kube dashboard" in advice) == is_named


@pytest.mark.long
def test_two_clusters_have_their_own_names_and_kubeconfigs(run: Run, tmp_path: Path) -> None:
    first, second = up(run, "--port", "0"), up(run, "--port", "0", "--dashboard")
    assert [first["name"], second["name"]] == ["default", "default-2"]
    assert first["kubeconfig"] == str(tmp_path / ".kube" / "kube-actors.yaml")
    for each in (first, second):
        assert f"server: {each['server']}" in Path(each["kubeconfig"]).read_text()
        assert f"server: {each['server']}" in run("kubeconfig", "--name", each["name"]).stdout
    assert listed(run) == {"default": "running", "default-2": "running"}
    assert run("list").stdout.splitlines()[0].split()[:3] == ["NAME", "STATUS", "SERVER"]
    assert "dashboard" not in first
    with urlopen(second["dashboard"]) as page:
        assert b"<title>Kubernetes</title>" in page.read()
    assert run("why", "service/kubernetes").stdout.startswith("Service default/kubernetes: ")

    assert run("down", "default").stdout == 'Stopped the cluster "default".\n'
    assert listed(run) == {"default-2": "running"}
    assert unique_process_id(first["pid"]) == ""


def test_the_flag_for_the_test_bench_turns_its_commands_on(run: Run) -> None:
    path = up(run, "--port", "0", "--test-bench")["kubeconfig"]
    before, after = time.time(), run("advance", "10m", "--kubeconfig", path)
    assert datetime.fromisoformat(after.stdout.strip()).timestamp() >= before + 600, after.stderr


def test_a_name_that_is_taken_is_refused(run: Run) -> None:
    facts = up(run, "--port", "0", "--name", "dev")
    for detach in ((), ("--detach",)):
        done = run("up", "--port", "0", "--name", "dev", *detach)
        assert done.returncode == 1
        assert done.stderr == (
            f'Error: a cluster with the name "dev" is already running (process {facts["pid"]}); '
            "stop it with: kube down dev\n"
        )


def test_a_detached_start_shows_its_runtime_and_its_warnings(run: Run, tmp_path: Path) -> None:
    path = tmp_path / "scheduler.yaml"
    path.write_text(
        "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
        "profiles: [{pluginConfig: [{name: NodeAfinity}]}]"
    )
    done = run("up", "--detach", *SMALL, "--port", "0", "--scheduler-config", str(path))
    assert done.stdout.splitlines()[1] == "Containers: simulated"
    assert done.stderr.count(f"{path}:3: profiles[0].pluginConfig[0].name: there is no plugin") == 1


def test_a_detached_start_that_fails_says_why(run: Run) -> None:
    with socket.create_server(("127.0.0.1", 0)) as busy:
        done = run("up", "--detach", *SMALL, "--port", str(busy.getsockname()[1]))
    assert (done.returncode, done.stdout) == (1, "")
    assert "the port is in use; choose another port" in done.stderr
    done = run("up", "--detach", "--store-cafile", "ca.pem")
    assert (done.returncode, done.stdout) == (2, "")
    assert "need --store" in done.stderr
    assert listed(run) == {}


def test_a_killed_cluster_leaves_its_name_free(run: Run) -> None:
    kill(up(run, "--port", "0", "--name", "dev")["pid"])
    assert listed(run) == {"dev": "died"}
    kill(up(run, "--port", "0", "--name", "dev")["pid"])
    died = 'The cluster "dev" had already stopped. Its log is ~/.kube/kube-actors/dev/log\n'
    assert run("down", "dev").stdout == died
    assert listed(run) == {}


def test_a_foreground_cluster_has_a_name_too(run: Run, tmp_path: Path) -> None:
    process = kube(tmp_path, "up", *SMALL, "--port", "0", "--name", "here")
    try:
        said(process, "is ready")
        assert run("down", "here").returncode == 0
        assert process.wait(60) == 0
    finally:
        interrupt(process)


def test_an_unwritable_home_is_reported_in_one_line(run: Run, tmp_path: Path) -> None:
    (tmp_path / ".kube").write_text("a file")
    done = run("up", "--port", "0")
    assert done.returncode == 1
    assert done.stderr.startswith("Error: cannot write ~/.kube/kube-actors/default: ")
    assert done.stderr.endswith("; with --kubeconfig FILE the cluster needs no name\n")


def test_down_without_a_cluster_succeeds(run: Run, tmp_path: Path) -> None:
    done = run("down", "nothing")
    assert (done.returncode, done.stderr) == (0, 'No cluster with the name "nothing" is running.\n')
    assert not (tmp_path / ".kube").exists()


HOLDER = """
import sys, time
from kube.cluster.names import NamedCluster
NamedCluster("other").reserve_name()
print("taken", flush=True)
time.sleep(60)
"""


def test_no_process_but_the_clusters_own_is_ended(run: Run, tmp_path: Path) -> None:
    """The cluster's id may belong to another process, here or on a machine that shares the home directory."""
    process = subprocess.Popen(
        [sys.executable, "-c", HOLDER],
        stdout=subprocess.PIPE,
        text=True,
        env={**os.environ, **home_variables(tmp_path)},
    )
    try:
        said(process, "taken")
        folder = tmp_path / ".kube" / "kube-actors"
        facts = {"name": "dev", "pid": process.pid, "process": unique_process_id(process.pid)}
        (folder / "dev").mkdir()
        (folder / "dev" / "cluster.json").write_text(json.dumps(facts))
        assert run("down", "dev").stdout == 'The cluster "dev" had already stopped.\n'

        elsewhere = {**facts, "name": "other", "process": f"another-boot pid:[1] {process.pid} 1"}
        (folder / "other" / "cluster.json").write_text(json.dumps(elsewhere))
        done = run("down", "other")
        assert done.returncode == 1
        assert "runs on another machine or in another container" in done.stderr
        assert process.poll() is None
        (folder / "other" / "cluster.json").unlink()
    finally:
        process.kill()
        process.communicate()


async def test_a_restarted_cluster_renews_its_merged_entry(run: Run, tmp_path: Path) -> None:
    """Each cluster in memory has a new certificate authority, which the clients of the previous one do not
    know.
    """
    config = tmp_path / ".kube" / "config"
    port = str(free_port())
    up(run, "--port", port)
    assert not config.exists()
    assert run("kubeconfig", "--merge").returncode == 0
    run("down")
    up(run, "--port", port)
    async with Client.from_kubeconfig(config) as client:
        await client.get(Namespace, "default")


@pytest.mark.skipif(sys.platform == "win32", reason="a shell's pipe")
def test_up_ends_with_the_program_that_reads_its_output(tmp_path: Path) -> None:
    process = kube(tmp_path, "up", *SMALL, "--port", "0")
    said(process, "Try:")
    assert process.stdout is not None
    process.stdout.close()
    assert process.wait(60) == 0


@pytest.mark.skipif(sys.platform == "win32", reason="a shell's redirection")
def test_up_runs_without_a_standard_output(run: Run, tmp_path: Path) -> None:
    process = subprocess.Popen(
        f"exec {shlex.quote(sys.executable)} -m kube up --port 0 {' '.join(SMALL)} >&-",
        shell=True,
        env={**os.environ, **home_variables(tmp_path)},
    )
    while listed(run) != {"default": "running"}:
        assert process.poll() is None
    assert run("down").returncode == process.wait(60) == 0


@pytest.mark.skipif(sys.platform == "win32", reason="a shell's pipe")
def test_a_pipe_that_other_programs_share_stays_blocking(tmp_path: Path) -> None:
    reading, writing = os.pipe()
    command = [sys.executable, "-m", "kube", "up", "--port", "0", *SMALL]
    with open(reading, "rb") as output, open(writing, "wb") as shared:  # noqa: PTH123  # descriptors
        environment = {**os.environ, **home_variables(tmp_path)}
        process = subprocess.Popen(command, stdout=shared, stderr=shared, env=environment)
        try:
            assert b"is ready" in output.readline()
            assert os.get_blocking(writing)
        finally:
            process.terminate()
            process.wait(READY)


def test_clusters_that_start_together_each_get_a_name_and_a_context(run: Run, tmp_path: Path) -> None:
    with ThreadPoolExecutor() as pool:
        started = list(pool.map(lambda _: up(run, "--port", "0", "--merge"), range(3)))
    assert {each["name"] for each in started} == listed(run).keys() == {"default", "default-2", "default-3"}
    merged = kubeconfig.load(tmp_path / ".kube/config").clusters.values()
    assert {each["server"] for each in merged} == {each["server"] for each in started}


def test_a_name_can_be_taken_while_another_command_checks_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_home(monkeypatch, tmp_path)
    done = threading.Event()

    def check() -> None:
        while not done.wait(0.0001):
            NamedCluster("dev").is_running({"pid": 0})

    with ThreadPoolExecutor() as pool:
        checking = pool.submit(check)
        try:
            for _ in range(300):
                reserve_cluster_name("dev").release_name()
        finally:
            done.set()
        checking.result()


async def test_without_a_chosen_port_a_busy_one_is_avoided(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as busy:
        monkeypatch.setattr(up_process, "DEFAULT_PORT", busy.getsockname()[1])
        cluster = await up_process._start_cluster(
            {"nodes": 0, "listen": ("127.0.0.1", None)}, asyncio.Event()
        )
        assert cluster is not None
        url = cluster.url
        await cluster.stop()
        assert not url.endswith(f":{up_process.DEFAULT_PORT}")


@pytest.mark.parametrize(
    ("server", "is_locked", "why"),
    [
        ("https://127.0.0.1:1", True, "is locked by another"),
        ("https://127.0.0.1:2", False, "another address"),
    ],
)
def test_a_merged_entry_that_is_not_renewed_is_reported(
    server: str,
    is_locked: bool,
    why: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    set_home(monkeypatch, tmp_path)
    monkeypatch.setattr("kube.client.kubeconfig.writer.LOCK_SECONDS", 0.1)
    kubeconfig.write(tmp_path / ".kube/config", kubeconfig.build_kubeconfig("kube-actors", server, ca=b"old"))
    if is_locked:
        (tmp_path / ".kube/config.lock").touch()
    cluster = reserve_cluster_name("default")
    new = kubeconfig.build_kubeconfig("kube-actors", "https://127.0.0.1:1", ca=b"new")
    up_process._write_kubeconfigs(new, tmp_path / "own", cluster, merge=False)
    cluster.release_name()
    warning = capsys.readouterr().err
    assert warning.startswith("Warning: the context kube-actors in ~/.kube/config is out of date")
    assert why in warning
    assert warning.endswith(f"kube kubeconfig --from {tmp_path / 'own'} --merge\n")


def test_down_needs_a_name_while_several_clusters_run(run: Run) -> None:
    for _ in range(2):
        assert run("up", "--detach", "--port", "0", *SMALL).returncode == 0
    refused = run("down")
    assert refused.returncode == 1
    assert "kube down default-2" in refused.stderr
    assert run("down", "default-2").returncode == 0
    assert "Stopped" in run("down").stdout


def test_up_merges_into_a_shared_kubeconfig_and_commands_ignore_its_current_context(
    run: Run, tmp_path: Path
) -> None:
    path = tmp_path / "shared"
    office = kubeconfig.build_kubeconfig("office", "https://office.invalid", ca=b"", token="only-copy")
    kubeconfig.write(path, office)
    assert (
        run("up", "--detach", "--port", "0", "--name", "a", "--kubeconfig", str(path), *SMALL).returncode == 0
    )
    merged = kubeconfig.load(path)
    assert (merged.current_context, merged.connection("office").token) == ("kube-actors-a", "only-copy")
    kubeconfig.write(path, office)
    assert "office" not in run("kubeconfig", "--name", "a").stdout
