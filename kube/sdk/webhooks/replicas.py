"""Records which control planes serve the in-process webhooks of a configuration.

The record is an annotation, so the configuration's resourceVersion orders one replica's start and another's stop.
"""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.apimachinery import serializer
from kube.apimachinery.errors import AlreadyExistsError, ConflictError, NotFoundError
from kube.apimachinery.meta.v1 import Preconditions
from kube.apiserver.webhook.in_process import DOMAIN
from kube.base.process.pids import has_process_exited, unique_process_id
from kube.client.typed import TypedClient

_ANNOTATION: Final = "kube-actors.dev/replicas"


class _Replica(msgspec.Struct, frozen=True):
    process: str
    webhooks: tuple[str, ...]


async def add_replica(client: TypedClient, wanted: Any, identity: str) -> Any:
    """Writes and returns the configuration, and keeps the webhooks that only other replicas have. ``identity`` is empty if
    no other control plane can exist.
    """
    names = tuple(each.name for each in wanted.webhooks)
    own = {identity: _Replica(unique_process_id(), names)} if identity else {}
    while True:
        with suppress(AlreadyExistsError):
            return await client.create(_with_replicas(wanted, own))
        with suppress(ConflictError, NotFoundError):
            old = await client.get(type(wanted), wanted.metadata.name)
            replicas = _read_replicas(old) | own if identity else {}
            others = _list_served(replicas).difference(names)
            webhooks = (*wanted.webhooks, *(each for each in old.webhooks if each.name in others))
            return await client.update(_with_replicas(replace(old, webhooks=webhooks), replicas))


async def remove_replicas(
    client: TypedClient,
    kind: type[Any],
    name: str,
    ended: Collection[str] | None,
    *,
    keeps_last: bool = False,
) -> None:
    """Removes the in-process webhooks that no remaining replica serves, and the configuration if it has no others.
    ``ended`` has the identities of control planes, and None means all.

    With ``keeps_last``, the webhooks stay if no replica remains, so that their failure policy applies until one returns.
    """
    while True:
        try:
            old = await client.get(kind, name)
            new = _without_replicas(old, ended, keeps_last=keeps_last)
            if new == old:
                return
            if new.webhooks:
                await client.update(new)
            else:
                unchanged = Preconditions(resource_version=old.metadata.resource_version)
                await client.delete(kind, name, preconditions=unchanged)
        except ConflictError:
            continue
        except NotFoundError:
            pass
        return


async def has_other_replica(
    client: TypedClient, kinds: Iterable[type[Any]], name: str, ended: Collection[str]
) -> bool:
    for kind in kinds:
        with suppress(NotFoundError):
            if _list_remaining(await client.get(kind, name), ended):
                return True
    return False


def has_replica_record(configuration: Any) -> bool:
    return _ANNOTATION in configuration.metadata.annotations


def _list_remaining(old: Any, ended: Collection[str] | None) -> dict[str, _Replica]:
    return {
        identity: each
        for identity, each in _read_replicas(old).items()
        if ended is not None and identity not in ended and not has_process_exited(each.process)
    }


def _without_replicas(old: Any, ended: Collection[str] | None, *, keeps_last: bool) -> Any:
    replicas = _list_remaining(old, ended)
    if keeps_last and not replicas:
        return _with_replicas(old, {})
    served = _list_served(replicas)
    webhooks = tuple(
        each
        for each in old.webhooks
        if each.name in served or f"{DOMAIN}/" not in (each.client_config.url or "")
    )
    return _with_replicas(replace(old, webhooks=webhooks), replicas)


def _list_served(replicas: Mapping[str, _Replica]) -> set[str]:
    return {name for each in replicas.values() for name in each.webhooks}


def _read_replicas(configuration: Any) -> dict[str, _Replica]:
    try:
        return serializer.decode(
            dict[str, _Replica], configuration.metadata.annotations[_ANNOTATION].encode()
        )
    except KeyError, serializer.DecodeError:
        return {}


def _with_replicas(configuration: Any, replicas: Mapping[str, _Replica]) -> Any:
    annotations = dict(configuration.metadata.annotations)
    annotations.pop(_ANNOTATION, None)
    if replicas:
        annotations[_ANNOTATION] = serializer.encode(replicas).decode()
    return replace(configuration, metadata=replace(configuration.metadata, annotations=annotations))
