"""The upstream kube-scheduler, for comparison."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import yaml

from kube import Cluster


@asynccontextmanager
async def kube_scheduler(
    program: str, cluster: Cluster, profiles: Mapping[str, Any] | None
) -> AsyncIterator[None]:
    """Runs kube-scheduler as a process, with the client rate limits of Kubernetes' scheduler_perf."""
    with tempfile.TemporaryDirectory() as folder:
        kubeconfig, config, log = (Path(folder) / name for name in ("kubeconfig", "config", "log"))
        kubeconfig.write_text(yaml.safe_dump(cluster.kubeconfig().to_tree()))
        connection = {"kubeconfig": str(kubeconfig), "qps": 5000, "burst": 5000}
        settings = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": connection,
            "leaderElection": {"leaderElect": False},
            **(profiles or {}),
        }
        config.write_text(yaml.safe_dump(settings))
        with log.open("wb") as output:
            process = await asyncio.create_subprocess_exec(
                program, f"--config={config}", "--secure-port=0", stdout=output, stderr=output
            )
            try:
                yield
            finally:
                if process.returncode is None:
                    process.terminate()
                elif process.returncode:
                    print(log.read_text()[-2000:])
                await process.wait()
