"""Starts a standalone scheduler or controller manager, with optional leader election."""

from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import Any

from kube.actors.elected import LeaderElectedRunner, LeaderElectionSettings, new_leader_election_identity
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.system import ActorSystem
from kube.api.resources import OPTIONAL_VERSIONS, ResourceTable, build_builtin_resource_table
from kube.apimachinery.errors import ApiError
from kube.cli.components.component import RUNNING_MESSAGE, STANDBY_MESSAGE, Say, Start
from kube.cli.flags.leader_election import build_election_config
from kube.client.http.transport import HTTPTransport
from kube.client.interface import Transport


def with_leader_election(
    component: str,
    make: Callable[[Transport, ResourceTable], Actor[Any]],
    lease_name: str | None,
    lease_namespace: str,
    part: str = "",
    **times: Any,
) -> Start:
    """Returns a function that starts the component. If leader election is enabled, the component first has to
    win it.

    ``make`` creates the component from a transport and the served resources. Raises click.UsageError.
    """
    config = build_election_config(**times)

    async def start(system: ActorSystem, transport: HTTPTransport, _stack: AsyncExitStack, say: Say) -> None:
        resources = await discover_served_resources(transport)

        def create_component(own: Transport) -> Actor[Any]:
            made = make(own, resources)
            say(RUNNING_MESSAGE)
            return made

        if not config:
            await system.start(lambda: create_component(transport), name=component)
            return
        candidacy = LeaderElectionSettings(
            identity=new_leader_election_identity(system.rng.fork("identity")),
            config=config,
            lease=lease_name or "",
            part=part,
            namespace=lease_namespace,
        )
        await system.start(
            lambda: LeaderElectedRunner(component, create_component, transport, candidacy),
            name=f"{component}-election",
        )
        if system.lookup(f"/{component}") is None:
            say(STANDBY_MESSAGE)

    return start


async def discover_served_resources(transport: HTTPTransport) -> ResourceTable:
    """Returns the table of built-in resources, including any off-by-default versions that this API server serves."""
    served = {}
    for version in OPTIONAL_VERSIONS:
        try:
            await transport.get_raw(f"/apis/{version}")
        except ApiError:
            continue
        served[version] = True
    return build_builtin_resource_table(served)
