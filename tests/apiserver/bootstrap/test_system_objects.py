"""Objects that every cluster has are created again after a deletion."""

import asyncio

import pytest
from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap, Endpoints, Namespace, NamespaceSpec, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.bootstrap.kubernetes_service import ApiServerAddress
from kube.apiserver.bootstrap.master_leases import PREFIX, MasterLeases
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.apiserver.instance import ApiServerInstance
from kube.apiserver.options import ServerOptions
from kube.apiserver.pki import CertificateAuthority
from kube.base.cause import CauseFactory
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from kube.client.interface import ApiRequest
from kube.client.typed import TypedClient

ADMIN = UserInfo(username="admin", groups=(MASTERS,))


@pytest.fixture
async def instance(store, clock, tasks):
    chance = SeededRandom(1)
    instance = ApiServerInstance(
        store,
        ServerOptions(listen=False),
        CertificateAuthority.create(chance),
        clock=clock,
        chance=chance,
        causes=CauseFactory(),
        metrics=Metrics(),
        tasks=tasks,
    )
    await instance.start()
    await instance.wait_for_bootstrap()
    yield instance
    await instance.stop()


@pytest.mark.parametrize(
    ("kind", "name", "namespace"),
    [
        (Service, "kubernetes", "default"),
        (Endpoints, "kubernetes", "default"),
        (EndpointSlice, "kubernetes", "default"),
        (ConfigMap, "extension-apiserver-authentication", "kube-system"),
        (Namespace, "kube-node-lease", None),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
async def test_what_is_deleted_is_back_within_ten_seconds(instance, clock, kind, name, namespace):
    client = TypedClient(instance.transport(ADMIN))
    before = await client.get(kind, name, namespace=namespace)
    await client.delete(kind, name, namespace=namespace)
    if kind is Namespace:  # as the namespace controller empties it
        emptied = replace(await client.get(kind, name), spec=NamespaceSpec(finalizers=()))
        row = client.resource(kind)
        await client.transport.call(
            ApiRequest(verb="update", resource=row, name=name, subresource="finalize", body=emptied)
        )
    with pytest.raises(ApiError, match="not found"):
        await client.get(kind, name, namespace=namespace)
    clock.advance(10)
    async with asyncio.timeout(10):
        while True:
            try:
                after = await client.get(kind, name, namespace=namespace)
                break
            except ApiError:
                await asyncio.sleep(0)
    assert after.metadata.uid != before.metadata.uid
    assert getattr(after, "data", None) == getattr(before, "data", None)


async def test_other_api_servers_are_known_by_their_keys(store, clock):
    """A server whose lease has expired writes its key again."""
    sessions = [KeepAliveLeaseSession(store, clock) for _ in range(2)]
    for session in sessions:
        await session.start()
    one, other = ApiServerAddress(6443, "192.0.2.1"), ApiServerAddress(6443, "2001:db8::1")
    leases = [MasterLeases(store, session, own) for session, own in zip(sessions, (one, other), strict=True)]
    assert await leases[0].ensure_lease_and_list_api_servers() == (one,)
    assert await leases[1].ensure_lease_and_list_api_servers() == (one, other)
    assert await MasterLeases(store, sessions[0], None).ensure_lease_and_list_api_servers() == (one, other)
    await store.put(PREFIX + b"192.0.2.7", b"k8s\0protobuf of another program")
    await store.delete_range(PREFIX + b"192.0.2.1:6443")
    assert await leases[0].ensure_lease_and_list_api_servers() == (one, other)
    await leases[0].release()
    assert await leases[1].ensure_lease_and_list_api_servers() == (other,)
    for session in sessions:
        await session.aclose()
