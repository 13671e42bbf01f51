"""The share of the CPUs that other processes used, from given contents of /proc."""

import os
import socket
import subprocess

import pytest

from kube.bench.reporting import busy
from tests.cli.bench.test_command import LINUX


@pytest.fixture
def proc(tmp_path, monkeypatch):
    """Returns a function that writes a file of /proc. This process may use the CPUs 0 and 1."""
    monkeypatch.setattr(busy, "Path", lambda path: tmp_path / path.lstrip("/"))
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0: {0, 1}}[pid])

    def write(name, text):
        path = tmp_path / "proc" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    return write


@LINUX
@pytest.mark.parametrize(
    ("excluded", "orphans", "share"),
    [
        ((), 0, 0.271),
        ((2,), 0, 0.193),
        ((2, 3, 4), 0, 0.193),
        ((), 3, 0.057),
        ((), 3.5, 0.021),
        ((), 3.7, 0),
        ((), 9, 0),
    ],
)
def test_idle_time_and_the_benchmarks_own_processes_are_not_other_load(
    excluded, orphans, share, proc, monkeypatch
):
    """In each period, two CPUs have 14 s. They idle for 9.2 s, this process takes 1 s, process 2 takes 1.1 s, and 3 exits."""

    def advance_to(period):
        def scale(*ticks):
            return " ".join(str(period * each * os.sysconf("SC_CLK_TCK") // 100) for each in ticks)

        cpus = ("cpu", "cpu0", "cpu1", "cpu2")
        proc("stat", "\n\n".join(f"{name} {scale(110, 20, 50, 430, 30, 10, 15, 35, 70, 5)}" for name in cpus))
        used = {2: period * 1.1, os.getpid(): period * 1.1} | ({3: 2.0} if period == 1 else {})
        monkeypatch.setattr(busy, "read_cpu_seconds", lambda pid, **_: used.get(pid, 0.0))
        monkeypatch.setattr(os, "times", lambda: [period * each for each in (0.4, 0.3, 0.2, 0.1, 7)])

    advance_to(1)
    meter = busy.Meter()
    meter.exclude([*excluded, os.getpid()])
    advance_to(2)
    assert meter.share(orphans) == share


@LINUX
def test_without_proc_the_share_is_unknown(proc):
    meter = busy.Meter()
    proc("stat", "cpu0" + " 1" * 10)
    assert meter.share() is None
    meter = busy.Meter()
    proc("stat", "")
    assert meter.share() is None


@LINUX
def test_a_cluster_is_its_listener_or_else_the_programs_of_kubernetes(tmp_path):
    (tmp_path / "k3s").symlink_to("/bin/sh")
    with subprocess.Popen([tmp_path / "k3s", "-c", "echo; read _"], stdin=-1, stdout=-1) as named:
        named.stdout.readline()
        with socket.create_server(("127.0.0.1", 0)) as server:
            assert os.getpid() in busy.find_cluster_processes(server.getsockname()[1])
            assert named.pid not in busy.find_cluster_processes(server.getsockname()[1])
        assert named.pid in busy.find_cluster_processes(0)


@pytest.mark.parametrize(
    ("machine", "share", "is_busy"),
    [
        ({"busy": 0.15, "load": [9], "cpus": 1}, 0.15, False),
        ({"busy": 0.16}, 0.16, True),
        ({"busy": None, "load": [4, 0], "cpus": 4}, 0.75, True),
        ({"load": [0.5], "cpus": 4}, 0, False),
        ({"load": [9], "cpus": 1}, 1, True),
        ({"load": [9], "cpus": 0}, 0, False),
    ],
)
def test_the_load_average_stands_in_for_a_share_that_was_not_measured(machine, share, is_busy):
    assert busy.share_of(machine) == share
    assert [f"used {100 * share:.0f} %" in each for each in busy.warning(machine)] == [True] * is_busy
