import asyncio
import logging

import pytest

from kube.actors.controller import AddAfter, ControllerActor, SourceSynced
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.supervision import Supervision
from kube.actors.runtime.system import ActorSystem
from kube.apimachinery.errors import already_exists, conflict, forbidden, internal_error, not_found
from kube.base.backoff import Backoff
from kube.base.cause import CURRENT, because
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.base.concurrency.backpressure import Backlog
from kube.base.concurrency.checkpoints import DEFAULT_COST_MICROSECONDS
from kube.base.concurrency.cost import SLICE
from kube.client.workqueue import NotYetError, Result
from kube.health.ledger import HUNG_SECONDS, HealthEntry
from kube.simulation.loop import run
from tests.clock import FakeClock


async def settle(turns=30):
    for _ in range(turns):
        await asyncio.sleep(0)


@pytest.fixture
def clock():
    return FakeClock()


@pytest.fixture
async def system(clock):
    plan = Supervision(backoff=Backoff(initial=0, cap=0))
    async with ActorSystem(clock=clock, rng=SeededRandom(1), supervision=plan) as system:
        yield system


class Recorder:
    """Records its calls. ``answers`` maps a key to the result of each call, and the last result is used for
    all later ones.
    """

    def __init__(self, **answers):
        self.answers = answers
        self.calls = []
        self.causes = []

    async def reconcile(self, key):
        self.calls.append(key)
        self.causes.append(str(CURRENT.get()))
        answers = self.answers.get(key)
        if not answers:
            return Result()
        answer = answers.pop(0) if len(answers) > 1 else answers[0]
        if isinstance(answer, BaseException):
            raise answer
        return answer


class Gated:
    """Delays every reconcile until its key's gate opens, and checks that no key is reconciled twice at the
    same time.
    """

    def __init__(self):
        self.gates = {}
        self.running = []
        self.calls = []
        self.most = 0

    async def reconcile(self, key):
        assert key not in self.running
        self.running.append(key)
        self.calls.append(key)
        self.most = max(self.most, len(self.running))
        gate = self.gates[key] = asyncio.Event()
        await gate.wait()
        self.running.remove(key)
        return Result()


def controller(system, reconciler, **options):
    return system.spawn(lambda: ControllerActor("test", reconciler, **options), name="controller")


async def test_every_key_is_reconciled_in_the_order_in_which_it_came(system):
    reconciler = Recorder()
    ref = controller(system, reconciler)
    for key in ("default/a", "default/b", "default/a", "default/c"):
        ref.tell(key)
    await settle()
    assert reconciler.calls == ["default/a", "default/b", "default/c"]


async def test_an_idle_controller_has_no_task(system):
    before = len(asyncio.all_tasks())
    reconciler = Recorder()
    ref = controller(system, reconciler, workers=5)
    ref.tell("a")
    await settle()
    assert reconciler.calls == ["a"]
    assert len(asyncio.all_tasks()) == before


async def test_different_keys_are_reconciled_concurrently_up_to_the_number_of_workers(system):
    reconciler = Gated()
    ref = controller(system, reconciler, workers=3)
    for key in "abcde":
        ref.tell(key)
    await settle()
    assert reconciler.running == ["a", "b", "c"]
    reconciler.gates["b"].set()
    await settle()
    assert reconciler.running == ["a", "c", "d"]
    for key in "acd":
        reconciler.gates[key].set()
    await settle()
    reconciler.gates["e"].set()
    await settle()
    assert reconciler.calls == list("abcde")
    assert reconciler.most == 3


async def test_further_workers_start_when_keys_come_one_after_the_other(system):
    reconciler = Gated()
    ref = controller(system, reconciler, workers=2)
    ref.tell("a")
    await settle()
    ref.tell("b")
    await settle()
    assert reconciler.running == ["a", "b"]


