"""ServiceCIDRs and IPAddresses."""

import pytest

from kube.api.types.networking_v1 import IPAddress, ServiceCIDR

ADDRESS = {
    "metadata": {"name": "10.96.0.1", "resourceVersion": "1"},
    "spec": {"parentRef": {"resource": "services", "namespace": "default", "name": "kubernetes"}},
}
CIDR = {"metadata": {"name": "k", "resourceVersion": "1"}, "spec": {"cidrs": ["10.96.0.0/16"]}}
P = "spec.parentRef"
C = "spec.cidrs"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        (
            {"metadata.name": "::FFFF:1"},
            ['metadata.name: Invalid value: "::FFFF:1": must be in canonical form ("::ffff:1")'],
        ),
        ({"spec": {}}, [f"{P}: Required value"]),
        ({P: {"group": ""}}, [f"{P}.resource: Required value", f"{P}.name: Required value"]),
        ({f"{P}.namespace": "a/b"}, [f"{P}.namespace: Invalid value: \"a/b\": may not contain '/'"]),
    ],
)
def test_ip_address_objects_are_validated(changes, expected, faults):
    assert faults(IPAddress, ADDRESS, changes) == expected


def test_the_parent_of_an_ip_address_is_immutable(update_faults):
    assert update_faults(IPAddress, ADDRESS, {}, {}) == []
    (fault,) = update_faults(IPAddress, ADDRESS, {}, {f"{P}.name": "other"})
    assert fault.startswith(f"{P}: Invalid value: ")
    assert fault.endswith("field is immutable")


@pytest.mark.parametrize(
    ("cidrs", "expected"),
    [
        ([], [f"{C}: Required value: at least one CIDR required"]),
        (["10.96.0.0/16", "fd00::/108"], []),
        (["a", "b", "c"], [f'{C}: Invalid value: {{"CIDRs":["a","b","c"]}}: may only hold up to 2 values']),
        (["FD00::/108"], [f'{C}[0]: Invalid value: "FD00::/108": must be in canonical form ("fd00::/108")']),
        (
            ["10.0.0.0/8", "10.96.0.0/16"],
            [
                (
                    f'{C}: Invalid value: ["10.0.0.0/8","10.96.0.0/16"]: may specify no more than one IP for each IP '
                    "family, i.e 192.168.0.0/24 and 2001:db8::/64"
                )
            ],
        ),
    ],
)
def test_service_cidrs_are_validated(cidrs, expected, faults):
    assert faults(ServiceCIDR, CIDR, {C: cidrs}) == expected


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        (["10.96.0.0/16", "fd00::/108"], []),
        (["10.97.0.0/16"], [f'{C}[0]: Invalid value: "10.97.0.0/16": field is immutable']),
        ([], [f"{C}: Invalid value: null: field is immutable"]),
        (
            ["10.96.0.0/16", "x"],
            [
                f'{C}[1]: Invalid value: "x": must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)',
            ],
        ),
    ],
)
def test_a_service_cidr_may_only_gain_a_second_ip_family(after, expected, update_faults):
    assert update_faults(ServiceCIDR, CIDR, {}, {C: after}) == expected
