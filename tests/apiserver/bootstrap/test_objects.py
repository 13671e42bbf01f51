"""The server writes its objects once at its start. Incomplete ones are completed, others stay as they are."""

import pytest
from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Endpoints, Namespace
from kube.api.types.rbac_v1 import ClusterRoleBinding, RoleRef
from kube.api.validation import validate
from kube.apimachinery.errors import ApiError, bad_request, conflict, not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.aggregator.api_services import local_api_services
from kube.apiserver.authentication.interface import loopback_user
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.authorization.default_roles import default_rbac_objects
from kube.apiserver.bootstrap.direct_write import store_bootstrap_object
from kube.apiserver.bootstrap.kubernetes_service import ApiServerAddress
from kube.apiserver.bootstrap.objects import NAMESPACES, DefaultObjectBootstrapper
from kube.apiserver.flowcontrol import default_objects as flow_control
from kube.apiserver.http.address import PLACEHOLDER_IP, advertised_address
from kube.apiserver.local import LocalTransport, field_manager_for_user
from kube.client.interface import ApiRequest
from kube.client.typed import TypedClient

RBAC = "rbac.authorization.k8s.io"


@pytest.fixture
def bootstrap(server):
    for plural in ("namespaces", "services", "endpoints", "configmaps"):
        server.install(plural)
    server.install("endpointslices", "discovery.k8s.io")
    server.install("priorityclasses", "scheduling.k8s.io")
    for plural in ("clusterroles", "clusterrolebindings", "roles", "rolebindings"):
        server.install(plural, RBAC)
    return DefaultObjectBootstrapper(
        TypedClient(LocalTransport(server.verbs, loopback_user()), resources=server.table)
    )


def test_default_objects_are_valid_and_complete():
    """The server stores them without looking."""
    objects = (
        *default_rbac_objects(),
        *flow_control.iter_default_flowcontrol_objects(),
        *local_api_services(build_builtin_resource_table(), ()),
    )
    assert [obj for obj in objects if apply_defaults(obj) != obj] == []
    assert [fault for obj in objects for fault in validate(obj)] == []


async def test_default_objects_are_stored_as_if_a_client_had_created_them(server, bootstrap):
    await bootstrap.ensure_namespaces()
    client = TypedClient(LocalTransport(server.verbs, loopback_user()), resources=server.table)
    for obj in {type(obj): obj for obj in default_rbac_objects()}.values():
        created = await client.create(obj)
        twin = replace(obj, metadata=replace(obj.metadata, name="twin"))
        await store_bootstrap_object(
            server.verbs, server.table, twin, loopback_user(), field_manager_for_user(loopback_user())
        )
        added = await client.get(type(obj), "twin", namespace=obj.metadata.namespace)
        own = {name: getattr(created.metadata, name) for name in ("name", "uid", "resource_version")}
        assert replace(added, metadata=replace(added.metadata, **own)) == created
        assert added.metadata.uid


async def get(server, plural, name, group="", namespace=""):
    return await server.client.call(
        ApiRequest(verb="get", resource=server.row(plural, group), namespace=namespace, name=name)
    )


async def put(server, verb, plural, obj, group=""):
    row = server.row(plural, group)
    name = "" if verb == "create" else obj.metadata.name
    return await server.client.call(
        ApiRequest(verb=verb, resource=row, namespace=obj.metadata.namespace, name=name, body=obj)
    )


async def versions(server):
    found = {}
    for row in server.table.list_storage_version_resources():
        try:
            listed = await server.client.call(ApiRequest(verb="list", resource=row))
        except ApiError, LookupError:
            continue
        found |= {
            (obj.kind, obj.metadata.namespace, obj.metadata.name): obj.metadata.resource_version
            for obj in listed.items
        }
    return found


async def everything(bootstrap, ip="192.0.2.7", port=6443, others=()):
    await bootstrap.ensure_namespaces()
    await bootstrap.ensure_roles()
    await bootstrap.ensure_priority_classes()
    await bootstrap.ensure_authentication_config("users", RequestHeader(client_ca=b"proxies"))
    await bootstrap.ensure_kubernetes_service("10.96.0.1", port)
    await bootstrap.ensure_kubernetes_endpoints((ApiServerAddress(port, ip), *others))