async def test_a_key_added_during_its_reconcile_is_reconciled_again_afterwards(system):
    reconciler = Gated()
    ref = controller(system, reconciler, workers=4)
    ref.tell("a")
    await settle()
    for _ in range(3):
        ref.tell("a")
        await settle()
    assert reconciler.calls == ["a"]
    reconciler.gates["a"].set()
    await settle()
    assert reconciler.calls == ["a", "a"]
    reconciler.gates["a"].set()
    await settle()
    assert reconciler.calls == ["a", "a"]


async def test_a_reconcile_may_ask_to_be_called_again(system, clock):
    reconciler = Recorder(a=[Result(requeue_after=30), Result(requeue_after=10), Result()])
    controller(system, reconciler).tell("a")
    await settle()
    clock.advance(29)
    await settle()
    assert reconciler.calls == ["a"]
    clock.advance(1)
    await settle()
    assert reconciler.calls == ["a", "a"]
    clock.advance(10)
    await settle()
    clock.advance(1000)
    await settle()
    assert reconciler.calls == ["a", "a", "a"]


async def test_keys_can_be_added_for_later_and_come_in_the_order_of_their_times(system, clock):
    reconciler = Recorder()
    ref = controller(system, reconciler)
    ref.tell(AddAfter("late", 60))
    await settle()
    ref.tell(AddAfter("early", 5))
    ref.tell("now")
    await settle()
    assert reconciler.calls == ["now"]
    clock.advance(5)
    await settle()
    assert reconciler.calls == ["now", "early"]
    clock.advance(55)
    await settle()
    assert reconciler.calls == ["now", "early", "late"]


async def test_a_failure_is_tried_again_under_the_rate_limit_with_its_cause(system, clock):
    reconciler = Recorder(a=[ValueError("first"), ValueError("second"), Result()])
    ref = controller(system, reconciler)
    with because(system.causes.create_root_cause("PUT deployment")):
        ref.tell("a")
        await settle()
        assert reconciler.calls == ["a"]
        clock.advance(0.005)
        await settle()
        assert reconciler.calls == ["a"] * 2
        clock.advance(0.005)
        await settle()
        assert reconciler.calls == ["a"] * 2
        clock.advance(0.005)
        await settle()
    assert reconciler.calls == ["a"] * 3
    assert reconciler.causes[1] == "reconcile test a[c3] < PUT deployment[c1]"


@pytest.mark.parametrize(
    ("error", "lines"),
    [
        pytest.param(forbidden("pods", "", "denied"), [("WARNING", None)], id="refused"),
        pytest.param(forbidden("pods", "", "exceeded quota"), [], id="it waits for its quota"),
        pytest.param(ConnectionResetError("reset"), [("WARNING", None)], id="connection"),
        pytest.param(ValueError("a bug"), [("ERROR", ValueError)], id="a bug has its traceback"),
        pytest.param(conflict("pods", "a"), [], id="the cache was behind"),
        pytest.param(not_found("pods", "a"), [], id="its object is gone"),
    ],
)
async def test_a_failure_is_logged_as_one_line(system, caplog, error, lines):
    with caplog.at_level(logging.WARNING, logger="kube"):
        controller(system, Recorder(**{"x/a": [error]})).tell("x/a")
        await settle()
    assert [(r.levelname, r.exc_info and r.exc_info[0]) for r in caplog.records] == lines
    assert all((r.event, r.fields["key"]) == ("reconcile failed", "x/a") for r in caplog.records)


