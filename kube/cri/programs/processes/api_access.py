"""Gives a pod's program the address of the API server and the pod's credentials. Functions raise OSError."""

import json
import sys
from base64 import b64encode
from pathlib import Path

from kube.cri.interface import ContainerConfig
from kube.cri.programs.processes import launcher
from kube.cri.programs.processes.watchdog import can_run_scripts


def write_kubeconfig(
    url: str, ca: bytes, namespace: str, container: ContainerConfig, folder: Path
) -> dict[str, str]:
    """Returns the environment variables that lead clients to it."""
    host, _, port = url.rpartition("//")[2].rpartition(":")
    token = _find_service_account_dir(container)
    user = {} if token is None else {"tokenFile": f"{token}/token"}
    cluster = {"server": url, "certificate-authority-data": b64encode(ca).decode()}
    context = {"cluster": "pod", "user": "pod", "namespace": namespace}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "pod", "cluster": cluster}],
        "users": [{"name": "pod", "user": user}],
        "contexts": [{"name": "pod", "context": context}],
        "current-context": "pod",
    }
    path = folder / f"{container.name}.kubeconfig"
    path.write_text(json.dumps(config))
    return {
        "KUBECONFIG": str(path),
        "KUBERNETES_SERVICE_HOST": host.strip("[]"),
        "KUBERNETES_SERVICE_PORT": port,
    }


def build_launcher_prefix(container: ContainerConfig, folder: Path) -> list[str]:
    """Returns the words before a command that start it through the ``launcher``, where that is possible."""
    account = _find_service_account_dir(container) or ""
    if sys.platform == "linux" and can_run_scripts():
        empty = folder / f"{container.name}.run"
        empty.mkdir(exist_ok=True)
        return [sys.executable, "-I", "-S", launcher.__file__, str(empty), account]
    return []


def _find_service_account_dir(container: ContainerConfig) -> str | None:
    mounts = (each for each in container.mounts if each.container_path == launcher.ACCOUNT_PATH)
    return next((each.host_path for each in mounts), None)
