"""Runs a node in its own process. ``kube kubelet`` and ``kube join`` share this code."""

import errno
from collections.abc import Sequence
from contextlib import AsyncExitStack
from ipaddress import ip_address
from pathlib import Path

from msgspec.structs import replace

from kube.actors.node.kubelet_api import KubeletApi
from kube.actors.node.machine import KubeletNode, SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import KUBELET_PORT
from kube.apiserver.server import ListenError
from kube.cli.errors import CommandError
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from kube.cri.programs.rules import ImageRule
from kube.cri.registries import RegistrySettings
from kube.cri.runtimes import SIMULATED
from kube.kubelet.config import KubeletConfig
from kube.kubelet.node.program_records import ProgramRecords
from kube.sdk.programs.program import PodProgram


async def start_node(
    system: ActorSystem,
    transport: HTTPTransport,
    stack: AsyncExitStack,
    config: KubeletConfig,
    port: int | None,
    *,
    folder: Path | None = None,
    lasting: bool = False,
    rules: Sequence[ImageRule] = (),
    registries: RegistrySettings | None = None,
) -> KubeletApi:
    """Starts the node and returns once its Node is registered. Raises CommandError.

    - ``port`` is the kubelet's port. It defaults to 10250, or to a free port if 10250 is taken.
    - ``folder`` holds the files of real containers.
    - ``lasting`` makes those containers outlive this process.
    - ``rules`` select the host programs that pods may run.

    Close ``stack`` only after the actor system has stopped.
    """
    client, rng = TypedClient(transport), system.rng
    api = KubeletApi(client, transport.connection.ca, system.clock, rng.fork("certificates"))
    stack.push_async_callback(api.aclose)
    broadcaster = EventBroadcaster(client, system.clock, rng.fork("events"))
    stack.push_async_callback(broadcaster.aclose)
    config = replace(config, port=await _start_kubelet_api_listener(api, config.node_ip, port))
    programs = None
    if rules:
        from kube.cri.programs.runner import HostProgramRunner  # noqa: PLC0415  # lazy import: few nodes run host programs

        connection = transport.connection
        programs = HostProgramRunner(
            rules, system.clock, lambda: (connection.server, connection.ca), PodProgram
        )
        stack.push_async_callback(programs.aclose)
    shared = SimulatedNodes(
        client, broadcaster, rng.fork("nodes"), programs, program_records=ProgramRecords(rules)
    )
    if config.runtime in ("", SIMULATED):
        node: KubeletNode = shared.create_node(config)
    else:
        from kube.cli.components.real_node import create_real_node  # noqa: PLC0415  # lazy import: not needed for simulated nodes

        node = await create_real_node(
            system,
            transport,
            stack,
            config,
            shared,
            kubelet_api=api,
            folder=folder,
            lasting=lasting,
            registries=registries,
        )
    await node.start(system)
    # A node with real containers serves the kubelet API already. For any other node, start serving it now.
    if api.kubelet is None and node.server is not None:
        api.serve(node.server, node.config)
    return api


async def _start_kubelet_api_listener(api: KubeletApi, node_ip: str, port: int | None) -> int:
    """Starts the kubelet API and returns its port. With a loopback ``node_ip``, it listens only on that
    address. Raises CommandError.
    """
    address = ip_address(node_ip)
    host = node_ip if address.is_loopback else "::" if address.version == 6 else "0.0.0.0"
    try:
        try:
            return await api.listen(host, KUBELET_PORT if port is None else port)
        except ListenError as error:
            cause = error.__cause__
            if port is not None or not isinstance(cause, OSError) or cause.errno != errno.EADDRINUSE:
                raise
            return await api.listen(host, 0)
    except ListenError as error:
        raise CommandError(f"{error}; choose another port with --port, or 0 for a free one") from None