@pytest.mark.parametrize(
    "error",
    [
        NotYetError("pvc data is being deleted"),
        already_exists("pods", "web-0"),
        not_found("endpointslices", "web-x7k2p"),
        internal_error("storage is shut down"),
        forbidden("pods", "", "status unknown for quota: compute, resources: pods"),
        forbidden(
            "pods", "", 'error looking up service account x/default: serviceaccount "default" not found'
        ),
    ],
    ids=str,
)
async def test_an_expected_retry_is_a_warning_only_if_it_lasts(system, clock, caplog, error):
    async def advance(seconds):
        for _ in range(seconds * 4):
            await settle()
            clock.advance(0.25)

    with caplog.at_level(logging.WARNING, logger="kube"):
        controller(system, Recorder(a=[error])).tell("a")
        await advance(35)
        assert not caplog.records
        await advance(15)
    assert [(r.levelname, r.exc_info, r.fields["error"]) for r in caplog.records] == [
        ("WARNING", None, str(error))
    ]


async def test_a_lasting_failure_is_repeated_no_more_often_than_the_back_off_grows(system, clock, caplog):
    reconciler = Recorder(a=[forbidden("pods", "", "no such service account")])
    ref = controller(system, reconciler)
    with caplog.at_level(logging.WARNING, logger="kube"):
        for _ in range(450):
            ref.tell("a")  # each event causes another attempt
            await settle(8)
            clock.advance(0.1)
    assert len(reconciler.calls) >= 450
    assert 2 <= len(caplog.records) <= 10


async def test_a_success_resets_the_backoff(system, clock):
    reconciler = Recorder(a=[ValueError(), ValueError(), Result(), ValueError(), Result()])
    ref = controller(system, reconciler)
    ref.tell("a")
    await settle()
    for delay in (0.005, 0.01):
        clock.advance(delay)
        await settle()
    assert len(reconciler.calls) == 3
    ref.tell("a")
    await settle()
    clock.advance(0.005)
    await settle()
    assert len(reconciler.calls) == 5


async def test_a_failing_key_does_not_delay_others(system):
    reconciler = Recorder(bad=[ValueError("always")])
    ref = controller(system, reconciler)
    for key in ("bad", "good", "bad", "better"):
        ref.tell(key)
    await settle()
    assert reconciler.calls == ["bad", "good", "better"]


async def test_a_reconcile_that_awaits_something_cancelled_has_failed(system, clock):
    reconciler = Recorder(a=[asyncio.CancelledError("inner"), Result()])
    controller(system, reconciler).tell("a")
    await settle()
    clock.advance(0.005)
    await settle()
    assert reconciler.calls == ["a", "a"]


async def test_a_reconcile_has_the_newest_cause_of_its_key(system):
    reconciler = Gated()
    seen = []

    class Noting(Gated):
        async def reconcile(self, key):
            seen.append(str(CURRENT.get()))
            return await super().reconcile(key)

    reconciler = Noting()
    ref = controller(system, reconciler)
    for name in ("apply", "scale"):
        with because(system.causes.create_root_cause(name)):
            ref.tell("a")
    await settle()
    with because(system.causes.create_root_cause("delete")):
        ref.tell("a")
    await settle()
    reconciler.gates["a"].set()
    await settle()
    assert seen == ["reconcile test a[c3] < scale[c2]", "reconcile test a[c5] < delete[c4]"]


async def test_workers_wait_until_all_caches_are_synced(system):
    reconciler = Recorder()
    ref = controller(system, reconciler, subscribe=lambda _: ["pods", "nodes"])
    ref.tell("a")
    ref.tell(SourceSynced("pods"))
    await settle()
    assert reconciler.calls == []
    ref.tell("b")
    ref.tell(SourceSynced("nodes"))
    await settle()
    assert reconciler.calls == ["a", "b"]


async def test_after_a_restart_a_controller_subscribes_again_with_an_empty_queue(system):
    reconciler = Recorder(a=[SystemError("unreadable")])
    subscribed = []

    class Broken(ControllerActor):
        def _handle_failure(self, key, error):
            raise RuntimeError("the loop itself is broken") from error

    def subscribe(ref):
        subscribed.append(ref)
        ref.tell("b")
        return ()

    ref = system.spawn(lambda: Broken("test", reconciler, subscribe=subscribe), name="controller")
    await settle()
    assert reconciler.calls == ["b"]
    ref.tell("a")
    await settle(100)
    assert subscribed == [ref, ref]
    assert reconciler.calls == ["b", "a", "b"]
    assert system.describe()[0].restarts == 1


