"""Starts `kube up` on the loopback interface, for a benchmark to load."""

import json
import os
import secrets
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.bench.errors import BenchmarkError
from kube.bench.http.connection import ApiEndpoint
from kube.bench.http.target import NAMESPACES
from kube.bench.processes import HAS_PROC, KUBE, directory, process, reserve_port

START_SECONDS = 300.0
TMPFS = "/dev/shm"  # noqa: S108  # only the parent of a private directory
_LAUNCHER = """
import cProfile, os, signal, sys
from kube.cli.main import main

loop, path = sys.argv.pop(1), sys.argv.pop(1)
if loop == "asyncio":
    sys.modules["uvloop"] = None  # as if it were not installed
if path:
    profile = cProfile.Profile()
    signal.signal(signal.SIGUSR1, lambda *_: profile.enable())
    signal.signal(signal.SIGUSR2, lambda *_: (profile.dump_stats(path), os._exit(0)))
main()
"""
"""Runs `kube` on another event loop or with a profiler. It is a string, because --against runs it on other releases."""


class Programs:
    """The processes of one cluster, and their keys.

    The processes stop when ``stack`` closes. Their directory is on a tmpfs if one is available.
    """

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.folder = stack.enter_context(directory(TMPFS if Path(TMPFS).is_dir() else None))
        self.started: list[subprocess.Popen[bytes]] = []
        self._names: list[str | Path] = []
        self.port = stack.enter_context(reserve_port())
        admin, user = secrets.token_hex(16), secrets.token_hex(16)
        self.tokens = self.folder / "tokens.csv"
        self.tokens.write_text(f"{admin},admin,1,system:masters\n{user},bench,2\n")
        unverified = ssl._create_unverified_context()  # noqa: S323, SLF001  # `kube up` creates its CA at startup
        self.admin = ApiEndpoint(
            f"https://127.0.0.1:{self.port}", unverified, (("Authorization", f"Bearer {admin}"),)
        )
        self.user = replace(self.admin, headers=(("Authorization", f"Bearer {user}"),))
        """The endpoint with the token of the user `bench`. That user needs a role before it can do anything."""
        now = SystemClock().now()
        CertificateAuthority.create(SeededRandom.system()).issue_server_cert(now).write(self.folder, "server")
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "bench",
            "clusters": [
                {"name": "bench", "cluster": {"server": self.admin.url, "insecure-skip-tls-verify": True}}
            ],
            "users": [{"name": "bench", "user": {"token": admin}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        }
        (self.folder / "config").write_text(json.dumps(config))

    @property
    def pids(self) -> tuple[int, ...]:
        """Empty on systems that don't report the resource usage of a process."""
        return tuple(each.pid for each in self.started if HAS_PROC)

    def start(self, *command: str | Path) -> None:
        self._names.append(command[0])
        log = self.folder / f"{len(self.started)}.log"
        self.started.append(self.stack.enter_context(process(command, log)))

    def wait(self, path: str, endpoint: ApiEndpoint | None = None) -> None:
        """Wait until a GET succeeds. Raises BenchmarkError with the log of the program that failed."""
        end = time.perf_counter() + START_SECONDS
        while True:
            try:
                (endpoint or self.admin).call("GET", path)
                return
            except BenchmarkError as error:
                ended = [number for number, each in enumerate(self.started) if each.poll() is not None]
                if ended or time.perf_counter() > end:
                    number = ended[0] if ended else len(self.started) - 1
                    said = (self.folder / f"{number}.log").read_text(errors="replace")[-1500:].strip()
                    raise BenchmarkError(f"{self._names[number]} did not start: {said or error}") from None
            time.sleep(0.005)

    def serving(self, port: int) -> list[str]:
        return [
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--tls-cert-file={self.folder}/server.crt",
            f"--tls-private-key-file={self.folder}/server.key",
        ]


@contextmanager
def programs() -> Iterator[Programs]:
    with ExitStack() as stack:
        yield Programs(stack)


def kube_up(cluster: Programs, *flags: str, loop: str = "uvloop", profile: str | None = None) -> None:
    """Start `kube up`, and wait until it is ready. ``profile`` is a file for cProfile's statistics after startup."""
    if profile is not None and not os.access(Path(profile).parent, os.W_OK):
        raise BenchmarkError(
            f"cannot write {profile}: --profile takes a file in a folder that you can write to"
        )
    is_plain = loop == "uvloop" and profile is None
    command = KUBE if is_plain else (KUBE[0], "-c", _LAUNCHER, loop, profile or "")
    files = f"--kubeconfig={cluster.folder}/written", f"--token-auth-file={cluster.tokens}"
    cluster.start(*command, "up", f"--port={cluster.port}", *files, *flags)
    cluster.wait("/readyz")
    if sys.platform != "win32" and profile is not None:
        server = cluster.started[-1]
        server.send_signal(signal.SIGUSR1)
        cluster.stack.callback(server.wait, START_SECONDS)
        cluster.stack.callback(server.send_signal, signal.SIGUSR2)


def kube_up_with_nodes(cluster: Programs, nodes: int, profile: str | None = None) -> None:
    """Start `kube up`, and wait until the nodes are Ready."""
    kube_up(cluster, f"--nodes={nodes}", profile=profile)
    wait_for_nodes(cluster)


def wait_for_nodes(cluster: Programs) -> None:
    """`kube up` writes its kubeconfig when the nodes are Ready."""
    while not (cluster.folder / "written").exists():
        if cluster.started[-1].poll() is not None:
            cluster.wait("/readyz")  # raises the error with the log
        time.sleep(0.005)


def permit_user(cluster: Programs) -> None:
    """Grant all permissions to the ordinary user."""
    rbac = "rbac.authorization.k8s.io"
    binding = {
        "metadata": {"name": "kube-bench"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": rbac, "kind": "User", "name": "bench"}],
    }
    cluster.admin.call("POST", f"/apis/{rbac}/v1/clusterrolebindings", binding, allowed=409)
    cluster.wait(NAMESPACES, cluster.user)
