"""Components find the resources of extension servers by discovery."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

from kube.api.resources import Resource
from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.apimachinery.meta.v1 import APIResource, APIResourceList
from kube.apiserver.registry.api_services import LOCAL_AVAILABLE_CONDITION, with_available_condition
from kube.base.chance import SeededRandom
from kube.client.extension_kinds import discover_extension_resources
from kube.cri.interface import RuntimeServiceError
from kube.cri.simulated.runtime import SimulatedRuntime
from tests.clock import FakeClock

SERVER = ServiceReference(namespace="ns", name="s")
FLUNDERS = APIResource(name="flunders", kind="Flunder", namespaced=True, verbs=("list", "delete"))


async def played() -> str:
    """What the API server says of a simulated pod without a program."""
    try:
        await SimulatedRuntime(FakeClock(), Mock(), SeededRandom(1)).port_address("", 443)
    except RuntimeServiceError as error:
        return str(error)
    raise AssertionError


class Api:
    async def list(self, _: type[APIService]) -> Any:
        own, remote, ill, toy = (
            APIService(spec=APIServiceSpec(group=group, version="v1", service=service))
            for group, service in (("apps", None), ("sea.io", SERVER), ("ill.io", SERVER), ("toy.io", SERVER))
        )
        simulated = with_available_condition(
            toy, ("False", "FailedDiscoveryCheck", f"no response: {await played()}"), 0
        )
        items = [
            with_available_condition(own, LOCAL_AVAILABLE_CONDITION, 0),
            with_available_condition(remote, LOCAL_AVAILABLE_CONDITION, 0),
            ill,
            simulated,
        ]
        return SimpleNamespace(items=items)

    async def get(self, _: Resource, version: str, *, namespace: str) -> APIResourceList:
        assert (namespace, version) == ("sea.io", "v1")
        status = APIResource(name="flunders/status", kind="Flunder", namespaced=True, verbs=("get",))
        return APIResourceList(group_version="sea.io/v1", resources=(FLUNDERS, status))


async def test_only_servers_that_are_available_are_asked() -> None:
    api: Any = Api()
    [row], unknown = await discover_extension_resources(api)
    assert unknown == ["ill.io/v1"]
    assert (row.gvr, row.kind, row.namespaced) == (("sea.io", "v1", "flunders"), "Flunder", True)
    assert row.path("a", "b") == "/apis/sea.io/v1/namespaces/a/flunders/b"