async def test_stopping_cancels_running_reconciles_and_leaves_nothing(system):
    before = asyncio.all_tasks()
    reconciler = Gated()
    ref = controller(system, reconciler, workers=2)
    for key in "abc":
        ref.tell(key)
    await settle()
    await system.stop_actor(ref)
    assert reconciler.running == ["a", "b"], "cancelled, not finished"
    assert asyncio.all_tasks() == before
    assert b"workqueue_depth{" not in system.metrics.render()


async def test_workers_that_never_wait_do_not_block_the_event_loop(system):
    reconciler = Recorder()
    ref = controller(system, reconciler)
    for number in range(4 * SLICE // DEFAULT_COST_MICROSECONDS):
        ref.tell(str(number))
    most, before = 0, 0
    while len(reconciler.calls) < 4 * SLICE // DEFAULT_COST_MICROSECONDS:
        await asyncio.sleep(0)
        most, before = max(most, len(reconciler.calls) - before), len(reconciler.calls)
    assert most <= SLICE // DEFAULT_COST_MICROSECONDS


async def test_the_queue_exports_upstreams_workqueue_metrics(system):
    ref = controller(system, Recorder())
    for key in "abc":
        ref.tell(key)
    await settle()
    text = system.metrics.render().decode()
    assert 'workqueue_adds_total{name="test"} 3.0' in text
    assert 'workqueue_work_duration_seconds_count{name="test"} 3.0' in text
    assert 'workqueue_depth{name="test"} 0.0' in text


async def test_many_changes_to_a_few_keys_take_no_memory(system):
    ref = system.spawn(
        lambda: ControllerActor("test", Recorder()),
        name="controller",
        mailbox=MailboxSpec(
            capacity=3, overflow=ControllerActor.mailbox.overflow, key=ControllerActor.mailbox.key
        ),
    )
    for number in range(1000):
        ref.tell("abc"[number % 3])
    assert ref.depth == 3


def test_a_controller_needs_workers():
    with pytest.raises(ValueError, match="at least one worker"):
        ControllerActor("test", Recorder(), workers=0)


async def test_a_controller_works_for_any_sender(system):
    """A handler in another actor sends it keys, like an informer's handler."""
    reconciler = Recorder()
    ref = controller(system, reconciler)

    class Source(Actor):
        def receive(self, message):
            ref.tell(message)

    source = system.spawn(Source, name="source")
    source.tell("default/web")
    await settle()
    assert reconciler.calls == ["default/web"]


async def test_the_causes_of_a_backlog_are_kept_until_the_queue_is_empty(system):
    reconciler, backlog = Gated(), Backlog(["pods"])
    ref = controller(system, reconciler, workers=1, backlog=backlog)
    for key in "ab":
        ref.tell(key)
    for key, causes in (("a", {"pods"}), ("b", set())):
        await settle()
        assert backlog.causes == causes
        reconciler.gates[key].set()


@pytest.mark.parametrize(("deferred", "status"), [(False, "not checked"), (True, "unhealthy")])
def test_a_backlog_is_excused_by_periodic_work_but_not_by_deferred_work(deferred, status):
    class Slow:
        async def reconcile(self, key):
            await asyncio.sleep(5)
            return Result(1, deferred=deferred)

    async def main():
        actor, entry = ControllerActor("test", Slow()), HealthEntry()
        async with ActorSystem(clock=LoopClock(0)) as system:
            ref = system.spawn(lambda: actor, name="controller")
            for key in range(20):
                ref.tell(str(key))
            await asyncio.sleep(2 * HUNG_SECONDS)
            actor.judge_queue(entry)
        assert entry.status == status

    run(main())
