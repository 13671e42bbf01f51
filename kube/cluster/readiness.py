"""The last steps of a cluster's start, which wait until pods can be created and bound."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final

from kube.actors.controller_manager import WaitSynced
from kube.actors.node.kubelet import WaitRegistered
from kube.actors.runtime.errors import ActorStoppedError
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.taints import NOT_READY
from kube.api.types.core_v1 import ConfigMap, Namespace, Node, ServiceAccount
from kube.apiserver.bootstrap.objects import NAMESPACES
from kube.base.unpatched import asyncio
from kube.client.interface import ApiRequest
from kube.client.typed import TypedClient
from kube.client.wait import watch_until_predicate_holds
from kube.cluster.components import CONTROLLER_MANAGER_NAME
from kube.cluster.start import StartupTaskRunner
from kube.controllers.root_ca_certificate_publisher import CONFIG_MAP
from kube.controllers.serviceaccount import DEFAULT_NAME
from kube.kubelet.config import KubeletConfig

_UNLIMITED_SECONDS: Final = 365 * 24 * 3600.0
"""The start has its own limit, which depends on its progress."""


async def wait_until_usable(
    steps: StartupTaskRunner,
    system: ActorSystem,
    reader: TypedClient,
    controllers: Collection[str],
    nodes: Sequence[KubeletConfig],
) -> None:
    """Waits until pods can be created and bound. Only the enabled ``controllers`` are waited for."""
    steps.begin_startup_step(
        "the controllers' caches were", lambda request: request.verb in ("list", "watch")
    )
    await steps.wait_until_done_or_blocked(_wait_for_caches(system))
    late = dict.fromkeys((config.node_name for config in nodes), "is not registered")
    steps.begin_startup_step(
        "the nodes were",
        lambda request: request.resource.plural in ("nodes", "leases"),
        lambda: next((f"node {name} {why}" for name, why in late.items()), ""),
    )

    async def wait_for_nodes() -> None:
        if steps.has_data:  # until its kubelet has registered, a Node has the status of the previous run
            kubelets = filter(None, (system.lookup(f"/kubelet-{name}") for name in late))
            await asyncio.gather(
                *(each.ask(WaitRegistered(), timeout=_UNLIMITED_SECONDS) for each in kubelets)
            )
        await _wait_for_nodes(reader, controllers, late)

    await steps.wait_until_done_or_blocked(wait_for_nodes())
    steps.begin_startup_step("the system namespaces were", _is_namespace_setup_request)
    await steps.wait_until_done_or_blocked(_wait_for_namespaces(reader, controllers, has_data=steps.has_data))


async def _wait_for_caches(system: ActorSystem) -> None:
    manager = system.lookup(f"/{CONTROLLER_MANAGER_NAME}")
    if manager is not None:  # the controller manager runs only in the leader process
        with suppress(ActorStoppedError):  # another process has become the leader
            await manager.ask(WaitSynced(), timeout=_UNLIMITED_SECONDS)


async def _wait_for_nodes(reader: TypedClient, controllers: Collection[str], late: dict[str, str]) -> None:
    """Waits until the nodes in ``late`` are Ready and have no not-ready taint.

    ``late`` maps a node's name to why it is not ready, and is updated during the wait.
    """
    tainted, ranged = "nodelifecycle" in controllers, "nodeipam" in controllers

    def is_usable(node: Node) -> bool:
        name = node.metadata.name
        # Without the nodeipam controller, a node only becomes Ready once the user assigns a pod CIDR.
        if (
            name in late
            and (ranged or node.spec.pod_cidr)
            and (why := _get_not_ready_reason(node, tainted=tainted))
        ):
            late[name] = why
            return False
        late.pop(name, None)
        return True

    await watch_until_predicate_holds(reader, Node, [("", name) for name in late], is_usable)


async def _wait_for_namespaces(reader: TypedClient, controllers: Collection[str], *, has_data: bool) -> None:
    """Wait until the system namespaces have the objects that pods need."""
    spaces = set(NAMESPACES)
    if has_data:  # in an existing cluster, skip system namespaces that a user has deleted
        found = (await reader.list(Namespace)).items
        spaces &= {each.metadata.name for each in found if each.status.phase == "Active"}
    if "serviceaccount" in controllers:
        await watch_until_predicate_holds(reader, ServiceAccount, ((space, DEFAULT_NAME) for space in spaces))
    if "root-ca-certificate-publisher" in controllers:
        await watch_until_predicate_holds(reader, ConfigMap, ((space, CONFIG_MAP) for space in spaces))


def _get_not_ready_reason(node: Node, *, tainted: bool) -> str:
    """Returns the reason why pods can't be bound to a new node yet, or an empty string."""
    if not is_node_ready(node):
        said = "".join(f": {each.message}" for each in node.status.conditions if each.type == "Ready")
        return f"is not Ready{said}"
    if tainted and any(taint.key == NOT_READY for taint in node.spec.taints):
        return f"still has the taint {NOT_READY}"
    return ""


def is_leader_election_request(request: ApiRequest) -> bool:
    return request.resource.plural == "leases" and request.namespace == "kube-system"


def _is_namespace_setup_request(request: ApiRequest) -> bool:
    """Returns whether the request is part of setting up the initial namespaces: creating their default
    ServiceAccounts, publishing the root CA, or the leader election that precedes both.
    """
    is_content = request.resource.plural in ("serviceaccounts", "configmaps")
    return (is_content and request.namespace in ("", *NAMESPACES)) or is_leader_election_request(request)
