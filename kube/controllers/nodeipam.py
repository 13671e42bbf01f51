"""Allocates a pod CIDR to each node (the range allocator in pkg/controller/nodeipam/ipam)."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Any, Final

from kube.api.types.core_v1 import Node
from kube.api.validation.checks import parse_cidr
from kube.apimachinery.errors import ignoring_errors, is_conflict, is_not_found, is_uid_mismatch
from kube.base.metrics import Metrics
from kube.client.events import NORMAL
from kube.controllers.framework.interface import Environment, Result, Watch
from kube.controllers.framework.metrics import ControllerMetrics

SMALL_DEFAULT_CIDR: Final = "10.244.0.0/16"
LARGE_DEFAULT_CIDR: Final = "10.128.0.0/9"
RETRY_SECONDS: Final = 5.0
"""The delay before retrying a node for which no CIDR was available."""

Network = IPv4Network | IPv6Network


def default_cluster_cidr(nodes: int, mask: int) -> str:
    """Returns the default cluster CIDR for a cluster with this many nodes."""
    return (
        SMALL_DEFAULT_CIDR
        if nodes << (32 - mask) <= ip_network(SMALL_DEFAULT_CIDR).num_addresses
        else LARGE_DEFAULT_CIDR
    )


class CidrSet:
    """Allocates equally sized subnets of a cluster CIDR round-robin, so that a released subnet is not reused soon."""

    def __init__(self, cluster_cidr: str, mask: int) -> None:
        """If ``cluster_cidr`` is empty, 10.244.0.0/16 is used first, then the rest of 10.128.0.0/9.

        Raises ValueError for an invalid CIDR, or a mask that is shorter than the CIDR's prefix.
        """
        self.cluster: Network = ip_network(cluster_cidr or LARGE_DEFAULT_CIDR)
        if not self.cluster.prefixlen <= mask <= self.cluster.max_prefixlen:
            raise ValueError(f"a mask of {mask} does not divide {cluster_cidr}")
        self._mask = mask
        self._shift = self.cluster.max_prefixlen - mask
        self._base = int(self.cluster.network_address)
        self.size = self._open = 1 << (mask - self.cluster.prefixlen)
        """The total number of subnets."""
        self._first = 0
        """Allocation uses the ``_open`` subnets that start at this index, before any others."""
        if not cluster_cidr:
            small = self._overlapping_indexes(SMALL_DEFAULT_CIDR)
            self._first, self._open = small.start, len(small)
        self._used: set[int] = set()
        self.allocations = self.releases = 0
        self.tries = 0
        """The number of subnets that the last allocation tried and found already in use."""
        self._next = 0

    def __len__(self) -> int:
        """Returns the number of subnets in use."""
        return len(self._used)

    def allocate(self) -> str | None:
        """Returns a free subnet, or None if all are in use."""
        if len(self._used) >= self._open:
            if self._open == self.size:
                return None
            self._next, self._open = self._open, self.size
        self.tries = 0
        while (index := (self._first + self._next) % self.size) in self._used:
            self._next = (self._next + 1) % self._open
            self.tries += 1
        self._used.add(index)
        self.allocations += 1
        self._next = (self._next + 1) % self._open
        address = type(self.cluster.network_address)(self._base + (index << self._shift))
        return f"{address}/{self._mask}"

    def occupy(self, cidr: str) -> None:
        """Marks all subnets that overlap the CIDR as used. A CIDR that is invalid or outside the cluster CIDR
        is ignored.
        """
        before = len(self._used)
        self._used.update(self._overlapping_indexes(cidr))
        self.allocations += len(self._used) - before

    def release(self, cidr: str) -> None:
        before = len(self._used)
        self._used.difference_update(self._overlapping_indexes(cidr))
        self.releases += before - len(self._used)

    def _overlapping_indexes(self, cidr: str) -> range:
        network = parse_cidr(cidr)
        if network is None or network.version != self.cluster.version:
            return range(0)
        first = (int(network.network_address) - self._base) >> self._shift
        last = (int(network.broadcast_address) - self._base) >> self._shift
        return range(max(first, 0), min(last, self.size - 1) + 1)


_CIDR_SET_METRICS: Final[Mapping[str, tuple[str, Callable[[CidrSet], float]]]] = frozendict(
    {
        "cidrset_cidrs_allocations_total": ("CIDRs allocated to nodes.", lambda cidrs: cidrs.allocations),
        "cidrset_cidrs_releases_total": ("CIDRs released by nodes.", lambda cidrs: cidrs.releases),
        "cirdset_max_cidrs": ("Maximum number of CIDRs.", lambda cidrs: cidrs.size),  # the typo is upstream's
        "cidrset_usage_cidrs": ("Fraction of CIDRs in use.", lambda cidrs: len(cidrs) / cidrs.size),
    }
)


def _register_cidr_set_metrics(metrics: Metrics, sets: Sequence[CidrSet]) -> None:
    for name, (text, read) in _CIDR_SET_METRICS.items():
        metrics.register_callback(
            f"node_ipam_controller_{name}",
            text,
            lambda read=read: [((str(cidrs.cluster),), read(cidrs)) for cidrs in sets],  # type: ignore[misc]  # the default argument captures the loop variable
            labels=("clusterCIDR",),
            kind="counter" if name.endswith("_total") else "gauge",
        )


class NodeIpamController:
    """Allocates pod CIDRs. Work queue keys are the names of nodes that have no CIDR yet."""

    name = "nodeipam"
    workers = 30

    def __init__(
        self, environment: Environment, cluster_cidrs: Sequence[tuple[str, int]] = (("", 24),)
    ) -> None:
        """``cluster_cidrs`` holds a (CIDR, node mask) pair for each IP family, as passed to ``CidrSet``."""
        self._client = environment.client
        self._recorder = environment.recorder
        self._nodes = environment.listers.lister(Node)
        self._cidrs = cluster_cidrs
        self._sets = tuple(CidrSet(cidr, mask) for cidr, mask in cluster_cidrs)
        self._pending_cidrs: dict[str, tuple[str, ...]] = {}
        """The CIDRs that have been allocated but don't appear in the cached Node yet, by node UID."""
        self._meter = ControllerMetrics(environment.metrics, "node_ipam_controller")
        _register_cidr_set_metrics(environment.metrics, self._sets)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Node, self._track_node_cidrs),)

    def _track_node_cidrs(self, old: Node | None, new: Node | None) -> Iterable[str]:
        """Updates the set of used pod CIDRs when a node changes.

        At startup, every existing node passes through here before the first allocation.
        """
        if new is None:
            if old is not None:
                self._release_cidrs(self._pending_cidrs.pop(old.metadata.uid, old.spec.pod_cidrs))
            return ()
        if not new.spec.pod_cidrs:
            return (new.metadata.name,)
        given = self._pending_cidrs.pop(new.metadata.uid, ())
        if given != new.spec.pod_cidrs:  # another writer assigned CIDRs first
            self._release_cidrs(given)
        if old is None or old.spec.pod_cidrs != new.spec.pod_cidrs:
            for cidrs in self._sets:
                for cidr in new.spec.pod_cidrs:
                    cidrs.occupy(cidr)
        return ()

    def differences(self) -> Iterable[str]:
        """A consistency check. Yields a message if the number of allocated CIDRs differs from the number that
        nodes have.
        """
        for cidrs, range_ in zip(self._sets, self._cidrs, strict=True):
            fresh = CidrSet(*range_)
            for node in self._nodes.list():
                for cidr in node.spec.pod_cidrs:
                    fresh.occupy(cidr)
            if len(fresh) != len(cidrs):
                yield f"{len(cidrs)} ranges of {cidrs.cluster} are in use, the nodes have {len(fresh)}"

    def _release_cidrs(self, taken: Iterable[str]) -> None:
        for cidr in taken:
            for cidrs in self._sets:
                cidrs.release(cidr)

    async def reconcile(self, key: str) -> Result:
        node = self._nodes.get("", key)
        if node is None or node.spec.pod_cidrs:
            return Result()
        uid = node.metadata.uid
        taken = self._pending_cidrs.get(uid) or self._allocate_cidrs()
        if not taken:
            self._recorder.event(
                node, NORMAL, "CIDRNotAvailable", f"Node {key} status is now: CIDRNotAvailable"
            )
            return Result(RETRY_SECONDS)
        self._pending_cidrs[uid] = taken  # kept until the cache shows the CIDRs or the node is deleted
        patch = {"metadata": {"uid": uid}, "spec": {"podCIDR": taken[0], "podCIDRs": taken}}
        with ignoring_errors(is_not_found, is_conflict, is_uid_mismatch):
            await self._client.patch(Node, key, patch)
        return Result()

    def _allocate_cidrs(self) -> tuple[str, ...]:
        """Allocates one CIDR per IP family. Returns an empty tuple if any family is exhausted."""
        given = [cidrs.allocate() for cidrs in self._sets]
        for cidrs, cidr in zip(self._sets, given, strict=True):
            if cidr is not None:
                self._meter.observe("cidrset_allocation_tries_per_request", cidrs.tries, str(cidrs.cluster))
        taken = tuple(cidr for cidr in given if cidr is not None)
        if len(taken) == len(given):
            return taken
        self._release_cidrs(taken)
        return ()
