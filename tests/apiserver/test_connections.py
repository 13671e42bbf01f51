"""Exec and port-forward over raw WebSockets: the protocols, and what a client can do wrong."""

import asyncio
import json
import ssl
from base64 import b64decode, b64encode
from contextlib import asynccontextmanager
from urllib.parse import urlencode

import aiohttp
import pytest
from msgspec.structs import replace

from kube import Cluster, ImageRule
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Container, Pod, PodSpec
from kube.api.types.rbac_v1 import PolicyRule, Role, RoleBinding, RoleRef, Subject
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.sdk.programs.program import PodProgram
from tests.store.waiting import slept

USERS = {"root": UserInfo(username="root", groups=("system:masters",)), "jane": UserInfo(username="jane")}
SCRIPT = """
$ hostname
web-0
$ tee
[stdin]
$ fail
[exit 3]
$ wait
[sleep forever]
"""
pytestmark = pytest.mark.kube_cluster(listen=("127.0.0.1", 0), tokens=USERS)


@pytest.fixture
async def pod(kube_cluster: Cluster) -> str:
    """The URL of a running pod."""
    metadata = ObjectMeta(
        name="web",
        namespace="default",
        annotations={"sim.kube-actors.dev/exec": SCRIPT, "sim.kube-actors.dev/logs": "alive"},
    )
    spec = PodSpec(containers=(Container(name="main", image="web"),))
    await kube_cluster.client.create(Pod(metadata=metadata, spec=spec))
    await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Running")
    return f"{kube_cluster.url}/api/v1/namespaces/default/pods/web"


@asynccontextmanager
async def connect(url, *protocols, user="root"):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    async with (
        aiohttp.ClientSession(headers={"Authorization": f"Bearer {user}"}) as session,
        session.ws_connect(url, protocols=protocols, ssl=context) as socket,
    ):
        yield socket


def exec_(pod, command, *protocols, user="root", **flags):
    query = urlencode([("command", command), *(flags or {"stdout": "true"}).items()])
    return connect(f"{pod}/exec?{query}", *protocols, user=user)


async def received(socket):
    """The text of each channel, until the server closes the connection."""
    texts: dict[int, bytes] = {}
    async for message in socket:
        texts[message.data[0]] = texts.get(message.data[0], b"") + message.data[1:]
    return texts


async def test_exec_supports_each_websocket_protocol(pod):
    async with exec_(pod, "fail", "v5.channel.k8s.io", "v4.channel.k8s.io") as socket:
        assert socket.protocol == "v5.channel.k8s.io"
        status = json.loads((await received(socket))[3])
        assert (status["reason"], status["details"]["causes"]) == (
            "NonZeroExitCode",
            [{"reason": "ExitCode", "message": "3"}],
        )
    async with exec_(pod, "hostname", "v4.channel.k8s.io") as socket:
        texts = await received(socket)
        assert texts == {1: b"web-0\n", 3: b'{"metadata": {}, "status": "Success"}'}
    async with exec_(pod, "hostname") as socket:
        assert await received(socket) == {1: b"web-0\n"}
    async with exec_(pod, "hostname", "base64.channel.k8s.io") as socket:
        assert [message.data async for message in socket] == ["1", "1d2ViLTAK"]


async def test_a_log_over_a_websocket(pod):
    for protocol, expected in (
        ("binary.k8s.io", [b"", b"alive\n"]),
        ("base64.binary.k8s.io", ["", "YWxpdmUK"]),
    ):
        async with connect(f"{pod}/log", protocol) as socket:
            assert [message.data async for message in socket] == expected


async def test_the_end_of_standard_input(pod):
    async with exec_(pod, "tee", "v5.channel.k8s.io", stdin="1", stdout="1") as socket:
        await socket.send_bytes(b"\x00typed")
        await socket.send_bytes(b"\xff\x00")
        assert (await received(socket))[1] == b"typed"


async def test_a_client_that_leaves_ends_the_command(pod, kube_cluster: Cluster):
    async with exec_(pod, "wait", "v5.channel.k8s.io") as socket:
        await socket.receive()
    # The cluster stops without delay although the command would take forever.
    began = slept()
    await kube_cluster.stop()
    assert slept() - began < 3


async def test_exec_rejects_an_unauthorized_user_and_an_unknown_protocol(pod):
    for user, protocol, status in (("jane", "v5.channel.k8s.io", 403), ("root", "v9.channel.k8s.io", 403)):
        with pytest.raises(aiohttp.WSServerHandshakeError) as refused:
            async with exec_(pod, "hostname", protocol, user=user):
                pass
        assert refused.value.status == status


