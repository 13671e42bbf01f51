"""Requests that only the leader can answer. Each one gets the answer of the member that was asked, or an
error, and is then forgotten.
"""

import asyncio

import pytest

from kube.etcd.member.questions import PeerRequestClient
from kube.etcd.peer.messages import Answer, LeaseRenew, Question, serialize_error
from kube.store.errors import LeaseNotFoundError, RequestTimeoutError, StoppedError

ME, LEADER, OTHER = 1, 2, 3


class Network:
    """A network that collects the sent messages. ``connected`` says whether sending is possible."""

    def __init__(self) -> None:
        self.said: list[Question] = []
        self.connected = True

    def say(self, message: Question) -> bool:
        if self.connected:
            self.said.append(message)
        return self.connected


class Asked:
    """One request that has not been answered yet."""

    def __init__(self, seconds: float = 10.0) -> None:
        self.network = Network()
        self.questions = PeerRequestClient(ME, self.network.say, 100)
        self.task = asyncio.ensure_future(self.questions.request(LEADER, LeaseRenew(7), seconds))

    async def number(self) -> int:
        await asyncio.sleep(0)
        (question,) = self.network.said
        assert (question.to, question.from_, question.ask) == (LEADER, ME, LeaseRenew(7))
        return question.number


async def test_the_response_is_the_result() -> None:
    asked = Asked()
    asked.questions.handle_response(Answer(ME, LEADER, await asked.number(), 60))
    assert await asked.task == 60


async def test_the_response_may_be_an_error() -> None:
    asked = Asked()
    error = serialize_error(LeaseNotFoundError(7))
    asked.questions.handle_response(Answer(ME, LEADER, await asked.number(), error=error))
    with pytest.raises(LeaseNotFoundError):
        await asked.task


@pytest.mark.parametrize("wrong", ["of another member", "to another question"])
async def test_other_answers_are_ignored(wrong: str) -> None:
    asked = Asked()
    number = await asked.number()
    answer = (
        Answer(ME, OTHER, number, 1) if wrong == "of another member" else Answer(ME, LEADER, number + 1, 1)
    )
    asked.questions.handle_response(answer)
    asked.questions.on_peer_disconnected(OTHER)
    await asyncio.sleep(0)
    assert not asked.task.done()
    asked.questions.handle_response(Answer(ME, LEADER, number, 60))
    asked.questions.handle_response(Answer(ME, LEADER, number, 61))  # a second answer is ignored, too
    assert await asked.task == 60


async def test_the_answer_may_be_lost_with_its_connection() -> None:
    asked = Asked()
    await asked.number()
    asked.questions.on_peer_disconnected(LEADER)
    with pytest.raises(RequestTimeoutError):
        await asked.task


async def test_all_waiting_callers_are_notified_of_the_shutdown() -> None:
    asked = Asked()
    await asked.number()
    asked.questions.fail_all(StoppedError)
    with pytest.raises(StoppedError):
        await asked.task


async def test_a_member_without_a_connection_is_not_asked() -> None:
    network = Network()
    network.connected = False
    with pytest.raises(RequestTimeoutError):
        await PeerRequestClient(ME, network.say, 100).request(LEADER, LeaseRenew(7), 10.0)


@pytest.mark.parametrize("how", ["no answer in time", "nobody waits any more"])
async def test_an_abandoned_request_is_forgotten(how: str) -> None:
    asked = Asked(seconds=0.001 if how == "no answer in time" else 10.0)
    number = await asked.number()
    if how == "no answer in time":
        with pytest.raises(RequestTimeoutError):
            await asked.task
    else:
        asked.task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await asked.task
    assert not asked.questions._waiting
    asked.questions.handle_response(
        Answer(ME, LEADER, number, 60)
    )  # this answer comes too late and is ignored
