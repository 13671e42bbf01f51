"""Warns before a container or an exec starts if it could mistake another server on this machine for its own, or for a Service."""

import os
import re
from collections.abc import Iterator
from typing import Final

from kube.cri.programs.listening_sockets import select_listening
from kube.cri.programs.network import PodNetwork
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.proxies import list_proxy_exemptions
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod

OTHER_SERVER: Final = "OtherServer"
_PORT_OPTION_PATTERN: Final = re.compile(r"--port[ =]([0-9]{1,4}|[1-5][0-9]{4})\b")


async def warn_about_other_servers(
    network: PodNetwork,
    output: ProgramOutput,
    pod: ProgramPod,
    program: ContainerProcessOrTask,
    rule: ImageRule,
) -> None:
    """The hook is no reason for silence, because a Python process may use a C library or start another program."""
    if network.is_virtual:
        return
    container = program.config
    messages = []
    for port, address, meant, remedy in _list_risks(network, pod, rule, is_exec=bool(program.pid)):
        backend = await network.find_backend(pod, port)
        if backend is not None and backend.address == (LOOPBACK, port):
            continue  # it is the pod's own server
        holder = network.get_port_holder(port)
        owner = "Another program on this machine" if holder is None else "Another pod"
        message = (
            f"{owner} listens on the port {port}. A client in the pod that connects to {address}:{port} may "
            f"reach it instead of {meant}, and change its data. Give such a client the port {remedy}, "
            "or use --runtime process."
        )
        if holder is None:
            output.warn_once(message, f"{container.image}: {message}")
        # Replicas share their ports, which matters once an exec can run a client.
        if holder is None or (holder is not pod and rule.host_image):
            messages.append(message)
    if not program.reported_servers.issuperset(messages):
        program.reported_servers.update(messages)
        pod.record_event(container.name, OTHER_SERVER, " ".join(messages), True)


def _list_risks(
    network: PodNetwork, pod: ProgramPod, rule: ImageRule, *, is_exec: bool
) -> Iterator[tuple[int, str, str, str]]:
    """Yields a port, the host that a client would name, what it would mean by that, and the right port."""
    services = {} if is_exec else network.list_unserved_addresses(pod)
    if not rule.is_process and list_proxy_exemptions(os.environ):
        services = {(LOOPBACK, port): name for (_, port), name in services.items()}
    own = [(LOOPBACK, port) for port in _list_own_ports(network, pod, rule)]
    for address in select_listening(dict.fromkeys((*own, *services))):
        port = address[1]
        if network.is_own_listener(address):
            continue
        if address in own:
            yield port, "localhost", "the pod's own server", f"$(POD_PORT_{port}) in the rule"
        if name := services.get(address):
            variable = f"${name.upper().replace('-', '_')}_SERVICE"
            yield port, f"{variable}_HOST", f"the Service {name}", f"{variable}_PORT"


def _list_own_ports(network: PodNetwork, pod: ProgramPod, rule: ImageRule) -> list[int]:
    """A pod need not declare its ports, so this adds those of its Services and its rule."""
    if not rule.is_process:
        return []
    of_rule = map(int, _PORT_OPTION_PATTERN.findall(" ".join(rule.argv)))
    ports = (*pod.declared_ports, *sorted(pod.target_ports), *pod.host_ports, *of_rule)
    return [each for each in ports if network.get_port_holder(each) is not pod]
