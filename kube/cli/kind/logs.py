"""``kind export logs``: writes container logs in the same directory layout as kind."""

from collections.abc import Sequence
from pathlib import Path

from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.cli.errors import warn
from kube.sdk.client import Client


async def export_logs(kubeconfig: str, nodes: Sequence[str], folder: Path) -> None:
    """Writes the container logs to ``folder``. Raises ApiError or OSError."""
    for node in nodes:
        _write_file(folder / node / "kubernetes-version.txt", KUBERNETES_GIT_VERSION)
    async with Client.from_kubeconfig(kubeconfig) as client:
        for pod in await client.list(Pod, namespace=""):
            await _export_pod(client, pod, folder / pod.spec.node_name)


async def _export_pod(client: Client, pod: Pod, folder: Path) -> None:
    meta, status = pod.metadata, pod.status
    for each in (
        *status.init_container_statuses,
        *status.container_statuses,
        *status.ephemeral_container_statuses,
    ):
        last = each.last_state.terminated
        runs = [(each.restart_count, each.container_id, False)] if each.state.waiting is None else []
        if last is not None:
            runs.append((each.restart_count - len(runs), last.container_id, True))
        for attempt, container_id, previous in runs:
            try:
                text = await client.logs(
                    meta.name,
                    namespace=meta.namespace,
                    container=each.name,
                    previous=previous,
                    timestamps=True,
                )
            except ApiError as error:  # the pod may have been deleted since it was listed
                warn([f"no log of {meta.namespace}/{meta.name}, container {each.name}: {error}"])
                continue
            _write_file(
                folder / "pods" / f"{meta.namespace}_{meta.name}_{meta.uid}" / each.name / f"{attempt}.log",
                text,
            )
            name = f"{meta.name}_{meta.namespace}_{each.name}-{container_id.rpartition('/')[2]}"
            _write_file(folder / "containers" / f"{name[:251]}.log", text)


def _write_file(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, "utf-8", "replace")
