"""``python -m tests.simulation.seeds`` runs many seeds of a simulation on all cores; ``make sim`` calls it.

Each seed runs in two processes with different PYTHONHASHSEEDs, and the two runs must be equal. The exit
status is 0 if they are and every invariant held. Otherwise it is 1, and the output has the command that replays
each failing seed.
"""

import argparse
import gc
import os
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor, as_completed
from contextlib import ExitStack, contextmanager
from importlib import import_module
from multiprocessing import get_context
from typing import Final

from msgspec import Struct, field

from tests.simulation.outcome import STORE, Outcome, RunSeed, replay_command

SIMULATIONS: Final = {STORE: "tests.simulation.store.run", "cluster": "tests.simulation.cluster.run"}
"""The module with each simulation's ``run_seed``. Only the one in use is imported."""
BATCH = 25
"""Seeds in one call of a process."""


class Failure(Struct, frozen=True):
    seed: int
    words: str


class Batch(Struct, frozen=True):
    """``digests`` has the runs without a failure by seed; ``again`` counts those with the same digest in the
    second run.
    """

    ran: int = 0
    again: int = 0
    counts: dict[str, int] = field(default_factory=dict)
    digests: dict[int, str] = field(default_factory=dict)
    failures: tuple[Failure, ...] = ()


def runner(simulation: str) -> RunSeed:
    run: RunSeed = import_module(SIMULATIONS[simulation]).run_seed
    return run


def run_batch(seeds: Sequence[int], simulation: str = STORE, *, judged: bool = True) -> Batch:
    """Run the seeds in this process. Without ``judged``, only the digests matter."""
    run_seed = runner(simulation)
    counts: Counter[str] = Counter()
    digests: dict[int, str] = {}
    failures: list[Failure] = []
    for seed in seeds:
        try:
            outcome: Outcome = run_seed(seed, judged=judged)
        except Exception as error:  # noqa: BLE001  # every error of a run is a finding
            notes = "\n".join((*getattr(error, "__notes__", ()), replay_command(seed, simulation=simulation)))
            failures.append(Failure(seed, f"seed {seed}: {type(error).__name__}: {error}\n{notes}"))
        else:
            counts.update(outcome.counts)
            digests[seed] = outcome.digest
    return Batch(len(seeds), 0, dict(counts), digests, tuple(failures))


@contextmanager
def hash_seed_of_processes(seed: int) -> Iterator[None]:
    """Processes that are started inside this context have this PYTHONHASHSEED. Only one thread may use it at a time."""
    own = os.environ.get("PYTHONHASHSEED")
    os.environ["PYTHONHASHSEED"] = str(seed)
    try:
        yield
    finally:
        del os.environ["PYTHONHASHSEED"]
        if own is not None:
            os.environ["PYTHONHASHSEED"] = own


class Elsewhere(ProcessPoolExecutor):
    """One other process with its own PYTHONHASHSEED, for runs that must be equal under any."""

    def __init__(self, hash_seed: int, simulation: str = STORE) -> None:
        super().__init__(1, get_context("spawn"), _prepare, (simulation,))
        self.hash_seed = hash_seed
        self.simulation = simulation
        with hash_seed_of_processes(hash_seed):
            self.submit(int)  # starts the process, which keeps this environment


def _prepare(simulation: str) -> None:
    """In the new process, before its first run."""
    runner(simulation)
    gc.freeze()  # the imported modules stay, and are most of what a collection would look at
    gc.set_threshold(50_000, 20, 20)


def run_twice(seeds: Sequence[int], one: Elsewhere, other: Elsewhere, *, every: int = 1) -> Batch:
    """Run and judge the seeds in ``one``. Run the first of every ``every`` seeds in ``other`` too, and compare
    the digests.
    """
    batch = one.submit(run_batch, seeds, one.simulation).result()
    repeated = [seed for seed in seeds[::every] if seed in batch.digests]
    again = other.submit(run_batch, repeated, other.simulation, judged=False).result()
    differing = [seed for seed, digest in again.digests.items() if digest != batch.digests[seed]]
    failures = [*batch.failures, *again.failures]
    failures += [Failure(seed, difference(seed, one, other)) for seed in differing]
    return Batch(batch.ran, len(again.digests) - len(differing), batch.counts, batch.digests, tuple(failures))


