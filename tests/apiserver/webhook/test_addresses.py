"""Which addresses names may lead to. Nothing here connects."""

import pytest

from kube.apiserver.webhook.addresses import is_local_or_unspecified, is_localhost_name


@pytest.mark.parametrize(
    ("address", "local"),
    [
        ("127.0.0.1", True),
        ("127.8.8.8", True),
        ("0.0.0.0", True),  # an address to refuse
        ("169.254.7.7", True),
        ("::1", True),
        ("::ffff:127.0.0.1", True),
        ("fe80::1%eth0", True),
        ("10.0.0.1", False),
        ("192.0.2.1", False),
        ("2001:db8::1", False),
    ],
)
def test_addresses_of_this_host_and_its_link_are_local(address: str, local: bool) -> None:
    assert is_local_or_unspecified(address) is local


@pytest.mark.parametrize(
    ("name", "loopback"),
    [("localhost", True), ("LocalHost.", True), ("a.localhost", True), ("notlocalhost", False)],
)
def test_only_names_for_the_loopback_address_may_lead_there(name: str, loopback: bool) -> None:
    assert is_localhost_name(name) is loopback
