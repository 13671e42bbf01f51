"""The paged lists and the queued requests with which a run learns about pods."""

import heapq
from functools import partial

import msgspec

from kube.bench.http.load import Generator
from kube.bench.http.streams import CallPool
from kube.bench.http.target import RUN_LABEL
from kube.bench.inputs.sources import COPY_LABEL
from kube.bench.running.neighbors import Neighbors
from kube.bench.running.owners import OwnerResolver
from kube.bench.running.pods import ObservedPodMetadata
from kube.bench.running.runner import Run
from tests.bench.fake_server import FakeServer
from tests.bench.manifests import obj, plan_of, pod
from tests.bench.running.test_preparation import prepare
from tests.bench.running.test_steps import FIRST_COPY, READY, SECRET, owned_by
from tests.models import for_each_seed


@for_each_seed
def test_the_neighbors_on_all_pages_count(rng, monkeypatch):
    fake = FakeServer(monkeypatch)
    values = {f"class-{number}": rng.choice([-1, 1]) for number in range(rng.randrange(9))}
    fake.put(*(obj("PriorityClass", name, value=value) for name, value in values.items()))
    assert Neighbors(fake.endpoint, None).low_priorities == [name for name in values if values[name] < 0]


@for_each_seed
def test_a_step_waits_for_the_last_change_of_a_pod_on_any_page(rng, monkeypatch):
    def shuffle_objects():
        fake.objects = dict(rng.sample(list(fake.objects.items()), len(fake.objects)))

    fake, plan = FakeServer(monkeypatch), plan_of(SECRET)
    times = rng.sample(range(1, 9), rng.randint(3, 7))
    with Generator() as generator:
        run = Run(generator, prepare(fake, plan, has_namespace=True), None)
        fake.delay("POST", 9)
        fake.delay("pods.*watch", 20)
        for seconds in times:
            fake.put(pod(f"p{seconds}", FIRST_COPY) | READY, after=seconds)
        fake.call_later(8.5, shuffle_objects)
        measured = run.measure(plan.steps[0]).times["request to pod ready"]
    assert sorted(map(round, measured)) == [20 + seconds for seconds in sorted(times)]


@for_each_seed
def test_owners_are_read_in_order_as_soon_as_a_connection_is_free(rng, monkeypatch):
    def record(name, copy):
        found[name] = copy, round(fake.now - began)

    fake, free_at, found, expected = FakeServer(monkeypatch), [0] * rng.randint(1, 3), {}, {}
    with Generator() as generator:
        pool = CallPool(generator, fake.endpoint, len(free_at))
        resolver = OwnerResolver(pool, prepare(fake, plan_of(SECRET), has_namespace=True))
        began = fake.now
        for name in "abcdefgh":
            copy, seconds = rng.choice("012"), rng.randint(1, 5)
            fake.put(obj("ReplicaSet", name, {"labels": {RUN_LABEL: "default", COPY_LABEL: copy}}))
            fake.delay(f"replicasets/{name}", seconds)
            metadata = {"name": name, "namespace": "default", **owned_by("ReplicaSet", name)}
            resolver.resolve(msgspec.convert(metadata, ObservedPodMetadata), partial(record, name))
            expected[name] = copy, free_at[0] + seconds
            heapq.heapreplace(free_at, free_at[0] + seconds)
        while pool.calls:
            generator.wait()
    assert found == expected
