"""Prompt actors handle messages that go back and forth between them in one callback of the event loop."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.system import ActorSystem
from kube.actors.runtime.turns import TURN
from kube.base.cause import CURRENT, Cause
from kube.base.clock import FakeClock


class Player(Actor[int]):
    """Sends the number back, less one, until it is zero."""

    def __init__(
        self, played: list[str], *, prompt: bool, also: Callable[[int], None] = lambda _: None
    ) -> None:
        self.prompt = prompt  # type: ignore[misc]  # a class for both kinds
        self.played = played
        self.also = also
        self.other: Ref[int] | None = None

    def receive(self, ball: int) -> None:
        self.played.append(self.context.path)
        self.also(ball)
        if ball and self.other is not None:
            self.other.tell(ball - 1)


async def turns_of_the_loop(until: Callable[[], bool]) -> int:
    turns = 0
    while not until():
        await asyncio.sleep(0)
        turns += 1
    return turns


def pair(system: ActorSystem, played: list[str], **options: Any) -> Ref[int]:
    players = [Player(played, **options) for _ in range(2)]
    refs: list[Ref[int]] = [
        system.spawn(lambda player=player: player, name=name)  # type: ignore[misc]  # a lambda's default
        for player, name in zip(players, "ab", strict=True)
    ]
    players[0].other, players[1].other = refs[1], refs[0]
    return refs[0]


@pytest.mark.parametrize(("prompt", "turns"), [(True, 1), (False, 10)])
async def test_a_message_that_goes_back_and_forth_takes_one_turn_of_the_loop(prompt: bool, turns: int):
    async with ActorSystem(clock=FakeClock()) as system:
        played: list[str] = []
        pair(system, played, prompt=prompt).tell(9)
        assert await turns_of_the_loop(lambda: len(played) == 10) == turns
        assert played == ["/a", "/b"] * 5
        assert [info.handled for info in system.describe()] == [5, 5]


async def test_other_callbacks_run_after_a_time_slice():
    clock = FakeClock()
    async with ActorSystem(clock=clock) as system:
        played: list[str] = []
        heard: list[int] = []
        first = pair(system, played, prompt=True, also=lambda _: clock.advance(TURN / 4))
        first.tell(99)
        asyncio.get_running_loop().call_soon(lambda: heard.append(len(played)))
        await turns_of_the_loop(lambda: len(played) == 100)
        assert heard == [4]


async def test_a_failing_actor_does_not_cost_another_one_its_turn():
    def also(ball: int) -> None:
        if ball == 7:
            raise RuntimeError("a bug")

    async with ActorSystem(clock=FakeClock()) as system:
        played: list[str] = []
        first = pair(system, played, prompt=True, also=also)
        bystander: list[str] = []
        third = system.spawn(lambda: Player(bystander, prompt=True), name="c")
        first.tell(9)
        third.tell(0)
        await turns_of_the_loop(lambda: bool(bystander))
        assert played == ["/a", "/b", "/a"]
        assert [info.restarts for info in system.describe()] == [0, 0, 0]


async def test_each_turn_has_its_own_cause():
    causes: list[Cause | None] = []
    async with ActorSystem(clock=FakeClock()) as system:
        played: list[str] = []
        first = pair(system, played, prompt=True, also=lambda _: causes.append(CURRENT.get()))
        token = CURRENT.set(Cause("c1", "a test"))
        first.tell(2)
        CURRENT.reset(token)
        first.tell(0)
        await turns_of_the_loop(lambda: len(played) == 4)
        assert [cause and cause.id for cause in causes] == ["c1", None, "c1", "c1"]
        assert CURRENT.get() is None


async def test_a_handler_continues_after_it_has_waited():
    gate = asyncio.Event()
    handled: list[int] = []

    class Waits(Actor[int]):
        prompt = True

        async def receive(self, message: int) -> None:
            await gate.wait()
            handled.append(message)

    async with ActorSystem(clock=FakeClock()) as system:
        ref = system.spawn(Waits, name="waits")
        for number in range(3):
            ref.tell(number)
        await asyncio.sleep(0)
        gate.set()
        await turns_of_the_loop(lambda: len(handled) == 3)
        ref.tell(3)
        await turns_of_the_loop(lambda: len(handled) == 4)
        assert handled == [0, 1, 2, 3]
