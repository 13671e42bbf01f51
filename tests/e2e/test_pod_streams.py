"""kubectl looks into simulated pods."""

import subprocess
import sys
from collections.abc import Iterator
from urllib.request import urlopen

import pytest

from tests.e2e.harness import Kubectl, Running, said, start, stop, with_each_kubectl

pytestmark = with_each_kubectl

TALKER = """
apiVersion: v1
kind: Pod
metadata:
  name: talker
  annotations:
    sim.kube-actors.dev/logs: |
      one
      two
      three
    sim.kube-actors.dev/log-interval: 100ms
    sim.kube-actors.dev/run-time: 4s
spec:
  restartPolicy: Never
  containers: [{name: main, image: talker}]
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    """Pods with the image ``web`` are a web server on this host."""
    home = tmp_path_factory.mktemp("home")
    (home / "server.py").write_text(SERVER)
    (home / "index.html").write_text("hello")
    running = start(home, "--nodes", "1", "--program", f"web={sys.executable} server.py")
    yield running
    assert stop(running) == 0


@pytest.mark.long
def test_logs(kubectl: Kubectl, namespace: str):
    kubectl("apply", "-n", namespace, "-f", "-", stdin=TALKER)
    # The pod is Ready only for its four seconds, which a slow kubectl could miss.
    kubectl.gone("get", "pods", "-n", namespace, "--field-selector=status.phase=Pending", "-o", "name")
    assert kubectl("logs", "-n", namespace, "talker", "-f") == "one\ntwo\nthree\n"
    assert kubectl("logs", "-n", namespace, "talker", "--tail=1") == "three\n"
    wrong = kubectl.run("logs", "-n", namespace, "talker", "-c", "other")
    assert "container other is not valid for pod talker" in wrong.stderr


SHELL = """
apiVersion: v1
kind: Pod
metadata:
  name: shell
  annotations:
    sim.kube-actors.dev/exec: |
      $ cat /etc/hostname
      shell
      $ tee
      [stdin]
      $ fail
      2> no
      [exit 3]
spec:
  containers: [{name: main, image: shell}]
"""


def test_exec(kubectl: Kubectl, namespace: str):
    """Older versions of kubectl use SPDY, newer ones WebSockets."""
    kubectl("apply", "-n", namespace, "-f", "-", stdin=SHELL)
    kubectl("wait", "-n", namespace, "pod/shell", "--for=condition=Ready")
    command = ("exec", "-n", namespace, "shell")
    assert kubectl(*command, "--", "cat", "/etc/hostname") == "shell\n"
    text = "a line\n" * 50_000
    assert kubectl(*command, "-i", "--", "tee", stdin=text) == text
    failed = kubectl.run(*command, "--", "fail")
    assert (failed.returncode, failed.stderr.splitlines()[0]) == (3, "no")


SERVER = """
import http.server, sys
http.server.test(http.server.SimpleHTTPRequestHandler, port=int(sys.argv[1]), bind="127.0.0.1")
"""
WEB = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
  - name: main
    image: web
    args: ["80"]
    ports: [{containerPort: 80}]
    readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
"""


def test_port_forward(kubectl: Kubectl, namespace: str):
    """A program that ``kube up --program`` starts for a pod serves the port."""
    kubectl("apply", "-n", namespace, "-f", "-", stdin=WEB)
    kubectl("wait", "-n", namespace, "pod/web", "--for=condition=Ready")
    command = [kubectl.program, "port-forward", "-n", namespace, "pod/web", ":80"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=kubectl.environment) as forwarding:
        port = said(forwarding, r"127.0.0.1:(\d+)")[1]
        for _ in range(3):
            with urlopen(f"http://127.0.0.1:{port}/") as answer:  # a loopback address
                assert answer.read() == b"hello"
        forwarding.terminate()
