"""The health checks behind a cluster's ``componentstatuses``. Each returns an error message, or "" if healthy."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, cast

from kube.actors.runtime.supervision import ActorState
from kube.actors.runtime.system import ActorSystem
from kube.apiserver.registry.component_status import Checks
from kube.apiserver.storage.check import TIMEOUT_SECONDS
from kube.base.unpatched import asyncio
from kube.store.errors import StoreError
from kube.store.front import MemberWithStorage, StoreFrontend
from kube.store.kv import Store
from kube.store.local import LocalStore

if TYPE_CHECKING:
    from kube.etcd.client.store import Etcd3Store


def build_component_checks(system: ActorSystem, store: Store) -> Checks:
    checks: dict[str, Callable[[], str | Awaitable[str]]] = {
        name: partial(_check_actor, system, name) for name in ("controller-manager", "scheduler")
    }
    if isinstance(store, LocalStore):
        for index, replica in enumerate(store.front.all_replicas()):
            checks[f"etcd-{index}"] = partial(check_member, store.front, replica)
    elif hasattr(store, "check_endpoint"):  # the client of etcd is wrapped, and its class is slow to import
        etcd = cast("Etcd3Store", store)
        for index in range(len(etcd.config.endpoints)):
            checks[f"etcd-{index}"] = partial(check_endpoint, etcd, index)
    return checks


def _check_actor(system: ActorSystem, name: str) -> str:
    """A component that stands by for its Lease is healthy, as in Kubernetes."""
    cells = system.components.cells
    cell = cells.get(name) or cells.get(f"{name}-election")
    if cell is None:
        return "the component does not run in this process"
    return "" if cell.state is ActorState.RUNNING else f"the component is {cell.state.value}"


def check_member(front: StoreFrontend, replica: MemberWithStorage) -> str:
    if replica.member is None:
        return f"member {replica.id} is stopped"
    if not front.leader:
        return "etcdserver: no leader"
    return ", ".join(f"alarm {alarm.type.name}" for alarm in replica.member.machine.alarms)


async def check_endpoint(etcd: Etcd3Store, index: int) -> str:
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            return await etcd.check_endpoint(index)
    except StoreError as error:
        return str(error) or type(error).__name__
    except TimeoutError:
        return f"{etcd.config.endpoints[index]} did not respond within {TIMEOUT_SECONDS:g} s"