def difference(seed: int, one: Elsewhere, other: Elsewhere) -> str:
    """The first event that differs between the two runs, and how to replay both."""
    lines = [each.submit(run_logged, seed, each.simulation).result() for each in (one, other)]
    length = min(map(len, lines))
    at = next((at for at in range(length) if lines[0][at] != lines[1][at]), length)
    words = [f"seed {seed}: runs under two PYTHONHASHSEEDs differ; event {at + 1} is"]
    for each, events in zip((one, other), lines, strict=True):
        event = events[at] if at < len(events) else "none"
        words += [f"under {each.hash_seed}: {event}", replay_command(seed, each.hash_seed, each.simulation)]
    return "\n".join(words)


def run_logged(seed: int, simulation: str = STORE) -> list[str]:
    """Every event as a line; a failure is the last one."""
    lines: list[str] = []
    try:
        runner(simulation)(seed, lines.append)
    except Exception as error:  # noqa: BLE001  # the last event
        lines.append(f"{type(error).__name__}: {error}")
    return lines


def run_many(
    first: int, seeds: int, jobs: int, hash_seeds: tuple[int, int], simulation: str = STORE
) -> Iterator[Batch]:
    """The batches, in the order in which they finish."""
    portions = [range(at, min(at + BATCH, first + seeds)) for at in range(first, first + seeds, BATCH)]
    with ExitStack() as stack:
        free = [
            [stack.enter_context(Elsewhere(hash_seed, simulation)) for hash_seed in hash_seeds]
            for _ in range(min(jobs, len(portions)))
        ]

        def run(portion: range) -> Batch:
            pair = free.pop()
            try:
                return run_twice(portion, *pair)
            finally:
                free.append(pair)

        pool = stack.enter_context(ThreadPoolExecutor(len(free)))
        for future in as_completed([pool.submit(run, portion) for portion in portions]):
            yield future.result()


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.seeds", description=__doc__)
    parser.add_argument(
        "--simulation",
        choices=SIMULATIONS,
        default=STORE,
        help="of the store (default) or of the whole cluster",
    )
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=2000, help="how many")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes at work at once")
    parser.add_argument(
        "--hash-seeds", type=int, nargs=2, default=(0, 1), help="the two PYTHONHASHSEEDs (default: 0 1)"
    )
    parser.add_argument("--log", action="store_true", help="with one seed: every event, as a line")
    options = parser.parse_args(arguments)
    if options.log and options.seeds == 1:
        outcome = runner(options.simulation)(options.first, log=_say)
        _say_counts(outcome.counts)
        _say(
            f"seed {outcome.seed}: {outcome.events} events in {outcome.seconds:.1f} s, digest {outcome.digest}"
        )
        return 0
    ran, again, failed = 0, 0, 0
    counts: Counter[str] = Counter()
    for batch in run_many(
        options.first, options.seeds, options.jobs, tuple(options.hash_seeds), options.simulation
    ):
        ran += batch.ran
        again += batch.again
        counts.update(batch.counts)
        for failure in batch.failures:
            failed += 1
            _say(failure.words)
        sys.stdout.flush()  # a file has the failures before the run ends
        print(f"\r{ran} of {options.seeds} seeds, {failed} failed", end="", file=sys.stderr, flush=True)  # noqa: T201  # progress, for a person
    print(file=sys.stderr)  # noqa: T201  # the end of the line above
    _say_counts(counts)
    _say(f"{ran:12,} seeds ran, {failed} failed; {again:,} had the same digest under another PYTHONHASHSEED")
    return 1 if failed else 0


def _say_counts(counts: Mapping[str, int]) -> None:
    """Print how often each fault was met and each check was made."""
    for name in sorted(counts):
        _say(f"{counts[name]:12,} {name}")


def _say(line: str) -> None:
    sys.stdout.write(line + "\n")


if __name__ == "__main__":
    sys.exit(main())
