"""The cached verdicts on endpoints give the same errors as validating each endpoint."""

from itertools import product

import pytest

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.core_v1 import EndpointAddress, Endpoints, EndpointSubset
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.api.validation import discovery_v1, endpoints
from kube.api.validation_base.field import collect_errors
from kube.apimachinery.meta.v1 import ObjectMeta

META = ObjectMeta(name="web", namespace="default")
IPS = ("10.0.0.1", "010.0.0.1", "127.0.0.1", "fd00::1", "example.com")
NAMES = (None, "", "a", "a.b", "A_")
LENIENT = EnabledFeatureGates(LATEST - {"StrictIPCIDRValidation"})


def list_errors(validator, objects):
    """The lenient gates come first, so that their verdicts could leak to the strict ones."""
    return [
        [str(error) for error in collect_errors(validator, each, features=features)]
        for features in (LENIENT, LATEST)
        for each in objects
    ]


@pytest.mark.parametrize("topology", [{}, {"no key": "a"}])
def test_the_cache_changes_no_error_of_an_endpoint_slice(monkeypatch, topology):
    slices = [
        EndpointSlice(
            metadata=META,
            address_type=family,
            endpoints=(
                Endpoint(addresses=addresses, node_name=node, hostname=host, deprecated_topology=topology),
            ),
        )
        for family, addresses, node, host in product(
            ("IPv4", "IPv6", "FQDN"), ((), IPS[:2], *zip(IPS)), NAMES, NAMES
        )
    ]
    cached = list_errors(discovery_v1.validate_endpoint_slice, slices)
    monkeypatch.setattr(discovery_v1, "_is_valid_identity", lambda *_: False)
    assert cached == list_errors(discovery_v1.validate_endpoint_slice, slices)


def test_the_cache_changes_no_error_of_endpoints(monkeypatch):
    objects = [
        Endpoints(
            metadata=META,
            subsets=(EndpointSubset(addresses=(EndpointAddress(ip=ip, node_name=node, hostname=host),)),),
        )
        for ip, node, host in product(IPS, NAMES, NAMES[1:])
    ]
    cached = list_errors(endpoints.validate_endpoints, objects)
    monkeypatch.setattr(endpoints, "_is_valid_address", lambda *_: False)
    assert cached == list_errors(endpoints.validate_endpoints, objects)
