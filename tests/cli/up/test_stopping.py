"""``kube up`` lets programs finish, and leaves none of their processes behind."""

import json
import os
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress

import psutil
import pytest

from tests.cri.programs.workloads import build_pod
from tests.e2e.harness import READY, kube, said, wait_until
from tests.platforms import needs
from tests.platforms.home import home_variables

pytestmark = [pytest.mark.long, needs.signals]

NAMES = ("a", "b")
WORKER = """
trap 'touch $HOSTNAME.stopping; until [ -e may-exit ]; do sleep 0.1; done; touch $HOSTNAME.saved; exit' TERM
python -c 'import subprocess as s; print(s.Popen(["sleep", "600"], start_new_session=True).pid)' >$HOSTNAME.daemon
touch $HOSTNAME.began
while :; do sleep 0.1; done
"""


def have_all(folder, suffix):
    return all((folder / f"{name}.{suffix}").exists() for name in NAMES)


def has_daemon(folder, name):
    with suppress(psutil.NoSuchProcess):
        return psutil.Process(int((folder / f"{name}.daemon").read_text())).status() != psutil.STATUS_ZOMBIE
    return False


@pytest.fixture
def up(tmp_path):
    def start(*wrapper, output=subprocess.PIPE):
        process = subprocess.Popen(
            [
                *wrapper,
                sys.executable,
                "-m",
                "kube",
                "up",
                "--port=0",
                "--runtime=simulated",
                "--host-image=web",
                "-f",
                "pods.json",
            ],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=tmp_path,
            env=os.environ | home_variables(tmp_path),
            preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # noqa: PLW1509  # the tests may run under nohup
        )
        stack.enter_context(process)
        stack.callback(process.kill)
        wait_until(lambda: have_all(tmp_path, "began") and any(tmp_path.rglob("cluster.json")))
        return process

    hook = {"preStop": {"exec": {"command": ["sh", "-c", "touch $HOSTNAME.hooked"]}}}
    spec = {"terminationGracePeriodSeconds": 600}
    pods = [build_pod(name, command=["sh", "-c", WORKER], lifecycle=hook, spec=spec) for name in NAMES]
    (tmp_path / "pods.json").write_text("".join(map(json.dumps, pods)))
    with ExitStack() as stack:
        yield start
    wait_until(lambda: not any(has_daemon(tmp_path, name) for name in NAMES))


def test_a_cluster_under_nohup_runs_until_kube_down_which_waits_for_hooks_and_grace_periods(up, tmp_path):
    process = up("nohup")
    process.send_signal(signal.SIGHUP)
    with kube(tmp_path, "list") as listing:
        assert "running" in listing.stdout.read()
    assert not any(tmp_path.glob("*.hooked"))
    with kube(tmp_path, "down") as down:
        said(down, "Waiting for")
        (tmp_path / "may-exit").touch()
        said(down, "Stopped")
    assert have_all(tmp_path, "hooked")
    assert have_all(tmp_path, "saved")
    assert "killed" not in process.stdout.read()


def test_ctrl_c_names_the_pods_that_are_stopping_and_a_second_one_kills_them(up):
    process = up()
    process.send_signal(signal.SIGINT)
    said(process, r"Waiting for pods to stop: a \(up to 600 s\), b ")
    process.send_signal(signal.SIGINT)
    said(process, "were killed .*: a/main, b/main")
    assert process.wait(READY) == 0


def test_closing_the_terminal_lets_programs_save_their_data(up, tmp_path):
    terminal, output = os.openpty()
    process = up(output=output)
    os.close(output)
    with os.fdopen(terminal, "rb") as screen:
        assert any(b"Try:" in line for line in screen)
    process.send_signal(signal.SIGHUP)
    wait_until(lambda: have_all(tmp_path, "stopping"))
    process.send_signal(signal.SIGHUP)  # both the shell and the kernel send one
    (tmp_path / "may-exit").touch()
    assert process.wait(READY) == 0
    assert have_all(tmp_path, "saved")


def test_the_daemons_of_a_killed_cluster_are_killed(up, tmp_path):
    process = up()
    assert all(has_daemon(tmp_path, name) for name in NAMES)
    process.kill()
    wait_until(lambda: not any(has_daemon(tmp_path, name) for name in NAMES))
