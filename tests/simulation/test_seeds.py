"""The store under mixed faults, with every promise of every run checked (see tests.simulation.store.run).

SIM_BATCHES is the number of batches of 100 seeds, and SIM_FIRST the first seed. ``make sim`` runs more.
"""

import os
from collections.abc import Callable, Iterator
from concurrent.futures import Future

import pytest

from tests.repetitions import sample
from tests.simulation.seeds import Batch, Elsewhere, difference, run_batch, run_logged, run_twice

BATCHES = int(os.environ.get("SIM_BATCHES", sample(3, of=20)))
FIRST = int(os.environ.get("SIM_FIRST", "1"))
SIZE = 100
EVERY = 20
"""One seed in so many runs again under another PYTHONHASHSEED. ``make sim`` repeats every seed."""

FLOORS = {
    **dict.fromkeys(("runs in memory", "runs in directory", "runs in standalone"), 10),
    **dict.fromkeys(
        ("cut", "lost", "delayed", "duplicated", "reordered", "partition", "partition one way"), 20
    ),
    **dict.fromkeys(("crash before saving", "crash before sending", "crash after sending"), 10),
    **dict.fromkeys(("crash between inputs", "shut down", "pause", "clock skew", "connection lost"), 10),
    **dict.fromkeys(("power loss", "slow sync", "client gave up", "slow watcher"), 10),
    **dict.fromkeys(("disk full", "disk error", "damaged member"), 1),
    **dict.fromkeys(("snapshots installed", "watches compacted", "unknown", "terms"), 10),
    **dict.fromkeys(("members added", "members removed", "leaders moved"), 1),
    "leases outlived": 10,
    "operations": 5000,
    "answered": 5000,
    "entries": 3000,
    "watch events": 3000,
    "watches": 300,
}
"""How often each thing must at least happen in a batch: a run without faults proves nothing."""


@pytest.fixture(scope="module")
def one() -> Iterator[Elsewhere]:
    """Every batch runs in this process, and a part of it again in one with another PYTHONHASHSEED."""
    with Elsewhere(0) as process:
        yield process


@pytest.mark.long
@pytest.mark.parametrize("batch", range(BATCHES))
def test_the_store_keeps_its_invariants(batch: int, one: Elsewhere) -> None:
    first = FIRST + batch * SIZE
    with Elsewhere(batch + 1) as other:
        result = run_twice(range(first, first + SIZE), one, other, every=EVERY)
    assert not result.failures, "\n".join(failure.words for failure in result.failures)
    assert result.ran == len(result.digests) == result.again * EVERY == SIZE
    missed = {name: (result.counts.get(name, 0), floor) for name, floor in FLOORS.items()}
    assert not {name: each for name, each in missed.items() if each[0] < each[1]}


class Canned:
    """Stands in for ``Elsewhere``, with given results."""

    simulation = "store"

    def __init__(self, hash_seed: int, digests: dict[int, str], lines: list[str]) -> None:
        self.hash_seed = hash_seed
        self.answers = {run_batch: Batch(len(digests), digests=digests), run_logged: lines}

    def submit(self, function: Callable[..., object], *_: object, **__: object) -> Future[object]:
        done: Future[object] = Future()
        done.set_result(self.answers[function])
        return done


def test_different_runs_are_reported_with_their_first_different_event() -> None:
    one = Canned(0, {7: "a", 8: "b"}, ["first", "second"])
    other = Canned(3, {7: "a", 8: "c"}, ["first", "2nd", "third"])
    result = run_twice(range(7, 9), one, other)  # type: ignore[arg-type]  # see Canned
    assert result.again == 1
    (failure,) = result.failures
    replay = ".venv/bin/python -m tests.simulation.seeds --first 8 --seeds 1 --log"
    assert (failure.seed, failure.words.splitlines()) == (
        8,
        [
            "seed 8: runs under two PYTHONHASHSEEDs differ; event 2 is",
            "under 0: second",
            f"replay: PYTHONHASHSEED=0 {replay}",
            "under 3: 2nd",
            f"replay: PYTHONHASHSEED=3 {replay}",
        ],
    )


def test_a_run_that_ends_early_differs_where_it_ends() -> None:
    one, other = Canned(0, {}, ["first"]), Canned(1, {}, ["first", "second"])
    assert "under 0: none\n" in difference(8, one, other)  # type: ignore[arg-type]  # see Canned


def test_another_process_has_the_same_runs(one: Elsewhere) -> None:
    assert one.submit(run_batch, [1], judged=False).result() == run_batch([1], judged=False)
    assert one.submit(run_logged, 1).result() == run_logged(1)


def test_injected_crashes_log_no_tracebacks(caplog: pytest.LogCaptureFixture) -> None:
    result = run_batch(range(1, 4))
    assert any(name.startswith("crash") for name in result.counts)
    assert [record.getMessage() for record in caplog.records if record.exc_info] == []


def test_another_process_has_its_own_hash_seed() -> None:
    hashes = []
    for hash_seed in (1, 2, 1):
        with Elsewhere(hash_seed) as process:
            hashes.append(process.submit(hash, "word").result())
    assert hashes[0] == hashes[2] != hashes[1]
