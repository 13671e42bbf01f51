from kube.api.types.core_v1 import Node, NodeAddress, NodeStatus
from kube.proxy.settings import ProxierSettings, build_proxier_settings


def test_settings_have_only_internal_ips_and_the_ranges_of_their_family():
    addresses = (
        NodeAddress(type="InternalIP", address="10.0.0.1"),
        NodeAddress(type="ExternalIP", address="192.0.2.1"),
    )
    for node, ips in ((None, ()), (Node(status=NodeStatus(addresses=addresses)), ("10.0.0.1",))):
        settings = build_proxier_settings("IPv4", node, ["fd00::/112", "10.96.0.0/12"])
        assert settings == ProxierSettings("IPv4", "", ("10.96.0.0/12",), ips)
