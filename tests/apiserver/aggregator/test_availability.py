"""The condition Available of APIServices, and those of the server's own groups."""

import json

import pytest
from msgspec.structs import replace

from kube.api.helpers.api_services import is_api_service_available
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apiregistration_v1 import (
    APIService,
    APIServiceCondition,
    APIServiceSpec,
    APIServiceStatus,
    ServiceReference,
)
from kube.api.types.core_v1 import Service, ServicePort, ServiceSpec
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions, EndpointPort, EndpointSlice
from kube.api.validation import validate
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.aggregator.api_services import local_api_services
from kube.apiserver.aggregator.availability import check_availability
from kube.apiserver.registry.api_services import LOCAL_AVAILABLE_CONDITION, with_available_condition
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.target import WebhookResponse

SERVICE = APIService(
    metadata=ObjectMeta(name="v1.a.b"),
    spec=APIServiceSpec(
        group="a.b", version="v1", service=ServiceReference(namespace="ns", name="s", port=443)
    ),
)
URL = "https://s.ns.svc:443/apis/a.b/v1"
FAILING = f"failing or missing response from {URL}"
RESOURCES = b'{"kind":"APIResourceList","apiVersion":"v1","groupVersion":"a.b/v1","resources":[]}'


def service(port=443):
    spec = ServiceSpec(type="ClusterIP", ports=(ServicePort(name="https", port=port),))
    return Service(metadata=ObjectMeta(name="s", namespace="ns"), spec=spec)


def endpoints(ready=True):
    return EndpointSlice(
        metadata=ObjectMeta(name="s-1", namespace="ns", labels={"kubernetes.io/service-name": "s"}),
        address_type="IPv4",
        endpoints=(Endpoint(addresses=("10.0.0.1",), conditions=EndpointConditions(ready=ready)),),
        ports=(EndpointPort(name="https", port=8443),),
    )


class Objects:
    def __init__(self, *found):
        self.found = found

    async def get(self, _, name):
        return next((obj for obj in self.found if obj.metadata.name == name), None)

    async def list(self, _=""):
        return self.found


@pytest.mark.parametrize(
    ("services", "slices", "answer", "reason", "message"),
    [
        ([], [], None, "ServiceNotFound", 'service/s in "ns" is not present'),
        ([service(80)], [], None, "ServicePortError", 'service/s in "ns" is not listening on port 443'),
        ([service()], [], None, "EndpointsNotFound", 'cannot find endpointslices for service/s in "ns"'),
        ([service()], [endpoints(False)], None, "MissingEndpoints", 'endpointslices for service/s in "ns" have no addresses with port name "https"'),
        ([service()], [endpoints()], OutgoingRequestError("Get: EOF"), "FailedDiscoveryCheck", f"{FAILING}: Get: EOF"),
        ([service()], [endpoints()], WebhookResponse(404, {}, b""), "FailedDiscoveryCheck", f"{FAILING}: bad status from {URL}: 404"),
        ([service()], [endpoints()], WebhookResponse(200, {}, RESOURCES), "Passed", "all checks passed"),
    ],
    ids=lambda value: value if isinstance(value, str) and " " not in value else "",
)  # fmt: skip
async def test_an_unavailable_api_service_reports_its_reason(services, slices, answer, reason, message):
    async def discover(_):
        if isinstance(answer, Exception):
            raise answer
        return answer

    outcome, found = await check_availability(SERVICE, Objects(*services), Objects(*slices), discover)
    assert outcome == ("True" if reason == "Passed" else "False", reason, message)
    assert (found is not None) == (reason == "Passed")
    assert is_api_service_available(with_available_condition(SERVICE, outcome, 0.0)) == (reason == "Passed")


def test_an_unchanged_condition_is_kept():
    first = with_available_condition(SERVICE, LOCAL_AVAILABLE_CONDITION, 1.0)
    assert with_available_condition(first, LOCAL_AVAILABLE_CONDITION, 2.0) is first
    since = first.status.conditions[0].last_transition_time
    assert (
        with_available_condition(first, ("True", "Passed", "m"), 3.0)
        .status.conditions[0]
        .last_transition_time
        == since
    )


def test_other_conditions_stay():
    status = APIServiceStatus(conditions=(APIServiceCondition(type="Good", status="True"),))
    found = with_available_condition(replace(SERVICE, status=status), LOCAL_AVAILABLE_CONDITION, 1.0)
    assert [condition.type for condition in found.status.conditions] == ["Good", "Available"]


def test_each_group_version_of_this_server_has_an_api_service():
    found = {
        each.metadata.name: each
        for each in local_api_services(build_builtin_resource_table(), {("batch", "v1")})
    }
    assert "v1." in found
    assert "v2.autoscaling" in found
    assert "v1.batch" not in found
    assert (
        json.dumps(found["v1.apps"].metadata.labels)
        == '{"kube-aggregator.kubernetes.io/automanaged": "onstart"}'
    )
    for each in found.values():
        assert not validate(each)
