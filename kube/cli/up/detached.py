"""``kube up --detach``: reruns the command in a background process that outlives this one."""

import os
import subprocess
import sys
import time
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

import click

from kube.base.process.interpreter import can_start_python
from kube.cli.errors import CommandError
from kube.cli.up.announcement import print_ready_message
from kube.cluster.names import Facts, NamedCluster

FLAG: Final = "--is-detached"
"""The flag that replaces --detach in the arguments of the background process."""
_CLUSTER_NAME_LINE_PREFIX: Final = "cluster name: "

if sys.platform == "win32":
    DETACHED_POPEN_OPTIONS: Final[dict[str, Any]] = {
        "creationflags": subprocess.DETACHED_PROCESS | subprocess.CREATE_NEW_PROCESS_GROUP
    }
else:
    DETACHED_POPEN_OPTIONS: Final[dict[str, Any]] = {"start_new_session": True}


def start_detached(path: Path | None, *, as_json: bool, reads_stdin: bool = False) -> None:
    """Return when the cluster is ready. If it fails, print its messages and exit with its exit code."""
    if not can_start_python():
        raise CommandError("--detach needs a Python installation, which a packaged application lacks")
    arguments = [FLAG if each == "--detach" else each for each in sys.orig_argv[1:]]
    cluster, facts = launch_detached_cluster([sys.executable, *arguments], reads_stdin=reads_stdin)
    print_ready_message(facts, path or cluster.kubeconfig, as_json=as_json, detached=True)
    if not as_json:
        click.echo(f"Stop: kube down {cluster.name}")
        click.echo(f"Log:  {cluster.log}")


def launch_detached_cluster(command: list[str], *, reads_stdin: bool = False) -> tuple[NamedCluster, Facts]:
    """Runs ``command`` in the background, and waits until its cluster appears in ``kube list``. Exits if the
    command fails. The command must call ``redirect_output_to_log``.
    """
    process = subprocess.Popen(  # noqa: S603  # runs this package's own module
        command,
        stdin=None if reads_stdin else subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
        **DETACHED_POPEN_OPTIONS,
    )
    try:
        # The child reserves the name itself. Handing it a lock from here would race with another `kube up`.
        cluster = _read_cluster_name(process)
        log_path = cluster.log.expanduser()
        while process.poll() is None and (facts := cluster.read_info()) is None:
            time.sleep(0.05)
        if process.returncode is not None:
            click.echo(log_path.read_text(encoding="utf-8", errors="replace"), nl=False, err=True)
            sys.exit(process.returncode or 1)
    except BaseException:
        process.terminate()
        process.wait()
        raise
    # Show the warnings that were logged during the start, because users would miss them in the log file.
    lines = log_path.read_text(encoding="utf-8", errors="replace").splitlines()
    for line in takewhile(lambda each: not each.startswith(("Kubernetes ", "{")), lines):
        click.echo(line, err=True)
    assert facts is not None
    return cluster, facts


def _read_cluster_name(process: subprocess.Popen[str]) -> NamedCluster:
    """Forwards the child's output until it reports its cluster name. Exits if the child exits first."""
    assert process.stdout is not None
    with process.stdout:
        for line in process.stdout:
            if line.startswith(_CLUSTER_NAME_LINE_PREFIX):
                return NamedCluster(line.removeprefix(_CLUSTER_NAME_LINE_PREFIX).strip())
            click.echo(line, nl=False, err=True)
    sys.exit(process.wait() or 1)


def redirect_output_to_log(cluster: NamedCluster) -> None:
    """Reports the cluster's name to the parent process, then redirects all output to the cluster's log. It
    runs in the background process of ``kube up --detach``.
    """
    with cluster.log.expanduser().open("wb") as log:
        click.echo(f"{_CLUSTER_NAME_LINE_PREFIX}{cluster.name}")
        for descriptor in (1, 2):
            os.dup2(log.fileno(), descriptor)
