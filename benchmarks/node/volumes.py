"""What mounted volumes add to the start of a process on the default nodes."""

import asyncio
import statistics
import time
from argparse import Namespace

from benchmarks.harness import Parser, Report
from kube import Cluster

DESCRIPTION = (
    "Pods with ten volumes and with none run a shell by turns, timed from their creation until the shell prints the time. "
    "ConfigMaps and emptyDirs alternate, below /, /etc and /var/lib. Samples compare medians. "
    "Checked: the shell found each mount path."
)

_CONFIG_MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {word: hello}}"
_SOURCES = ({"configMap": {"name": "words"}}, {"emptyDir": {}})
_PARENTS = ("", "/etc", "/var/lib")


async def time_pod(cluster: Cluster, count: int) -> float:
    mounts = [
        {"name": f"v{each}", "mountPath": f"{_PARENTS[each % 3]}/kube-bench-{each}"} for each in range(count)
    ]
    volumes = [{"name": f"v{each}", **_SOURCES[each % 2]} for each in range(count)]
    # The node would rewrite an absolute path if the volume were not mounted.
    script = " && ".join(["cd /", *(f"test -d .{each['mountPath']}" for each in mounts), "date +%s.%N"])
    container = {"name": "main", "image": "shell", "command": ["sh", "-c", script], "volumeMounts": mounts}
    spec = {"restartPolicy": "Never", "volumes": volumes, "containers": [container]}
    began = time.time()
    await cluster.client.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec})
    await cluster.client.wait_for("pod/a", "Succeeded", timeout=120)
    seconds = float(await cluster.client.logs("pod/a")) - began
    await cluster.client.delete("pod/a")
    await cluster.client.wait_for("pod/a", "delete")
    return seconds


async def measure(rounds: int) -> list[float]:
    """Returns the seconds without and with the volumes."""
    async with Cluster(
        nodes=1, runtime="simulated", programs={"shell": "host-image"}, manifests=_CONFIG_MAP
    ) as cluster:
        pairs = [(await time_pod(cluster, 0), await time_pod(cluster, 10)) for _ in range(rounds)]
    return [statistics.median(each) for each in zip(*pairs, strict=True)]


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--rounds", 20, "turns of each side in a run")


def run(report: Report, options: Namespace) -> None:
    plain = report.row("a pod without volumes", "ms", better="less")
    added = report.row("added by ten volumes", "ms", better="less")
    for _ in report.runs(options.runs, "volumes"):
        without, with_volumes = asyncio.run(measure(options.rounds))
        plain.samples.append(without * 1000)
        added.samples.append((with_volumes - without) * 1000)
