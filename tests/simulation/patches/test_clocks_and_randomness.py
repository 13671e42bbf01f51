import asyncio
import datetime as dt
import functools
import itertools
import os
import random
import secrets
import socket
import sys
import threading
import time
import uuid
from dataclasses import dataclass, field
from time import monotonic

import pytest

from kube.simulation import run
from kube.simulation.patches.references import find_references
from tests.simulation.patches.runs import Container, simulate, simulation


@dataclass
class Entry:
    created: float = field(default_factory=time.monotonic)
    clock = time.perf_counter
    static = staticmethod(time.monotonic)


class Slotted:
    __slots__ = ("clock",)

    def __init__(self):
        self.clock = time.monotonic


CLOCKS = {
    "time": time.time,
    "nanoseconds": lambda: time.monotonic_ns() / 1e9,
    "datetime": lambda now=dt.datetime.now: now(dt.UTC).timestamp(),
    "item": time.monotonic,
    "imported name": lambda: monotonic() + 0,
    "default argument": lambda clock=monotonic: clock(),
    "keyword argument": lambda *, clock=monotonic: clock(),
    "dataclass": lambda: Entry().created,
    "class attribute": lambda: Entry().clock(),
    "static method": lambda: Entry().static(),
    "partial": functools.partial(monotonic),
}


@pytest.fixture
def slotted():
    return Slotted()


@simulation
async def test_clocks_follow_virtual_time_through_references_of_imports_and_fixtures(slotted):
    clocks = CLOCKS | {"fixture": slotted.clock}
    before = {name: read() for name, read in clocks.items()}
    await asyncio.sleep(600)
    assert {name: read() - before[name] for name, read in clocks.items()} == dict.fromkeys(clocks, 600)


@simulation
async def test_a_loop_that_only_reads_the_clock_ends():
    deadline = time.monotonic() + 1
    while time.monotonic() < deadline:
        pass


def test_a_clock_that_cannot_be_replaced_gets_a_warning():
    holder = itertools.repeat(time.monotonic)
    with pytest.warns(RuntimeWarning, match="itertools.repeat keeps the real time.monotonic"):
        simulate(draw_in_test)
    del holder
    simulate(draw_in_test)


def test_a_holder_that_another_thread_creates_during_the_search_gets_no_warning(monkeypatch, recwarn):
    def search_beside_thread(targets):
        found = find_references(targets)
        holders.append(Slotted())
        holders[-1].clock = time.monotonic.__wrapped__
        return found

    holders = [Slotted() for _ in range(100)]  # new references cause a search
    monkeypatch.setattr("kube.simulation.patches.install.find_references", search_beside_thread)
    simulate(draw_in_test)
    assert len(holders) > 100
    assert not recwarn


def draw():
    return [
        random.random(),
        random.randrange(2**60),
        random.Random().random(),
        uuid.uuid4(),
        secrets.token_hex(),
    ]


async def draw_in_test():
    return draw()


def test_randomness_follows_the_seed():
    assert simulate(draw_in_test, 1) == simulate(draw_in_test, 1)
    assert set(simulate(draw_in_test, 1)).isdisjoint(simulate(draw_in_test, 2))


@simulation
async def test_each_container_has_its_own_random_generator():
    async def main(seed=None):
        if seed:
            random.seed(seed)
        await asyncio.sleep(1)
        values.append(random.random())

    values = []
    await asyncio.gather(*map(Container, [lambda: main(7), lambda: main(7), main, main]))
    assert values[0] == values[1]
    assert len(set(values)) == 3


def test_another_thread_has_real_clocks_and_randomness_during_a_run():
    def observe():
        asked.wait()
        seen.append((time.time(), monotonic(), draw()))

    async def test():
        await asyncio.sleep(1e8)
        asked.set()
        thread.join()

    seen = []
    for _ in range(2):
        asked = threading.Event()
        thread = threading.Thread(target=observe)
        thread.start()
        wall, start = time.time(), monotonic()
        simulate(test, timeout=2e8)
        assert wall - 1 <= seen[-1][0] <= time.time() + 1
        assert start <= seen[-1][1] <= monotonic()
    assert set(seen[0][2]).isdisjoint(seen[1][2])


def test_everything_is_real_again_after_a_failed_run():
    def list_functions():
        return [time.sleep, monotonic, Entry.clock, os.urandom, threading.Lock, dict(vars(socket.socket))]

    async def test():
        kept.append(os.urandom)
        raise KeyError

    kept, values, before = [], [], list_functions()
    for _ in range(2):
        with pytest.raises(KeyError):
            simulate(test)
        values += [*draw(), kept[-1](16)]
    assert list_functions() == before
    assert len(set(values)) == len(values)


def test_a_key_that_a_shared_module_makes_at_import_is_not_seeded(tmp_path, monkeypatch):
    async def test():
        return __import__("keeps_a_key").KEY

    (tmp_path / "keeps_a_key.py").write_text("import secrets\nKEY = secrets.token_hex()")
    monkeypatch.syspath_prepend(tmp_path)
    keys = set()
    for _ in range(2):
        keys.add(simulate(test))
        del sys.modules["keeps_a_key"]
    assert len(keys) == 2


def test_a_mock_of_the_test_has_priority(monkeypatch):
    monkeypatch.setattr(random, "random", lambda: 0.5)
    assert simulate(draw_in_test)[0] == 0.5


def test_run_patches_only_on_request_and_the_marker_can_turn_it_off():
    assert run(draw_in_test(), patch=True, seed=3) == run(draw_in_test(), patch=True, seed=3)
    assert set(run(draw_in_test())).isdisjoint(run(draw_in_test()))
    assert set(simulate(draw_in_test, patch=False)).isdisjoint(simulate(draw_in_test, patch=False))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"seed": 1}, "no effect without patch=True"),
        ({"fresh_modules": ["yaml"]}, "no effect without patch=True"),
        ({"patch": "no"}, "True or False"),
        ({"patch": True, "fresh_modules": "yaml"}, "a list of names"),
        ({"patch": True, "fresh_modules": ["prometheus-client"]}, "is not one"),
        ({"patch": True, "fresh_modules": ["logging"]}, "share"),
    ],
)
def test_wrong_options_are_named(options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        run(draw_in_test(), **options)
