"""The connections that a listening member accepts, and its answers to the others."""

import pytest

from kube.etcd.peer.handshake import Hello, PeerConnectionPurpose, PeerHandshakePolicy, RejectionReason

HERE = PeerHandshakePolicy(cluster=0xC, member=2, members=(1, 2, 3), removed=(9,), applied=10)


@pytest.mark.parametrize(
    "hello",
    [
        pytest.param(Hello(0xC, 1, 2, PeerConnectionPurpose.MESSAGES), id="a member"),
        pytest.param(
            Hello(0xC, 1, 0, PeerConnectionPurpose.MESSAGES),
            id="a member that does not know whose address it is",
        ),
        pytest.param(Hello(0xC, 1, 2, PeerConnectionPurpose.SNAPSHOT), id="a member with a snapshot"),
        pytest.param(
            Hello(0xC, 7, 2, PeerConnectionPurpose.MESSAGES, applied=11),
            id="one that may have joined in an entry yet to come",
        ),
        pytest.param(
            Hello(0, 0, 0, PeerConnectionPurpose.MEMBERS), id="whoever asks for the members and knows nothing"
        ),
        pytest.param(
            Hello(0xC, 3, 0, PeerConnectionPurpose.MEMBERS), id="a member that asks for the members"
        ),
    ],
)
def test_valid_handshakes_are_accepted(hello: Hello) -> None:
    assert HERE.check_hello(hello) is None


@pytest.mark.parametrize(
    ("hello", "reason", "detail"),
    [
        pytest.param(
            Hello(0xD, 1, 2, PeerConnectionPurpose.MESSAGES),
            RejectionReason.CLUSTER,
            "its cluster id is d, the one here is c",
            id="another cluster's",
        ),
        pytest.param(
            Hello(0, 1, 2, PeerConnectionPurpose.MESSAGES),
            RejectionReason.CLUSTER,
            "is 0",
            id="no cluster's, for messages",
        ),
        pytest.param(
            Hello(0xD, 1, 0, PeerConnectionPurpose.MEMBERS),
            RejectionReason.CLUSTER,
            "is d",
            id="another cluster's, who asks",
        ),
        pytest.param(
            Hello(0xC, 9, 2, PeerConnectionPurpose.MESSAGES),
            RejectionReason.REMOVED,
            "member 9 was removed",
            id="a removed one",
        ),
        pytest.param(
            Hello(0xC, 9, 2, PeerConnectionPurpose.MESSAGES, applied=99),
            RejectionReason.REMOVED,
            "member 9 was removed",
            id="a removed one whose log is ahead",
        ),
        pytest.param(
            Hello(0xC, 1, 3, PeerConnectionPurpose.MESSAGES),
            RejectionReason.MEMBER,
            "it looks for member 3, this is 2",
            id="one that looks for another",
        ),
        pytest.param(
            Hello(0xC, 7, 2, PeerConnectionPurpose.MESSAGES, applied=10),
            RejectionReason.UNKNOWN,
            "member 7 does not belong to the cluster",
            id="a stranger that is not ahead",
        ),
        pytest.param(
            Hello(0xC, 7, 0, PeerConnectionPurpose.MEMBERS),
            RejectionReason.UNKNOWN,
            "member 7 does not belong",
            id="a stranger who asks",
        ),
    ],
)
def test_refused_handshakes_and_their_reasons(hello: Hello, reason: RejectionReason, detail: str) -> None:
    refusal = HERE.check_hello(hello)
    assert refusal is not None
    assert refusal.reason is reason
    assert detail in refusal.detail
