"""What is found wrong between Services and IPAddresses. Reasons and notes are upstream's."""

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import Service, ServiceSpec
from kube.api.types.networking_v1 import IPAddressSpec, ParentReference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.registry.services.ip_addresses import build_ip_address
from kube.apiserver.registry.services.ip_repair import RepairAction, diagnose_ip_address, diagnose_service_ip

IP = "10.96.0.7"


def service(name, *ips):
    return Service(metadata=ObjectMeta(name=name, namespace="n"), spec=ServiceSpec(cluster_ips=ips))


A, B = service("a", IP), service("b", IP)
OWN = build_ip_address(IP, A, 0.0)
BARE = replace(OWN, metadata=ObjectMeta(name=IP))
GATEWAY = replace(
    OWN, spec=IPAddressSpec(parent_ref=ParentReference(group="x", resource="gateways", name="g"))
)


@pytest.mark.parametrize(
    ("address", "parent", "in_range", "fault"),
    [
        pytest.param(OWN, A, True, None, id="in order"),
        pytest.param(
            None,
            None,
            True,
            RepairAction(
                "write", "ClusterIPNotAllocated", f"Cluster IP [IPv4]: {IP} is not allocated; repairing"
            ),
            id="missing",
        ),
        pytest.param(
            GATEWAY,
            None,
            True,
            RepairAction(
                "write",
                "ClusterIPNotAllocated",
                f"the ClusterIP [IPv4]: {IP} for Service n/a has a wrong reference; repairing",
            ),
            id="of a gateway",
        ),
        pytest.param(
            build_ip_address(IP, B, 0.0),
            B,
            True,
            RepairAction(
                "report",
                "ClusterIPAlreadyAllocated",
                f"Cluster IP [IPv4]:{IP} was assigned to multiple services; please recreate service",
            ),
            id="of two services",
        ),
        pytest.param(
            OWN,
            A,
            False,
            RepairAction(
                "report",
                "ClusterIPOutOfRange",
                f"Cluster IP [IPv4]: {IP} is not within any configured Service CIDR; please recreate service",
            ),
            id="of no range",
        ),
        pytest.param(BARE, A, True, RepairAction("write"), id="without labels"),
    ],
)
def test_repair_detects_problems_of_a_service(address, parent, in_range, fault):
    assert diagnose_service_ip(A, IP, address, parent, in_range=in_range) == fault


@pytest.mark.parametrize(
    ("address", "parent", "fault"),
    [
        pytest.param(OWN, A, None, id="in order"),
        pytest.param(
            OWN,
            None,
            RepairAction(
                "delete",
                "IPAddressNotAllocated",
                f"IPAddress: {IP} for Service n/a appears to have leaked: cleaning up",
            ),
            id="without service",
        ),
        pytest.param(
            OWN,
            service("a", "10.96.0.8"),
            RepairAction(
                "delete",
                "IPAddressWrongReference",
                f"IPAddress: {IP} for Service n/a has a wrong reference; cleaning up",
            ),
            id="the service has another one",
        ),
        pytest.param(
            GATEWAY,
            None,
            RepairAction(
                "delete",
                "IPAddressNotAllocated",
                f"IPAddress {IP} appears to have been modified, not referencing a Service "
                "&ParentReference{Group:x,Resource:gateways,Namespace:,Name:g,}: cleaning up",
            ),
            id="of a gateway",
        ),
    ],
)
def test_repair_detects_problems_of_an_ip_address(address, parent, fault):
    assert diagnose_ip_address(address, parent) == fault
