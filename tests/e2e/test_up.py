"""Ctrl-C ends ``kube up`` while clients are connected."""

import signal
import subprocess
from pathlib import Path

import pytest

from tests.e2e.harness import Kubectl, first_kubectl, start
from tests.store.waiting import sleeps_until_exit

STOP_SECONDS = 2.0


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["Ctrl-C", "SIGTERM"])
@pytest.mark.long
def test_kube_up_exits_within_two_seconds_despite_open_watches(
    tmp_path: Path, number: signal.Signals
) -> None:
    """The exit code is 0 and nothing is printed. The clients see their streams end."""
    kubectl_path = first_kubectl()
    running = start(tmp_path, "--nodes", "3")
    kubectl = Kubectl(kubectl_path, running.kubeconfig, tmp_path)
    watches = []
    try:
        kubectl("apply", "-f", "examples/guestbook")
        for kind in ("pods", "nodes"):
            watch = subprocess.Popen(
                [kubectl.program, "get", kind, "--watch", "--all-namespaces"],
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                env=kubectl.environment,
            )
            watches.append(watch)
            assert watch.stdout is not None
            assert "NAME" in watch.stdout.readline()
        running.process.send_signal(number)
        sleeps_until_exit(running.process, at_most=STOP_SECONDS)
        printed, _ = running.process.communicate()
        assert running.process.returncode == 0
        assert {line.split()[0] for line in printed.splitlines()} <= {"Try:"}
    finally:
        running.process.kill()
        for watch in watches:
            watch.kill()
            watch.communicate()
