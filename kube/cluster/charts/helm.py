"""Runs Helm 3 or 4 against one cluster."""

import re
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from typing import Final

from kube.base.concurrency.offload import compute_in_thread
from kube.base.logging import USER, get_logger
from kube.base.private_files import private_temporary_directory
from kube.base.process.child import start_process
from kube.client.kubeconfig import kubeconfig
from kube.cluster.charts import post_renderer
from kube.sdk.rendering import Chart, RenderError, build_helm_variables, is_helm_3

Connect = Callable[[], AbstractAsyncContextManager[kubeconfig.Kubeconfig]]
"""Lets another program reach the API server for the duration of a block."""

_SERVER_WARNING: Final = re.compile(r'warnings\.go:\d+\] (?:"Warning: (.*)"|(.*))')
_FAILED_HOOK: Final = re.compile(r"failed (pre|post)-install|(pre|post)-upgrade hooks failed")
_UNAVAILABLE_WEBHOOK: Final = re.compile(r"failed calling webhook|conversion webhook for .* failed")


class HelmError(RenderError):
    """Helm has failed. Only its text tells why."""

    @property
    def is_webhook_unavailable(self) -> bool:
        return _UNAVAILABLE_WEBHOOK.search(str(self)) is not None


class HookFailedError(HelmError, TimeoutError):
    """A hook has failed, or has not ended in time."""


@asynccontextmanager
async def write_kubeconfig(connect: Connect) -> AsyncIterator[Path]:
    async with connect() as config:
        with private_temporary_directory() as folder:
            kubeconfig.write(folder / "kubeconfig", config)
            yield folder / "kubeconfig"


async def run_helm(chart: Chart, config: Path, action: str, *flags: str) -> None:
    """Installs or upgrades the release, and updates ``left_out``. A cancellation kills Helm. Raises RenderError."""
    variables = build_helm_variables(config)
    if chart.changes:
        is_3 = await compute_in_thread(is_helm_3)
        more_flags, more_variables = post_renderer.prepare(chart.changes, config.parent, is_helm_3=is_3)
        flags += tuple(more_flags)
        variables |= more_variables
    command = (
        "helm",
        action,
        chart.release,
        chart.path,
        "--namespace=default",
        f"--kubeconfig={config}",
        *flags,
    )
    process = await start_process(
        *command,
        env=variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    )
    try:
        errors = (await process.communicate())[1].decode(errors="replace")
    finally:
        process.kill()
        code = await process.wait()
    lines = []
    for line in dict.fromkeys(errors.splitlines()):
        if warning := _SERVER_WARNING.search(line):
            get_logger(USER).warning(warning[1].replace('\\"', '"') if warning[1] else warning[2])
        else:
            lines.append(line)
    if code:
        kind = HookFailedError if _FAILED_HOOK.search(errors) else HelmError
        raise kind(f"helm {action} {chart.path}: {'\n'.join(lines).strip()}")
    if chart.changes:
        chart.left_out |= post_renderer.read_left_out(config.parent)
