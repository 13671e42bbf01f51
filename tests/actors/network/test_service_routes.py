from kube.actors.network.service_routes import Route, ServiceRoutes
from tests.actors.network.programs.world import WEB_IP, service
from tests.cri.network.objects import namespace
from tests.proxy.objects import endpoint, endpoint_slice


def test_ipv6_services_and_pod_records_have_routes():
    routes = ServiceRoutes()
    routes.index.on_namespace_changed(None, namespace("default"))
    routes.on_service_changed(None, service(ip="fd00::10"))
    routes.on_endpoint_slice_changed(None, endpoint_slice(endpoint("fd00:2::1"), family="IPv6"))
    for name, address in (("web", ("fd00:2::1", 8080)), ("10-244-0-2.default.pod", (WEB_IP, 80))):
        assert routes.find_route(routes.look_up(name, "default"), 80) == Route((address,))
    assert routes.resolve("example.com") == []
