"""What users do with services."""

from typing import Any

from kube.api.types.core_v1 import Service
from tests.simulation.cluster import manifests
from tests.simulation.cluster.actions.workloads import NAMES, place
from tests.simulation.cluster.users import NAMESPACES, Users


async def name_servers(users: Users) -> str | None:
    """Create a Service without a selector, and its Endpoints before or after it."""
    name = f"outside-{users.chance.choice((1, 2))}"
    both: list[Any] = list(manifests.outside(users.chance, users.chance.choice(NAMESPACES), name))
    users.chance.shuffle(both)
    for each in both:
        await users.client.create(each)
    return "Endpoints created"


async def update_service(users: Users) -> str | None:
    """Give a Service another port and the pods of another workload."""
    namespace, name = place(users, Service)
    port = {"port": 80, "targetPort": users.chance.choice((8080, 8081))}
    spec = {"ports": [port], "selector": {"app": users.chance.choice(NAMES[Service])}}
    await users.client.patch(Service, name, {"spec": spec}, namespace=namespace)
    return "Service updated"


async def add_service_range(users: Users) -> str | None:
    await users.client.create(manifests.service_range())
    return "ServiceCIDR created"
