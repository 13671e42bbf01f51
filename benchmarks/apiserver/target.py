"""The cluster that an HTTP benchmark loads: its own `kube up`, or any cluster from `--kubeconfig`."""

import json
import zlib
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from benchmarks.harness import BenchmarkError, Parser, Report, count
from kube.bench.harness import add_kubeconfig_options, check_cluster_flags
from kube.bench.http import kubeconfig
from kube.bench.http.connection import ApiEndpoint
from kube.bench.http.load import Sample, closed_loop
from kube.bench.http.target import RunTarget, describe_server, generate_run_id
from kube.bench.running.cleanup import RunCleanup
from kube.bench.servers import kube_up, permit_user, programs

NO_SCHEDULER = "kube-bench-none"
"""No scheduler has this name, so such pods never run."""


@dataclass(frozen=True)
class Target(RunTarget):
    """Adds the pods that the project's own benchmarks send."""

    scheduler: str = NO_SCHEDULER
    pod_size: int = 0
    pods_differ: bool = False
    """Whether each pod has unique values and keys, so that a server's caches get no hits."""

    def creates(self, prefix: str, pods: int) -> list[bytes]:
        return [
            self.endpoint.request("POST", self.pods, self.pod(f"{prefix}-{number}")) for number in range(pods)
        ]

    def pod(self, name: str) -> dict[str, Any]:
        """Returns a pod that has 2.7 KB with defaults, managed fields and status. ``pod_size`` pads the request."""
        number = zlib.crc32(name.encode()) if self.pods_differ else 0
        own = f"{number:x}" if self.pods_differ else ""
        container = {
            "name": f"web{own}",
            "image": f"registry.example/web:1.27{own}",
            "env": [{"name": f"MODE{own}", "value": f"bench{own}"}],
            "resources": {"requests": {"cpu": f"{100 + number % 900}m", "memory": f"{64 + number % 901}Mi"}},
        }
        metadata: dict[str, Any] = {"name": name, "labels": {"app": f"bench{own}"}}
        spec = {"schedulerName": self.scheduler, "containers": [container]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        if self.pod_size:
            metadata["annotations"] = {"pad": "x" * (self.pod_size - len(json.dumps(pod)))}
        return pod

    def send(self, requests: list[bytes], connections: int) -> Sample:
        return closed_loop(self.endpoint, requests, connections, self.pids)

    def fill(self, prefix: str, pods: int) -> None:
        self.send(self.creates(prefix, pods), 16)

    def check_count(self, collection: str, expected: int) -> None:
        listed = self.endpoint.call("GET", f"{collection}?limit=1")
        found = len(listed["items"]) + listed["metadata"].get("remainingItemCount", 0)
        if found != expected:
            raise BenchmarkError(f"{collection} has {found} objects, but {expected} were created")


def add_target_options(parser: Parser) -> None:
    add_kubeconfig_options(parser)
    own = parser.add_argument_group("the `kube up` that is started without --kubeconfig").add_argument
    own("--loop", choices=("asyncio", "uvloop"), help="its event loop [uvloop]")
    own("--replicas", type=int, choices=(1, 3, 5), help="number of store members [3]")
    own("--store", metavar="URL", help="use an external etcd as the store: etcd://HOST:PORT")
    own("--profile", metavar="FILE", help="write its cProfile statistics to this file")


def add_pod_options(parser: Parser) -> None:
    parser.option("--size", 0, "pad each pod that is sent to this many bytes", type=count)
    add_target_options(parser)


def targets(options: Namespace, report: Report | None = None) -> Callable[[], AbstractContextManager[Target]]:
    """Returns a factory of empty namespaces. Prompts the user once if necessary. Raises BenchmarkError."""
    check_cluster_flags(options, ("loop", "replicas", "store", "profile"))
    if options.kubeconfig is None:
        return partial(_own, options, report)
    endpoint = kubeconfig.endpoint_of(options.kubeconfig, options.context, ask=not options.yes)
    if report is not None:
        kubeconfig.record_borrowed_server(report, endpoint)
    return lambda: temporary_namespace(new_target(endpoint, pod_size=getattr(options, "size", 0)))


def new_target(endpoint: ApiEndpoint, pids: tuple[int, ...] = (), pod_size: int = 0) -> Target:
    return Target(endpoint, generate_run_id(), pids, pod_size=pod_size)


@contextmanager
def _own(options: Namespace, report: Report | None) -> Iterator[Target]:
    """The load comes from an ordinary user, so that it exercises RBAC and API Priority and Fairness."""
    store = f"--store={options.store}" if options.store else f"--replicas={options.replicas or 3}"
    with programs() as cluster:
        kube_up(cluster, "--nodes=0", store, loop=options.loop or "uvloop", profile=options.profile)
        permit_user(cluster)
        if report is not None:
            report.result.server = describe_server(cluster.user, "kube up")
        target = new_target(cluster.user, cluster.pids, getattr(options, "size", 0))
        target.create_namespace()
        yield target


@contextmanager
def temporary_namespace(target: Target) -> Iterator[Target]:
    with RunCleanup(target) as cleanup:
        cleanup.create_namespace({})
        yield target
