"""Warns before a container starts if it could mistake another server on this machine for its own, or for a Service."""

from collections.abc import Iterator
from typing import Final

from kube.cri.interface import ContainerConfig
from kube.cri.programs.listening_sockets import select_listening
from kube.cri.programs.network import PodNetwork
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.running import ProgramPod

OTHER_SERVER: Final = "OtherServer"


def warn_about_other_servers(
    network: PodNetwork, output: ProgramOutput, pod: ProgramPod, container: ContainerConfig, rule: ImageRule
) -> None:
    """The hook is no reason for silence, because a Python process may use a C library or start another program."""
    if network.is_virtual:
        return
    messages = []
    for port, address, meant, remedy in _list_risks(network, pod, rule):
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
    if messages:
        pod.record_event(container.name, OTHER_SERVER, " ".join(messages), True)


def _list_risks(network: PodNetwork, pod: ProgramPod, rule: ImageRule) -> Iterator[tuple[int, str, str, str]]:
    """Yields a port, the host that a client would name, what it would mean by that, and the right port."""
    services = network.list_unserved_addresses(pod)
    own = [(LOOPBACK, port) for port in pod.declared_ports if rule.is_process]
    for address in select_listening(dict.fromkeys((*own, *services))):
        port = address[1]
        if network.is_own_listener(address):
            continue
        if address in own:
            yield port, "localhost", "the pod's own server", f"$(POD_PORT_{port}) in the rule"
        if name := services.get(address):
            variable = f"${name.upper().replace('-', '_')}_SERVICE"
            yield port, f"{variable}_HOST", f"the Service {name}", f"{variable}_PORT"
