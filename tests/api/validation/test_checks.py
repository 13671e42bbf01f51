"""Addresses, local paths, signers' names, differences, semantic equality."""

import pytest
from msgspec import Raw
from msgspec.structs import replace

from kube.api.types.core_v1 import Container, PodSpec, RBDVolumeSource, ResourceRequirements, Volume
from kube.api.types.resource_v1 import CapacityRequestPolicy, OpaqueDeviceConfiguration
from kube.api.validation import validate
from kube.api.validation.checks import (
    cidr_errors,
    ip_validation_errors,
    is_dual_stack,
    validate_local_non_reserved_path,
)
from kube.api.validation.diff import format_object_diff
from kube.api.validation.signers import trust_bundle_name_errors
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import collect_errors
from kube.apimachinery.serializer import decode

NOT_AN_IP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
NOT_A_CIDR = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("10.0.0.1", None),
        ("2001:db8::1", None),
        ("10.0.0", NOT_AN_IP),
        ("fe80::1%eth0", NOT_AN_IP),
        ("", NOT_AN_IP),
        ("010.0.0.1", "must not have leading 0s"),
        ("::ffff:10.0.0.1", "must not be an IPv4-mapped IPv6 address"),
    ],
)
def test_ip_addresses_are_validated(text, complaint):
    assert ip_validation_errors(text) == ((complaint,) if complaint else ())


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("10.0.0.0/8", None),
        ("::/0", None),
        ("10.0.0.1", NOT_A_CIDR),
        ("10.0.0.0/33", NOT_A_CIDR),
        ("10.0.0.0/+8", NOT_A_CIDR),
        ("x/8", NOT_A_CIDR),
        ("10.0.0.0/08", "must not have leading 0s in IP or prefix length"),
        ("10.00.0.0/8", "must not have leading 0s in IP or prefix length"),
        ("10.0.0.1/8", "must not have bits set beyond the prefix length"),
        ("::ffff:10.0.0.0/104", "must not have an IPv4-mapped IPv6 address"),
    ],
)
def test_cidrs_are_validated(text, complaint):
    assert cidr_errors(text) == ((complaint,) if complaint else ())


def test_dual_stack():
    assert is_dual_stack(["10.0.0.1", "fd00::1"])
    assert is_dual_stack(["10.0.0.0/24", "fd00::/64"])
    assert not is_dual_stack(["10.0.0.1", "10.0.0.2"])


@pytest.mark.parametrize(
    ("target", "complaints"),
    [
        ("a/b", []),
        ("a..b", []),
        ("/a", ["must be a relative path"]),
        ("a/../b", ["must not contain '..'"]),
        ("../a", ["must not contain '..'"]),
        ("..a", ["must not start with '..'"]),
        ("..", ["must not contain '..'", "must not start with '..'"]),
    ],
)
def test_local_path(target, complaints):
    errors = collect_errors(validate_local_non_reserved_path, target)
    assert [error.detail for error in errors] == complaints


@pytest.mark.parametrize(
    ("name", "signer", "complaints"),
    [
        ("roots", "", ()),
        ("a:b", "", ('ClusterTrustBundle without signer name must not have ":" in its name',)),
        ("example.com:s:roots", "example.com/s", ()),
        (
            "roots",
            "example.com/s",
            ("ClusterTrustBundle for signerName example.com/s must be named with prefix example.com:s:",),
        ),
    ],
)
def test_trust_bundle_name(name, signer, complaints):
    assert trust_bundle_name_errors(name, signer) == complaints


def spec(**fields):
    return PodSpec(containers=(Container(name="c", **fields),))


def test_equal_values_do_not_differ():
    assert format_object_diff(spec(), spec()) == ""


def test_a_diff_shows_the_internal_version():
    """Some of its fields have other names, or stand elsewhere: hostNetwork is in the security context."""
    volume = Volume(name="v", rbd=RBDVolumeSource(monitors=("m",), image="i"))
    old = PodSpec(volumes=(volume,))
    new = PodSpec(volumes=(replace(volume, rbd=replace(volume.rbd, image="j")),), host_network=True)
    lines = format_object_diff(old, new).splitlines()
    assert lines[0].startswith("@@ -")
    assert [line for line in lines if line[0] in "-+"] == [
        '-    "RBDImage": "i",',
        '+    "RBDImage": "j",',
        '-  "HostNetwork": false,',
        '+  "HostNetwork": true,',
    ]


def test_metadata_in_a_diff_is_as_served():
    text = b'{"volumes":[{"name":"v","ephemeral":{"volumeClaimTemplate":{"metadata":{"managedFields":[{"fieldsV1":{}}]}}}}]}'
    lines = format_object_diff(PodSpec(), decode(PodSpec, text)).splitlines()
    assert '+ "fieldsV1": {}' in [" ".join(line.split()) for line in lines]


def test_only_a_part_of_long_values_is_compared():
    old = PodSpec(containers=tuple(Container(name=str(number)) for number in range(100)))
    changed = tuple(replace(container, image="i") for container in old.containers[50:])
    lines = format_object_diff(old, replace(old, containers=(*old.containers[:50], *changed))).splitlines()
    assert '+   "Image": "i",' in lines
    assert len(lines) < 500


def test_the_lines_of_long_values_are_counted_from_their_beginning():
    old = PodSpec(containers=tuple(Container(name=str(number)) for number in range(100)), node_name="a")
    header = format_object_diff(old, replace(old, node_name="b")).splitlines()[0]
    assert int(header.split()[1].partition(",")[0]) < -1000


def test_quantities_are_equal_by_value():
    def of(**limits):
        return spec(resources=ResourceRequirements(limits=limits))

    assert semantic_equal(of(memory="1Ki"), of(memory="1024"))
    assert not semantic_equal(of(memory="1Ki"), of(memory="1k"))
    assert not semantic_equal(of(memory="1Ki"), of(cpu="1024"))
    assert not semantic_equal(spec(), spec(image="x"))
    assert not semantic_equal(spec(), PodSpec())


def test_lists_of_quantities_are_compared_by_amount():
    def policy(*values, default="1Ki"):
        return CapacityRequestPolicy(default=default, valid_values=values)

    assert semantic_equal(policy("1Ki", "2Ki"), policy("1024", "2048"))
    assert semantic_equal(policy(), policy(default="1024"))
    assert not semantic_equal(policy("1Ki", "2Ki"), policy("1Ki"))
    assert not semantic_equal(policy("1Ki"), policy("1k"))


def test_the_spaces_in_json_values_do_not_matter():
    def configuration(parameters):
        return OpaqueDeviceConfiguration(driver="d", parameters=Raw(parameters))

    assert semantic_equal(configuration(b'{"a":1}'), configuration(b'{"a": 1}'))
    assert not semantic_equal(configuration(b'{"a":1}'), configuration(b'{"a":2}'))
    assert not semantic_equal(configuration(b'{"a":1}'), configuration(b'{"a":true}'))


def test_types_without_rules_have_no_errors():
    assert validate(PodSpec()) == []
