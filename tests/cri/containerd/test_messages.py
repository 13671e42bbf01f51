"""CRI's messages: nested fields, lists, maps, wrappers and names have the form that Go's programs read."""

import pytest

from kube.cri.containerd.fields import StatusResponse
from kube.cri.containerd.messages import (
    decode,
    decode_first_protobuf_field,
    encode,
    encode_positional_protobuf_message,
)
from kube.cri.interface import (
    ContainerConfig,
    ContainerState,
    ContainerStatus,
    PodSandboxStatus,
    PortMapping,
    RuntimeHandler,
    RuntimeServiceError,
    SandboxState,
    require_user_namespace_support,
)
from kube.cri.linux import LinuxContainerResources, LinuxContainerSecurityContext, LinuxContainerUser


@pytest.mark.parametrize(
    ("message", "data"),
    [
        (PortMapping(80, 8080, "UDP"), "08 01 10 50 18 90 3f 22 00"),
        (LinuxContainerUser(1, 2, (3, 4)), "08 01 10 02 18 03 18 04"),
    ],
    ids=["a name is a number", "a list repeats its field"],
)
def test_messages_are_encoded(message, data):
    assert encode(message) == bytes.fromhex(data)


def test_zero_differs_from_unset():
    nothing, zero = (
        encode(LinuxContainerSecurityContext()),
        encode(LinuxContainerSecurityContext(run_as_user=0)),
    )
    assert b"\x2a\x02\x08\x00" in zero
    assert b"\x2a\x02\x08\x00" not in nothing


def test_the_environment_and_the_stop_signal():
    data = encode(ContainerConfig("web", "nginx", "sha256:1", envs=(("A", "1"),), stop_signal="SIGRTMAX"))
    assert b"\x32\x06\x0a\x01A\x12\x011" in data
    assert data.endswith(b"\x90\x01\x41")


def test_bytes_that_are_not_utf_8_are_replaced():
    assert encode_positional_protobuf_message("k\udcff") == encode_positional_protobuf_message("k\ufffd")


def test_a_status_round_trips():
    status = ContainerStatus(
        id="c1",
        name="web",
        attempt=2,
        state=ContainerState.EXITED,
        created_at=1.5,
        image="nginx",
        image_ref="sha256:1",
        exit_code=-1,
        resources=LinuxContainerResources(cpu_shares=2, unified={"memory.high": "max"}),
        user=LinuxContainerUser(1, 2, (3, 4)),
    )
    assert decode(ContainerStatus, encode(status)) == status


def test_a_pod_has_all_of_its_addresses():
    network = encode_positional_protobuf_message("10.0.0.2", [("fd00::2",)])
    data = (
        encode_positional_protobuf_message("s1", encode_positional_protobuf_message(None, "uid"), 1, None)
        + b"\x2a"
        + bytes([len(network)])
        + network
    )
    found = decode(PodSandboxStatus, data)
    assert (found.id, found.uid, found.state) == ("s1", "uid", SandboxState.NOT_READY)
    assert found.ips == ("10.0.0.2", "fd00::2")


def test_numbers_may_be_packed():
    packed = LinuxContainerUser(1, 2, (3, 400))
    assert decode(LinuxContainerUser, bytes.fromhex("08 01 10 02 1a 03 03 90 03")) == packed


@pytest.mark.parametrize("data", [b"\x0a\x05ab", b"\x08\x01", b"\xff"])
def test_other_bytes_are_refused(data):
    with pytest.raises(ValueError):
        decode_first_protobuf_field(str, data)


def test_runtimes_say_which_handlers_have_user_namespaces():
    handler = b"\x0a\x04runc\x12\x02\x10\x01"  # its name, and a message whose field 2 is true
    status = decode(StatusResponse, b"\x1a" + bytes([len(handler)]) + handler + b"\x1a\x00")
    assert status.handlers == (RuntimeHandler("runc", user_namespaces=True), RuntimeHandler(""))
    require_user_namespace_support(status.handlers, "runc")
    with pytest.raises(
        RuntimeServiceError, match=r"`spec.hostUsers: false`, runtime does not support user names"
    ):
        require_user_namespace_support(status.handlers, "")
    with pytest.raises(RuntimeServiceError, match='RuntimeClass handler "kata" does not support'):
        require_user_namespace_support((), "kata")