async def test_a_second_start_changes_nothing(server, bootstrap):
    await everything(bootstrap)
    before = await versions(server)
    assert len(before) == 4 + len(default_rbac_objects()) + 2 + 1 + 3
    await everything(bootstrap)
    assert await versions(server) == before


async def test_the_service_leads_to_where_the_server_is_now(server, bootstrap):
    await everything(bootstrap)
    service = await get(server, "services", "kubernetes", namespace="default")
    await everything(bootstrap, "192.0.2.8", 7443)
    moved = await get(server, "services", "kubernetes", namespace="default")
    assert (moved.metadata.uid, moved.spec.cluster_ip, moved.spec.ports[0].target_port) == (
        service.metadata.uid,
        "10.96.0.1",
        7443,
    )
    endpoints = await get(server, "endpoints", "kubernetes", namespace="default")
    assert (endpoints.subsets[0].addresses[0].ip, endpoints.subsets[0].ports[0].port) == ("192.0.2.8", 7443)
    found = await get(server, "endpointslices", "kubernetes", "discovery.k8s.io", "default")
    assert (found.endpoints[0].addresses, found.ports[0].port) == (("192.0.2.8",), 7443)


def led_to(endpoints):
    return [
        (tuple(address.ip for address in subset.addresses), subset.ports[0].port)
        for subset in endpoints.subsets
    ]


async def slices(server):
    row = server.row("endpointslices", "discovery.k8s.io")
    found = await server.client.call(ApiRequest(verb="list", resource=row, namespace="default"))
    return {
        each.metadata.name: (
            each.address_type,
            tuple(endpoint.addresses[0] for endpoint in each.endpoints),
            each.ports[0].port,
        )
        for each in found.items
    }


async def test_the_service_leads_to_every_api_server_whatever_port_it_has(server, bootstrap):
    one, other, third = (
        ApiServerAddress(6443, "192.0.2.8"),
        ApiServerAddress(7443, "192.0.2.7"),
        ApiServerAddress(6443, "2001:db8::1"),
    )
    await everything(bootstrap, others=(one, other, third))
    endpoints = await get(server, "endpoints", "kubernetes", namespace="default")
    assert led_to(endpoints) == [
        (("192.0.2.7", "192.0.2.8", "2001:db8::1"), 6443),
        (("192.0.2.7",), 7443),
    ]
    assert await slices(server) == {
        "kubernetes": ("IPv4", ("192.0.2.7", "192.0.2.8"), 6443),
        "kubernetes-2": ("IPv6", ("2001:db8::1",), 6443),
        "kubernetes-3": ("IPv4", ("192.0.2.7",), 7443),
    }
    await bootstrap.ensure_kubernetes_endpoints([third])
    endpoints = await get(server, "endpoints", "kubernetes", namespace="default")
    assert led_to(endpoints) == [(("2001:db8::1",), 6443)]
    assert await slices(server) == {"kubernetes": ("IPv6", ("2001:db8::1",), 6443)}


async def test_the_cas_for_extension_servers_are_published(server, bootstrap):
    """Additions by others stay."""
    await everything(bootstrap)
    found = await get(server, "configmaps", "extension-apiserver-authentication", namespace="kube-system")
    assert found.data == {
        "client-ca-file": "users",
        "requestheader-client-ca-file": "proxies",
        "requestheader-allowed-names": '["front-proxy-client"]',
        "requestheader-extra-headers-prefix": '["X-Remote-Extra-"]',
        "requestheader-group-headers": '["X-Remote-Group"]',
        "requestheader-username-headers": '["X-Remote-User"]',
    }
    data = {**found.data, "client-ca-file": "theirs\n", "requestheader-group-headers": "[]"}
    await put(server, "update", "configmaps", replace(found, data=data))
    await everything(bootstrap)
    found = await get(server, "configmaps", "extension-apiserver-authentication", namespace="kube-system")
    assert found.data["client-ca-file"] == "theirs\nusers"
    assert found.data["requestheader-group-headers"] == '["X-Remote-Group"]'