async def test_a_command_needs_the_right_to_create_too(pod, kube_cluster: Cluster):
    """A WebSocket begins with a GET, but a command can change everything."""
    client, metadata = kube_cluster.client, ObjectMeta(name="commands", namespace="default")
    group = "rbac.authorization.k8s.io"
    rule = PolicyRule(
        api_groups=("",),
        resources=("pods/exec", "pods/attach", "pods/portforward"),
        verbs=("get", "list", "watch"),
    )
    role = await client.create(Role(metadata=metadata, rules=(rule,)))
    await client.create(
        RoleBinding(
            metadata=metadata,
            role_ref=RoleRef(api_group=group, kind="Role", name="commands"),
            subjects=(Subject(kind="User", api_group=group, name="jane"),),
        )
    )
    for path in ("exec?command=hostname&stdout=true", "attach?stdout=true", "portforward?ports=80"):
        with pytest.raises(aiohttp.WSServerHandshakeError) as refused:
            async with connect(f"{pod}/{path}", "v4.channel.k8s.io", user="jane"):
                pass
        assert refused.value.status == 403
    await client.update(replace(role, rules=(replace(rule, verbs=("get", "create")),)))
    async with exec_(pod, "hostname", "v4.channel.k8s.io", user="jane") as socket:
        assert (await received(socket))[1] == b"web-0\n"


async def test_a_client_that_does_not_read_blocks_only_itself(pod):
    piece = b"\x00" + bytes(1 << 20)
    async with exec_(pod, "tee", "v5.channel.k8s.io", stdin="1", stdout="1") as stalled:

        async def flood():
            while True:
                await stalled.send_bytes(piece)

        with pytest.raises(TimeoutError):
            await asyncio.wait_for(flood(), 0.5)
        async with exec_(pod, "hostname") as other:
            assert await received(other) == {1: b"web-0\n"}


async def echo(pod: PodProgram) -> None:
    """Answers every line of a connection, until the client ends its side."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := await reader.readline():
            writer.write(line.upper())
        writer.write(b"end")
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", pod.port(7))
    async with server:
        await server.serve_forever()


@pytest.mark.kube_cluster(listen=("127.0.0.1", 0), tokens=USERS, programs=[ImageRule(image="web", run=echo)])
@pytest.mark.parametrize("protocol", ["v4.channel.k8s.io", "v4.base64.channel.k8s.io"])
async def test_ports_over_a_websocket(pod, protocol):
    def decoded(data):
        return (data[0], data[1:]) if isinstance(data, bytes) else (int(data[0]), b64decode(data[1:]))

    async with connect(f"{pod}/portforward?ports=7", protocol) as socket:
        assert [decoded((await socket.receive()).data) for _ in range(2)] == [(0, b"\x07\0"), (1, b"\x07\0")]
        line = b"hello\n"
        if "base64" in protocol:
            await socket.send_str(f"0{b64encode(line).decode()}")
        else:
            await socket.send_bytes(b"\0" + line)
        assert decoded((await socket.receive()).data) == (0, b"HELLO\n")


async def test_a_port_of_a_pod_without_a_program(pod):
    async with connect(f"{pod}/portforward?ports=7", "v4.channel.k8s.io") as socket:
        texts = await received(socket)
        assert b"kube up --program" in texts[1]


REFUSALS = [
    ("GET", "log?container=a", 204, ""),
    ("GET", "log", 400, "a container name must be specified for pod web, choose one of: [a b]"),
    ("GET", "log?container=c", 400, "container c is not valid for pod web"),
    ("GET", "log?tailLines=x", 400, 'strconv.ParseInt: parsing "x": invalid syntax'),
    (
        "GET",
        "log?tailLines=-1",
        422,
        'PodLogOptions "web" is invalid: tailLines: Invalid value: -1: must be…',
    ),
    ("HEAD", "log", 405, ""),
    ("POST", "exec?container=a&command=b&stdout=1", 400, "pod web does not have a host assigned"),
    (
        "GET",
        "portforward?ports=70000",
        400,
        'cannot convert to []int32: strconv.ParseUint: parsing "70000": …',
    ),
    ("GET", "proxy/", 400, "address not allowed"),
]


@pytest.mark.kube_cluster(listen=("127.0.0.1", 0), tokens=USERS, nodes=0)
async def test_requests_for_a_pod_without_a_node(kube_cluster: Cluster):
    containers = tuple(Container(name=name, image="x") for name in ("a", "b"))
    pod = Pod(metadata=ObjectMeta(name="web"), spec=PodSpec(containers=containers))
    await kube_cluster.client.create(pod)
    url = f"{kube_cluster.url}/api/v1/namespaces/default/pods/web"
    async with aiohttp.ClientSession(headers={"Authorization": "Bearer root"}) as session:
        for method, path, status, expected in REFUSALS:
            async with session.request(method, f"{url}/{path}", ssl=False) as answer:
                body = await answer.read()
                message = json.loads(body)["message"] if body else ""
                assert answer.status == status, path
                assert message.startswith(expected.removesuffix("…")), path
