"""The order in which a step gives its connections to free copies and to the next stages of deletions."""

import heapq
from collections import deque

import pytest
from msgspec.structs import replace

from kube.bench.http.load import Generator
from kube.bench.running.runner import Run
from tests.bench.fake_server import FakeServer
from tests.bench.manifests import plan_of
from tests.bench.running.test_preparation import APART, prepare
from tests.bench.running.test_steps import DELETE, GET, RELABEL, SECRET
from tests.models import for_each_seed


class Connections:
    """A model that replays a step's requests, each a (line, sending time, response time)."""

    def __init__(self, count, requests):
        self.free, self.requests, self.busy = count, requests, []
        self.now = requests[0][1]

    def expect_request(self, path, work):
        line, sent, answered = self.requests.popleft()
        assert (line.partition("?")[0][-len(path) :], sent) == (path, pytest.approx(self.now))
        heapq.heappush(self.busy, (answered, work))
        self.free -= 1
        return answered

    def receive_response(self):
        answered, work = heapq.heappop(self.busy)
        self.now = max(self.now, answered)
        self.free += 1
        return work


def run_steps(rng, monkeypatch, plan, watch_lag=0):
    """Creates the copies in order, and yields each later step with its model. Responses take random times."""

    def respond_late(socket, request):
        seconds = rng.uniform(0.1, 2)
        fake.delay("^(?!.*watch=)", seconds)
        FakeServer.handle(fake, socket, request)
        if b"limit=" not in request:
            requests.append((fake.lines()[-1], fake.now, fake.now + seconds))

    fake, requests = FakeServer(monkeypatch), deque()
    with Generator() as generator:
        run = Run(generator, prepare(fake, plan, has_namespace=True))
        run.measure(replace(plan.steps[0], connections=1))
        fake.delay("watch=", watch_lag)
        fake.handle = respond_late
        for step in plan.steps[1:]:
            count = rng.randint(1, 5)
            run.measure(replace(step, connections=count))
            yield step, Connections(count, requests)


@for_each_seed
def test_a_write_takes_the_copy_that_has_been_free_for_longest_and_reads_take_turns(rng, monkeypatch):
    steps = [step | {"count": rng.randint(2, 9)} for step in (RELABEL, GET) * 2]
    steps.insert(rng.randrange(3), DELETE | {"count": 2})
    copies = deque(range(5))
    for step, model in run_steps(rng, monkeypatch, plan_of(SECRET, *steps, count=5, watch=False)):
        assert len(model.requests) == step.total
        while model.requests or model.busy:
            if model.requests and model.free and copies:
                if step.get:
                    copies.rotate()
                copy = copies[0] if step.get else copies.popleft()
                model.expect_request(f"/web-{copy}", copy)
            elif step.patch:
                copies.append(model.receive_response())
            else:
                model.receive_response()


@for_each_seed
def test_deletions_resume_in_order_and_before_new_ones_start(rng, monkeypatch):
    """The watch reports a Secret's deletion late, so several copies can wait to delete their namespaces."""
    lag = rng.uniform(0.5, 4)
    plan = plan_of(SECRET, DELETE, count=12, **APART)
    for _, model in run_steps(rng, monkeypatch, plan, lag):
        copies, resumable = deque(range(12)), []
        while copies or resumable:
            if not model.free:
                model.receive_response()
            elif resumable and resumable[0][0] <= model.now:
                _, copy = heapq.heappop(resumable)
                model.expect_request(f"/namespaces/default-{copy}", copy)
            elif copies:
                copy = copies.popleft()
                answered = model.expect_request(f"/default-{copy}/secrets/web", copy)
                heapq.heappush(resumable, (max(answered, model.now + lag), copy))
            else:
                model.now = resumable[0][0]
        assert not model.requests
