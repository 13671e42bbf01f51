"""Gives a pod's program the address of the API server and the pod's credentials. Functions raise OSError."""

import json
import os
import sys
from base64 import b64encode
from collections.abc import Sequence
from pathlib import Path

from kube.base.process.interpreter import can_start_python, require_python
from kube.cri.interface import ContainerConfig
from kube.cri.programs.processes import launcher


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


def build_launcher_command() -> list[str]:
    """Returns an empty list where the ``launcher`` can't run."""
    if sys.platform == "linux" and can_start_python():
        return [require_python(), "-I", "-S", launcher.__file__]
    return []


def build_launcher_prefix(
    container: ContainerConfig,
    folder: Path,
    mounts: Sequence[str] = (),
    directory: str = "",
    main_pid: int = 0,
) -> list[str]:
    """Returns the words before a command that start it through the ``launcher``, where that is possible.
    Without ``mounts``, it gets only the service account. With ``main_pid``, it shares that process's mounts.
    """
    command = build_launcher_command()
    if not command:
        return []
    if not mounts and (account := _find_service_account_dir(container)):
        mounts = account, os.path.realpath(launcher.ACCOUNT_PATH), "ro"
    empty = folder.absolute() / f"{container.name}.run"
    empty.mkdir(exist_ok=True)
    action = ("join", str(main_pid)) if main_pid else ("run",)
    return [*command, *action, str(empty), directory, *mounts, "--"]


def _find_service_account_dir(container: ContainerConfig) -> str | None:
    mounts = (each for each in container.mounts if each.container_path == launcher.ACCOUNT_PATH)
    return next((each.host_path for each in mounts), None)
