"""Registers webhooks with an embedded cluster, which calls them in process."""

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

from kube.api.types.admissionregistration_v1 import (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
)
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError
from kube.apiserver.webhook.in_process import DOMAIN, InProcessWebhooks
from kube.base.logging import USER, get_logger
from kube.client.errors import ClientClosedError
from kube.client.typed import TypedClient
from kube.sdk.client import Client
from kube.sdk.webhooks import configuration
from kube.sdk.webhooks.configuration import WebhookAddress, WebhookRoute
from kube.sdk.webhooks.replicas import add_replica, has_other_replica, remove_replicas
from kube.sdk.webhooks.reviews import Reviewer
from kube.sdk.webhooks.webhook import Admission

_KINDS: Final[tuple[type[Any], ...]] = (MutatingWebhookConfiguration, ValidatingWebhookConfiguration)


@asynccontextmanager
async def serve_in_process(
    name: str, routes: Mapping[str, WebhookRoute], client: Client, cluster: InProcessWebhooks
) -> AsyncIterator[None]:
    """The admission configurations exist while any replica runs. In a store that outlives the cluster they stay, or
    the next start would let writes bypass them. A CRD always keeps its conversion, because without one the server would
    return wrong data instead of an error.
    """
    if cluster.lasting_transport is not None:
        client = client._copy(transport=cluster.lasting_transport)  # noqa: SLF001  # internal API
    replicas = cluster.handlers.setdefault(name + DOMAIN, [])
    if any(isinstance(each, Reviewer) and _identify(each.routes) != _identify(routes) for each in replicas):
        raise ValueError(f"another operator named {name} serves other webhooks: give each Operator a name")
    reviewer = Reviewer(routes, client)
    replicas.append(reviewer)
    try:
        await _install(name, routes, client, cluster.control_plane)
        yield
    finally:
        if cluster.lasting_transport is None:
            if len(replicas) == 1:
                await _uninstall(name, client, cluster)
            replicas.remove(reviewer)
            if not replicas:
                del cluster.handlers[name + DOMAIN]
            await reviewer.aclose()


def _identify(routes: Mapping[str, WebhookRoute]) -> dict[str, object]:
    """Returns a value that is equal for the replicas of one operator."""
    functions = {
        path: each.hook.function for path, each in routes.items() if isinstance(each.hook, Admission)
    }
    return dict.fromkeys(routes) | {
        path: getattr(each, "__code__", type(each)) for path, each in functions.items()
    }


async def _install(name: str, routes: Mapping[str, WebhookRoute], client: Client, identity: str) -> None:
    address = WebhookAddress(url=f"https://{name}{DOMAIN}")
    for crd, conversion in configuration.build_conversions(routes, address).items():
        patch = [{"op": "add", "path": "/spec/conversion", "value": conversion}]
        await client.patch(CustomResourceDefinition, crd, patch)
    wanted = {
        each["kind"]: each for each in configuration.build_admission_configurations(name, routes, address)
    }
    # An earlier run may have left its configurations in the store.
    typed = TypedClient(client.transport)
    for kind in _KINDS:
        if tree := wanted.get(kind.__name__):
            written = await add_replica(typed, serializer.decode(kind, serializer.encode(tree)), identity)
            if identity:  # admission reads the watch cache, which lags behind an external store
                await typed.get(kind, name, resource_version=written.metadata.resource_version)
        else:
            await remove_replicas(typed, kind, name, (identity,) if identity else None)


async def _uninstall(name: str, client: Client, cluster: InProcessWebhooks) -> None:
    typed, ended = TypedClient(client.transport), (cluster.control_plane,)
    for kind in _KINDS:
        try:
            with suppress(ClientClosedError):
                # A replica of another version may go on without any webhook of this kind.
                keeps_last = cluster.has_lasting_store and not await has_other_replica(
                    typed, _KINDS, name, ended
                )
                await remove_replicas(typed, kind, name, ended, keeps_last=keeps_last)
        except ApiError as error:
            get_logger(USER).warning(f"cannot delete the {kind.__name__} {name}", error=str(error))
