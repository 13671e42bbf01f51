"""The cluster that an HTTP benchmark loads: its own `kube up`, or any cluster from `--kubeconfig`."""

import json
import secrets
import sys
import time
import zlib
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from benchmarks import busy
from benchmarks.apiserver.connection import Endpoint
from benchmarks.apiserver.load import Sample, closed_loop
from benchmarks.apiserver.servers import Programs, kube_up, programs
from benchmarks.harness import BenchmarkError, Parser, Report, count

NAMESPACES = "/api/v1/namespaces"
NO_SCHEDULER = "kube-bench-none"
"""No scheduler has this name, so such pods never run."""
REMOVAL_SECONDS = 120.0


@dataclass(frozen=True)
class Target:
    """A namespace in a cluster. ``pids`` are the cluster's processes, if they are known."""

    endpoint: Endpoint
    namespace: str
    pids: tuple[int, ...] = ()
    scheduler: str = NO_SCHEDULER
    pod_size: int = 0
    pods_differ: bool = False
    """Whether each pod has unique values and keys, so that a server's caches get no hits."""

    @property
    def pods(self) -> str:
        return f"{NAMESPACES}/{self.namespace}/pods"

    def create_namespace(self) -> None:
        """Also creates the default service account, which admission may require before a controller has created it."""
        self.endpoint.call("POST", NAMESPACES, {"metadata": {"name": self.namespace}})
        accounts = f"{NAMESPACES}/{self.namespace}/serviceaccounts"
        self.endpoint.call("POST", accounts, {"metadata": {"name": "default"}}, allowed=409)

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


def add_kubeconfig_options(parser: Parser) -> None:
    other = parser.add_argument_group("another cluster").add_argument
    other(
        "--kubeconfig",
        type=Path,
        metavar="FILE",
        help="load this cluster, in a namespace that is removed afterwards",
    )
    other("--context", metavar="NAME", help="the context of the kubeconfig [its current one]")
    other("--yes", action="store_true", help="do not ask before loading a server on another machine")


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
    endpoint = borrow_endpoint(options, report, own_flags=("loop", "replicas", "store", "profile"))
    if endpoint is None:
        return partial(_own, options, report)
    return lambda: temporary_namespace(new_target(endpoint, pod_size=getattr(options, "size", 0)))


def borrow_endpoint(
    options: Namespace, report: Report | None, *, own_flags: tuple[str, ...]
) -> Endpoint | None:
    """Returns the server of --kubeconfig, if that is given. ``own_flags`` contradict it. Raises BenchmarkError."""
    is_own = options.kubeconfig is None
    for flag in ("context", "yes") if is_own else own_flags:
        if getattr(options, flag):
            raise BenchmarkError(f"--{flag} can only be used {'with' if is_own else 'without'} --kubeconfig")
    if is_own:
        return None
    from benchmarks.apiserver import kubeconfig  # noqa: PLC0415  # older checkouts lack its imports

    endpoint = kubeconfig.endpoint_of(options.kubeconfig, options.context, ask=not options.yes)
    if report is not None:
        url = urlsplit(endpoint.url)
        record_server(report, endpoint, f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path}")
        if kubeconfig.is_loopback(endpoint.url):
            report.meter.exclude(busy.find_cluster_processes(url.port or 443))
    return endpoint


def record_server(report: Report, endpoint: Endpoint, address: str) -> None:
    found = endpoint.call("GET", "/version", allowed=403)
    version = found.get("gitVersion") if isinstance(found, dict) else None
    report.result.server = {"address": address, "version": version or "unknown"}


def new_target(endpoint: Endpoint, pids: tuple[int, ...] = (), pod_size: int = 0) -> Target:
    return Target(endpoint, f"kube-bench-{secrets.token_hex(4)}", pids, pod_size=pod_size)


def permit_user(cluster: Programs) -> None:
    """Grant all permissions to the ordinary user."""
    rbac = "rbac.authorization.k8s.io"
    binding = {
        "metadata": {"name": "kube-bench"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": rbac, "kind": "User", "name": "bench"}],
    }
    cluster.admin.call("POST", f"/apis/{rbac}/v1/clusterrolebindings", binding, allowed=409)
    cluster.wait(NAMESPACES, cluster.user)


@contextmanager
def _own(options: Namespace, report: Report | None) -> Iterator[Target]:
    """The load comes from an ordinary user, so that it exercises RBAC and API Priority and Fairness."""
    store = f"--store={options.store}" if options.store else f"--replicas={options.replicas or 3}"
    with programs() as cluster:
        kube_up(cluster, "--nodes=0", store, loop=options.loop or "uvloop", profile=options.profile)
        permit_user(cluster)
        if report is not None:
            record_server(report, cluster.user, "kube up")
        target = new_target(cluster.user, cluster.pids, getattr(options, "size", 0))
        target.create_namespace()
        yield target


@contextmanager
def temporary_namespace(target: Target) -> Iterator[Target]:
    endpoint = target.endpoint
    endpoint.call("POST", f"{NAMESPACES}?dryRun=All", {"metadata": {"name": target.namespace}})
    with removed_afterwards(endpoint, f"{NAMESPACES}/{target.namespace}"):
        target.create_namespace()
        yield target


@contextmanager
def removed_afterwards(endpoint: Endpoint, path: str) -> Iterator[None]:
    """Delete an object when the block exits, even on error, and wait for the deletion. Warns if it may remain."""
    try:
        yield
    finally:
        *_, resource, name = path.split("/")
        advice = f"Warning: {name} may be left; remove it with: kubectl delete {resource} {name}"
        try:
            endpoint.call("DELETE", path, allowed=404)
            end = time.monotonic() + REMOVAL_SECONDS
            while endpoint.call("GET", path, allowed=404):
                if time.monotonic() > end:
                    raise BenchmarkError(f"{name} is still being deleted after {REMOVAL_SECONDS:.0f} s")
                time.sleep(0.1)
        except (BenchmarkError, KeyboardInterrupt):
            print(advice, file=sys.stderr)
            raise
