"""The dashboard's data about Services, and about the pods of a workload."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct

from kube.actors.network.programs.network import LoopbackServiceNetwork
from kube.api.types.core_v1 import Pod, Service
from kube.apimachinery.errors import bad_request
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload
from kube.client.typed import TypedClient
from kube.cri.programs.ports import LOOPBACK
from kube.dashboard.interface import ObservedCluster
from kube.why.evidence import WhyFinding
from kube.why.services import explain_service, select_pods
from kube.why.workloads import KINDS, list_workload_pods

MAX_SERVICES: Final = 500


class ServiceSummary(Struct, frozen=True):
    uid: str
    namespace: str
    name: str
    labels: Mapping[str, str]
    ports: list[int]
    addresses: list[tuple[int, str]]
    """Ports of the Service, each with an address of this host that leads to it."""
    pods: list[str]
    """The UIDs of the pods that it selects."""
    findings: list[WhyFinding]


class ServiceList(Struct, frozen=True):
    services: list[ServiceSummary]
    note: str


async def list_services(cluster: ObservedCluster, namespace: str, name: str = "") -> ServiceList:
    """An empty namespace or name stands for all. Raises ApiError."""
    listed = await cluster.reader.list(Service, namespace=namespace or None)
    services = [each for each in listed.items if name in ("", each.metadata.name)]
    pods: dict[str, list[Pod]] = defaultdict(list)
    for pod in await cluster.reader.list(Pod, namespace=namespace or None):
        pods[pod.metadata.namespace].append(pod)
    shown = [(each, list(_iter_addresses(cluster, each))) for each in services[:MAX_SERVICES]]
    summaries = await offload(
        lambda: [_summarize(each, addresses, pods[each.metadata.namespace]) for each, addresses in shown]
    )
    note = f"Only the first {MAX_SERVICES} are shown and searched." if len(services) > MAX_SERVICES else ""
    return ServiceList(summaries, note)


def _summarize(service: Service, addresses: list[tuple[int, str]], candidates: list[Pod]) -> ServiceSummary:
    charge_loop_work_budget(len(candidates))
    pods = select_pods(service, candidates)
    return ServiceSummary(
        uid=service.metadata.uid,
        namespace=service.metadata.namespace,
        name=service.metadata.name,
        labels=service.metadata.labels,
        ports=[each.port for each in service.spec.ports],
        addresses=addresses,
        pods=[each.metadata.uid for each in pods],
        findings=list(explain_service(service, pods, service.spec.ports)),
    )


def _iter_addresses(cluster: ObservedCluster, service: Service) -> Iterator[tuple[int, str]]:
    """Yields only those that are open already. Looking at a page must not expose a Service to other users."""
    node = next(iter(cluster.nodes.values()), None)  # all nodes share one network
    programs = None if node is None else node.nodes.programs
    network = None if programs is None else programs.network
    for port in service.spec.ports:
        host_port = cluster.published.get(f"{port.node_port}/{port.protocol.lower()}")
        if host_port is None and port.protocol == "TCP" and isinstance(network, LoopbackServiceNetwork):
            host_port = network.find_host_port(service, port.port)
        if host_port is not None:
            yield port.port, f"{LOOPBACK}:{host_port}"


async def list_pod_uids(client: TypedClient, kind: str, namespace: str, name: str) -> list[str]:
    """Lists the pods of a workload or a Service. Raises ApiError."""
    if kind not in KINDS or not name:
        raise bad_request(f"pass a name, and one of the kinds {', '.join(KINDS)}")
    resource = next(each for each in client.resources.resolve(kind) if not each.is_custom)
    owner: object = await client.get(resource, name, namespace=namespace)
    return [each.metadata.uid for each in await list_workload_pods(client, kind, owner)]
