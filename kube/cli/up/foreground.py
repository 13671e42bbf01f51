"""The settings for the cluster of ``kube up``, which has a user at a terminal."""

import asyncio
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

from kube.base.logging import USER, get_logger
from kube.cluster.plan import ClusterExtensions
from kube.cluster.shutdown import ProgramShutdown, join_names

_UNLIMITED_SECONDS: Final = 365 * 24 * 3600.0
"""As ``shutdown_grace_period``, this leaves only the pods' own grace periods."""
_QUIET_SECONDS: Final = 0.3
_REPORT_SECONDS: Final = 5.0


def format_kubectl(kubeconfig: Path) -> str:
    """A printed ``kubectl delete`` must never reach the user's current context instead."""
    join = subprocess.list2cmdline if os.name == "nt" else shlex.join
    return join(["kubectl", "--kubeconfig", str(kubeconfig.expanduser().absolute())])


def build_foreground_settings(kubectl: str, *, watches: bool = False) -> dict[str, Any]:
    extensions = ClusterExtensions(
        kubectl=kubectl, while_stopping=_report_stopping_pods, watches_manifests=watches
    )
    return {"shutdown_grace_period": _UNLIMITED_SECONDS, "extensions": extensions}


async def _report_stopping_pods(shutdown: ProgramShutdown) -> None:
    # A wrapper such as timeout repeats the first Ctrl-C at once, which must not count as the second.
    await asyncio.sleep(_QUIET_SECONDS)
    loop = asyncio.get_running_loop()
    if sys.platform == "win32":
        signal.signal(signal.SIGINT, lambda *_: loop.call_soon_threadsafe(shutdown.kill))
    else:
        loop.add_signal_handler(signal.SIGINT, shutdown.kill)
    reported: list[str] = []
    while True:
        names = [f"{name} (up to {seconds:g} s)" for name, seconds in shutdown.waiting.items()]
        if names and names != reported:
            get_logger(USER).warning(
                f"Waiting for pods to stop: {join_names(names)}. Press Ctrl-C to kill them."
            )
            reported = names
        await asyncio.sleep(_REPORT_SECONDS if reported else _QUIET_SECONDS)
