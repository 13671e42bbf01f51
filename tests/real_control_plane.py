"""Kubernetes' own API server, controller manager and scheduler on loopback, and this project's simulated nodes."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from kube.testing import BlockingClient
from tests.e2e import harness
from tests.real_apiserver import find_apiserver, real_apiserver


@contextmanager
def real_control_plane(directory: Path) -> Iterator[Path]:
    """Yields an administrator's kubeconfig. The controller manager allocates no pod CIDRs, as by default."""
    folder = Path(find_apiserver()).parent
    flags = {
        "kube-controller-manager": (
            f"--service-account-private-key-file={directory}/server.key",
            f"--root-ca-file={directory}/ca.crt",
            "--kube-api-qps=200",
        ),
        "kube-scheduler": (),
    }
    for name in flags:
        if not (folder / name).exists():
            harness.missing(name, f"not in {folder}, beside kube-apiserver")
    with real_apiserver(directory) as server, ExitStack() as parts:
        for name, own in flags.items():
            log = parts.enter_context((directory / f"{name}.log").open("wb"))
            common = f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"
            process = parts.enter_context(
                subprocess.Popen([folder / name, *common, *own], stdout=log, stderr=log)
            )
            parts.callback(process.kill)
        with BlockingClient.from_kubeconfig(server.kubeconfig) as client:
            client.wait_for("clusterrole/view", lambda role: role.rules, timeout=harness.READY)
            for namespace in ("default", "kube-node-lease", "kube-public", "kube-system"):
                for name in ("serviceaccount/default", "configmap/kube-root-ca.crt"):
                    client.wait_for(name, lambda _: True, namespace=namespace, timeout=harness.READY)
        yield server.kubeconfig


@contextmanager
def running_kubelet(kubeconfig: Path | str, home: Path, *flags: str) -> Iterator[subprocess.Popen[str]]:
    """Runs ``kube kubelet`` until its nodes have started, and stops it at the end."""
    with harness.kube(home, "kubelet", f"--kubeconfig={kubeconfig}", "--port=0", *flags) as process:
        try:
            harness.said(process, "is ready at|runs against")
            yield process
        finally:
            process.terminate()
            process.communicate()
