"""The calls that are served without a leader, or by a learner."""

import pytest

from kube.etcd.protobuf import messages
from kube.etcd.protobuf.descriptors import methods_by_path
from kube.etcd.server.calls import GrpcMethod, GrpcRequestHeaders
from kube.etcd.server.leadership import LeadershipMonitor
from kube.store.errors import LearnerError, NoLeaderError, StoppedError
from kube.store.kv import StoreStatus
from tests.clock import FakeClock


class Member:
    """The parts of a store that the check uses."""

    def __init__(self, leader: int = 1, *, learner: bool = False, stopped: bool = False) -> None:
        self.leader = leader
        self.learner = learner
        self.stopped = stopped

    async def status(self) -> StoreStatus:
        if self.stopped:
            raise StoppedError
        return StoreStatus(1, (1,), self.leader, 1, 1, 1, 1, 0, 0, 0, 0, is_learner=self.learner)


def endpoint(path: str) -> GrpcMethod:
    return GrpcMethod(
        path, methods_by_path()[path].request, print, is_streaming=methods_by_path()[path].streams_requests
    )


async def look(member: Member) -> LeadershipMonitor:
    leadership = LeadershipMonitor(member, FakeClock())
    await leadership._update_leader_health()
    return leadership


@pytest.mark.parametrize(
    ("path", "request_", "served"),
    [
        pytest.param(
            "/etcdserverpb.KV/Range", messages.RangeRequest(serializable=True), True, id="its own state"
        ),
        pytest.param("/etcdserverpb.KV/Range", messages.RangeRequest(), False, id="the state of all"),
        pytest.param("/etcdserverpb.KV/Put", messages.PutRequest(), False, id="a write"),
        pytest.param("/etcdserverpb.Maintenance/Status", messages.StatusRequest(), True, id="its status"),
        pytest.param("/etcdserverpb.Maintenance/Snapshot", None, True, id="a snapshot"),
        pytest.param("/etcdserverpb.Watch/Watch", None, False, id="a watch"),
    ],
)
async def test_a_learner_serves_only_some_calls(path: str, request_: object, served: bool) -> None:
    leadership = await look(Member(learner=True))
    head = GrpcRequestHeaders(path, None, {})
    assert leadership.needs_leadership_check(head)
    if served:
        await leadership.check(head, endpoint(path), request_)  # type: ignore[arg-type]  # a message, or none
    else:
        with pytest.raises(LearnerError):
            await leadership.check(head, endpoint(path), request_)  # type: ignore[arg-type]  # as above


async def test_a_promoted_learner_serves_all_calls_immediately() -> None:
    member = Member(learner=True)
    leadership = await look(member)
    member.learner = False
    path = "/etcdserverpb.KV/Put"
    await leadership.check(GrpcRequestHeaders(path, None, {}), endpoint(path), messages.PutRequest())
    assert not leadership.needs_leadership_check(GrpcRequestHeaders(path, None, {}))


async def test_a_voter_checks_only_calls_that_require_a_leader() -> None:
    leadership = await look(Member())
    path = "/etcdserverpb.KV/Put"
    assert not leadership.needs_leadership_check(GrpcRequestHeaders(path, None, {}))
    asking = GrpcRequestHeaders(path, None, {"hasleader": "true"})
    assert leadership.needs_leadership_check(asking)
    await leadership.check(asking, endpoint(path), messages.PutRequest())


@pytest.mark.parametrize(
    "member", [Member(leader=0), Member(stopped=True)], ids=["nobody leads", "nobody runs"]
)
@pytest.mark.parametrize(("value", "served"), [("true", False), ("false", True)])
async def test_without_a_leader_the_member_is_unhealthy_and_rejects_calls_that_require_one(
    member: Member, value: str, served: bool
) -> None:
    leadership = await look(member)
    assert not leadership.healthy
    path = "/etcdserverpb.KV/Put"
    head = GrpcRequestHeaders(path, None, {"hasleader": value})
    if served:
        await leadership.check(head, endpoint(path), messages.PutRequest())
    else:
        with pytest.raises(NoLeaderError):
            await leadership.check(head, endpoint(path), messages.PutRequest())


async def test_a_change_of_leadership_is_noticed() -> None:
    member = Member()
    leadership = await look(member)
    changed = leadership.health_changed_future()
    await leadership._update_leader_health()
    assert not changed.done()
    member.leader = 0
    await leadership._update_leader_health()
    assert changed.done()
    assert not leadership.health_changed_future().done()
