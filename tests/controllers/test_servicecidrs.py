"""ServiceCIDRs become ready, and stay while Services need them."""

import pytest
from running import gone, held, start

from kube.api.types.core_v1 import Service, ServicePort, ServiceSpec
from kube.api.types.networking_v1 import ServiceCIDR, ServiceCIDRSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.servicecidrs import ServiceCIDRController, is_cidr_in_use


def cidr(name, *cidrs):
    return ServiceCIDR(metadata=ObjectMeta(name=name), spec=ServiceCIDRSpec(cidrs=cidrs))


def service(ip):
    spec = ServiceSpec(ports=(ServicePort(port=80),), cluster_ip=ip, cluster_ips=(ip,))
    return Service(metadata=ObjectMeta(name="s", namespace="default"), spec=spec)


@pytest.mark.parametrize(
    ("others", "ip", "needed"),
    [
        ([], "203.0.113.10", True),
        ([], "10.96.0.10", False),
        ([], "None", False),
        (["203.0.0.0/16"], "203.0.113.10", False),
        (["203.0.113.128/25"], "203.0.113.10", True),
    ],
)
def test_a_range_is_needed_for_addresses_that_only_it_contains(others, ip, needed):
    own = cidr("own", "203.0.113.0/24")
    ranges = [own, *(cidr(f"other-{other[-2:]}", other) for other in others)]
    assert is_cidr_in_use(own, ranges, [service(ip)]) is needed


@pytest.mark.no_decoys
async def test_a_range_outlives_its_services(cluster):
    await start(cluster, service_cidr=ServiceCIDRController)
    find = held(cluster, ServiceCIDR, "more", None)
    await cluster.client.create(cidr("more", "203.0.113.0/24"))

    def with_ready(status):
        async def check():
            found = await find()
            return found and [each.status for each in found.status.conditions] == [status] and found

        return check

    found = await cluster.until(with_ready("True"))
    assert found.metadata.finalizers == ("networking.k8s.io/service-cidr-finalizer",)
    await cluster.client.create(service("203.0.113.10"))
    await cluster.client.delete(ServiceCIDR, "more")
    found = await cluster.until(with_ready("False"))
    assert found.status.conditions[0].reason == "Terminating"
    cluster.clock.ahead += 11
    await cluster.client.delete(Service, "s", namespace="default")
    await cluster.until(gone(cluster, ServiceCIDR, "more", None))