async def test_deleted_or_reduced_default_objects_are_restored(server, bootstrap):
    await everything(bootstrap)
    role = await get(server, "clusterroles", "system:kube-scheduler", RBAC)
    await put(server, "update", "clusterroles", replace(role, rules=role.rules[:1]), RBAC)
    await server.client.call(ApiRequest(verb="delete", resource=server.row("namespaces"), name="kube-public"))
    await server.client.call(
        ApiRequest(verb="delete", resource=server.row("clusterroles", RBAC), name="view")
    )
    await everything(bootstrap)
    assert set((await get(server, "clusterroles", "system:kube-scheduler", RBAC)).rules) == set(role.rules)
    assert (await get(server, "namespaces", "kube-public")).metadata.name == "kube-public"
    assert (await get(server, "clusterroles", "view", RBAC)).rules


async def test_a_binding_to_another_role_is_recreated(server, bootstrap):
    await bootstrap.ensure_namespaces()
    other = ClusterRoleBinding(
        metadata=ObjectMeta(name="system:kube-dns"),
        role_ref=RoleRef(api_group=RBAC, kind="ClusterRole", name="other"),
    )
    await put(server, "create", "clusterrolebindings", other, RBAC)
    await bootstrap.ensure_roles()
    assert (
        await get(server, "clusterrolebindings", "system:kube-dns", RBAC)
    ).role_ref.name == "system:kube-dns"


async def test_a_concurrent_write_is_taken_into_account(server, bootstrap, monkeypatch):
    await everything(bootstrap)
    call, failures = server.verbs.call, [1, 2]

    async def racing(request, *more):
        if request.verb == "update" and failures:
            failures.pop()
            raise conflict("endpoints", "kubernetes")
        return await call(request, *more)

    monkeypatch.setattr(server.verbs, "call", racing)
    await everything(bootstrap, port=7443)
    endpoints: Endpoints = await get(server, "endpoints", "kubernetes", namespace="default")
    assert endpoints.subsets[0].ports[0].port == 7443
    failures.extend(range(100))
    with pytest.raises(ApiError, match="the object has been modified"):
        await everything(bootstrap, port=8443)


async def test_another_server_may_create_the_service_a_moment_earlier(server, bootstrap, monkeypatch):
    await everything(bootstrap)
    call = server.verbs.call
    answers = {"get": not_found("services", "kubernetes"), "create": bad_request("10.96.0.1 is allocated")}

    async def late(request, *more):
        if request.resource.plural == "services" and request.verb in answers:
            raise answers.pop(request.verb)
        return await call(request, *more)

    monkeypatch.setattr(server.verbs, "call", late)
    await everything(bootstrap, port=7443)
    service = await get(server, "services", "kubernetes", namespace="default")
    assert service.spec.ports[0].target_port == 7443


async def test_what_exists_before_keeps_its_owner(server, bootstrap):
    await put(
        server, "create", "namespaces", Namespace(metadata=ObjectMeta(name="default", labels={"mine": "1"}))
    )
    await bootstrap.ensure_namespaces()
    found = await server.client.call(ApiRequest(verb="list", resource=server.row("namespaces")))
    assert sorted(obj.metadata.name for obj in found.items) == sorted(NAMESPACES)
    assert (await get(server, "namespaces", "default")).metadata.labels["mine"] == "1"


@pytest.mark.parametrize(("host", "expected"), [("192.0.2.9", "192.0.2.9"), ("2001:db8::1", "2001:db8::1")])
def test_a_reachable_address_is_advertised_as_it_is(host, expected):
    assert advertised_address(host) == expected


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "0.0.0.0", "localhost"])
def test_a_loopback_address_is_never_advertised(host):
    found = advertised_address(host)
    assert found == PLACEHOLDER_IP or not found.startswith(("127.", "0.", "::"))
