"""Nodes join over HTTPS with a token, and only the cluster that has made it."""

import asyncio
from base64 import b64encode
from pathlib import Path

import pytest

from kube import Cluster
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Container, Node, Pod, PodSpec, Secret
from kube.api.types.rbac_v1 import ClusterRoleBinding
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.certificates import validity_period
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join import token_calls
from kube.cluster.nodes.join.identity import FILE, NodeIdentity
from kube.cluster.nodes.join.joined_node import JoinOptions, run_joined_node
from kube.cluster.nodes.join.token import JoinToken, ca_cert_hashes
from kube.cri.programs.rule_syntax import parse_rule_shorthand

HASH = f"sha256:{'0123456789abcdef' * 4}"
DAY = 86400.0
now = SystemClock().now


class Admin:
    """The owner of a cluster, who makes tokens."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.cluster = cluster
        self.folder = folder
        self.connection = cluster.kubeconfig().connection()
        self.transport = HTTPTransport(self.connection)
        self.client = TypedClient(self.transport)

    async def token(self, ttl: float = 3600.0) -> JoinToken:
        return (await token_calls.create_join_token(self.client, self.connection, now(), ttl, "a test")).token

    def joining(self, token: JoinToken | None, name: str = "far", server: str = "") -> JoinOptions:
        return JoinOptions(server or self.cluster.url, token, name, None, 0, self.folder / name)

    async def refusal(self, token: JoinToken | None, name: str = "other", server: str = "") -> str:
        with pytest.raises(NodeError) as refused:
            async with run_joined_node(self.joining(token, name, server)):
                pass
        return str(refused.value)


@pytest.fixture
async def admin(kube_cluster: Cluster, tmp_path: Path):
    admin = Admin(kube_cluster, tmp_path)
    yield admin
    await admin.transport.aclose()


pytestmark = pytest.mark.kube_cluster(nodes=0, listen=("127.0.0.1", 0))


@pytest.mark.long
async def test_a_joined_node_runs_programs_for_its_pods(admin: Admin):
    client, rules = admin.cluster.client, (parse_rule_shorthand("talker=echo hello"),)
    talker = Pod(
        metadata=ObjectMeta(name="talker", namespace="default"),
        spec=PodSpec(containers=(Container(name="main", image="talker"),), restart_policy="Never"),
    )
    async with run_joined_node(admin.joining(await admin.token())._replace(rules=rules)):
        await client.create(talker)
        await client.wait_for(Pod, "talker", lambda pod: pod.status.phase == "Succeeded", timeout=20)


@pytest.mark.long
async def test_a_node_joins_and_continues_without_a_token(admin: Admin):
    client = admin.cluster.client
    async with run_joined_node(admin.joining(await admin.token())):
        await client.wait_for(Node, "far", is_node_ready)
        taken = await admin.refusal(await admin.token(), "far")
        assert "the node far runs on this machine already" in taken
        (admin.folder / "far").rename(admin.folder / "elsewhere")
        assert "has a node with the name far already" in await admin.refusal(await admin.token(), "far")
    (admin.folder / "elsewhere").rename(admin.folder / "again")
    async with run_joined_node(admin.joining(None)._replace(folder=admin.folder / "again")):
        await client.wait_for(Node, "far", is_node_ready)


async def test_each_fault_has_its_message(admin: Admin):
    token = await admin.token()
    assert "a new node needs a --token" in await admin.refusal(None)
    assert "another certificate authority" in await admin.refusal(token._replace(authority=HASH))
    assert "second part of the token is wrong" in await admin.refusal(token._replace(secret="a" * 16))
    NodeIdentity(admin.folder / "bad" / FILE, "bad", admin.connection, Credential()).write()
    assert "has no valid certificate" in await admin.refusal(token, "bad")
    unreachable = await admin.refusal(token, server="https://127.0.0.1:1")
    assert unreachable.startswith("cannot reach the API server at https://127.0.0.1:1: connection refused. ")
    assert "start it there with kube up --host 0.0.0.0" in unreachable
    await token_calls.delete_tokens(admin.client, [token.id])
    async with asyncio.timeout(10):
        while "has expired or was deleted" not in await admin.refusal(token):
            pass
    with pytest.raises(NodeError, match="there is no token"):
        await token_calls.delete_tokens(admin.client, [token.id])


async def test_an_expired_token_is_gone(admin: Admin):
    kept, token = await admin.token(ttl=0), await admin.token()
    past = b64encode(b"2001-01-01T00:00:00Z").decode()
    name = f"bootstrap-token-{token.id}"
    await admin.client.patch(Secret, name, {"data": {"expiration": past}}, namespace="kube-system")
    async with asyncio.timeout(20):
        while "has expired or was deleted" not in await admin.refusal(token):
            pass
        while len(rows := await token_calls.list_tokens(admin.client, now())) > 1:
            pass
    assert [(row["token"], row["ttl"], row["expires"]) for row in rows] == [(kept.id, "<forever>", "<never>")]


async def test_a_certificate_is_renewed_before_it_ends(admin: Admin):
    """The node starts with a certificate that is 360 of 365 days old."""
    await admin.token()  # with the first token come the rights of nodes
    authority = admin.cluster._api.authority
    assert authority is not None
    old = authority.issue_client_cert("system:node:far", ("system:nodes",), now() - 360 * DAY)
    current = Credential(client_certificate_data=old.certificate.decode(), client_key_data=old.key.decode())
    path = admin.folder / "far" / FILE
    NodeIdentity(path, "far", admin.connection, current).write()
    written = path.read_bytes()
    async with run_joined_node(admin.joining(None)), asyncio.timeout(20):
        while path.read_bytes() == written:
            await admin.client.get(Node, "far")
    renewed = NodeIdentity.load(path, "far")
    assert renewed is not None
    assert validity_period(renewed.current.client_certificate_data)[1] > now() + 300 * DAY


async def test_a_cluster_without_tokens_rejects_every_join(admin: Admin):
    token = JoinToken.new(ca_cert_hashes(admin.connection.ca)[0], SeededRandom(1))
    assert "accepts no new nodes" in await admin.refusal(token)
    names = {each.metadata.name for each in await admin.client.list(ClusterRoleBinding)}
    assert not any(name.startswith("kubeadm:") for name in names)


@pytest.mark.parametrize(
    ("text", "authority", "expected"),
    [
        (f"abcdef.0123456789abcdef@{HASH}", "", JoinToken("abcdef", "0123456789abcdef", HASH)),
        (f" abcdef.0123456789abcdef@{HASH}\n", "", JoinToken("abcdef", "0123456789abcdef", HASH)),
        ("abcdef.0123456789abcdef", HASH.upper(), JoinToken("abcdef", "0123456789abcdef", HASH)),
        ("abcdef.0123456789abcdef", "", "lacks the hash"),
        (f"abcdef.0123456789abcde@{HASH}", "", "form ID.SECRET@sha256:HASH"),
        (f"abcdef@{HASH}", "", "form ID.SECRET@sha256:HASH"),
        ("abcdef.0123456789abcdef@sha256:12", "", "'sha256:12' is not a hash"),
    ],
)
async def test_a_join_token_is_parsed(text: str, authority: str, expected: JoinToken | str):
    if isinstance(expected, JoinToken):
        assert JoinToken.parse(text, authority) == expected
        return
    with pytest.raises(ValueError, match=expected):
        JoinToken.parse(text, authority)


async def test_the_hash_is_that_of_the_public_key():
    """Another certificate of the same key has the same hash."""
    pair = CertificateAuthority.create(SeededRandom(1))
    again = CertificateAuthority.create(SeededRandom(1), "renamed")
    assert pair.certificate != again.certificate
    assert ca_cert_hashes(pair.certificate + again.certificate) == ca_cert_hashes(pair.certificate) * 2
