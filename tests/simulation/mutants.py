"""Planted bugs: small mutations of the store and of the whole cluster, which the simulations must find.

``python -m tests.simulation.mutants`` (``make mutants``) searches for seeds that find each bug and records
them in mutants.tsv. test_mutants.py replays those. The tables are in ``store_mutants.py`` and
``cluster_mutants.py``.
"""

import argparse
import os
import sys
from collections.abc import Iterable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor, as_completed
from functools import cache
from multiprocessing import get_context
from multiprocessing.context import BaseContext
from pathlib import Path

from tests.simulation import cluster_mutants, store_mutants
from tests.simulation.outcome import STORE
from tests.simulation.planting import Mutant, hunt
from tests.simulation.seeds import hash_seed_of_processes

RECORDED = Path(__file__).with_name("mutants.tsv")
LIMITS = {STORE: 2000, "cluster": 100}
"""Each bug must be found by a seed up to this one."""
PRELOADED = (
    "kube.apiserver.server",
    "kube.actors.controller",
    "kube.actors.elected",
    "kube.kubelet.server.streams",
    "tests.simulation.cluster.witness",
    "kube.store.wal.syncer",
)
"""Most of what a run imports, and no module with a planted bug. One process imports it for all others."""
MUTANTS = (*store_mutants.MUTANTS, *cluster_mutants.MUTANTS)
BY_NAME = {mutant.name: mutant for mutant in MUTANTS}


def recorded() -> dict[str, list[int]]:
    """The recorded seeds of each mutant."""
    lines = RECORDED.read_text().splitlines()
    return {
        name: [int(seed) for seed in seeds.split()]
        for name, seeds, *_ in (line.split("\t") for line in lines if not line.startswith("#"))
    }


@cache
def processes() -> BaseContext:
    """Starts the process that all others are forked from. Call this before there are threads."""
    context = get_context("forkserver")
    context.set_forkserver_preload(list(PRELOADED))
    with hash_seed_of_processes(0), ProcessPoolExecutor(1, context) as first:
        first.submit(int).result()
    return context


def attempt(mutant: Mutant, seeds: Iterable[int]) -> tuple[int, str] | None:
    """Look for the mutant in a new process. Returns the seed that has found it, and its message."""
    with ProcessPoolExecutor(1, processes()) as process:
        return process.submit(hunt, mutant, list(seeds)).result()


def search(mutant: Mutant, wanted: int, limit: int) -> tuple[list[int], str]:
    """Up to ``wanted`` seeds that find the mutant, and the message of the first one. The recorded ones are tried first."""
    found: list[int] = []
    said = ""
    left = list(
        dict.fromkeys([*recorded().get(mutant.name, ()), *range(mutant.step, limit + 1, mutant.step)])
    )
    while len(found) < wanted and (hit := attempt(mutant, left)):
        seed, words = hit
        said = said or words
        found.append(seed)
        del left[: left.index(seed) + 1]
    return found, said


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.mutants", description=__doc__)
    parser.add_argument("names", nargs="*", help="mutants, or a simulation: store, cluster; all by default")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--limit", type=int, help=f"the last seed to try (default: {LIMITS})")
    parser.add_argument("--record", action="store_true", help="write mutants.tsv")
    parser.add_argument("--wanted", type=int, default=1, help="seeds to find for each")
    options = parser.parse_args()
    names = options.names or list(BY_NAME)
    mutants = [each for each in MUTANTS if each.name in names or each.simulation in names]
    missed = 0
    processes()
    with ThreadPoolExecutor(options.jobs) as pool:
        searches = {
            pool.submit(search, each, options.wanted, options.limit or LIMITS[each.simulation]): each
            for each in mutants
        }
        for done in as_completed(searches):
            mutant, (seeds, said) = searches[done], done.result()
            sys.stdout.write(f"{mutant.name}: {seeds or 'NOT FOUND'} {said}\n")
            sys.stdout.flush()
            missed += not seeds
            if options.record and seeds:
                _record(mutant.name, seeds)
    sys.stdout.write(f"{len(mutants) - missed} of {len(mutants)} found\n")
    return 1 if missed else 0


def _record(name: str, seeds: list[int]) -> None:
    known = {**recorded(), name: seeds}
    lines = ["# mutant, and seeds that find it; written by tests/simulation/mutants.py --record\n"]
    lines += [f"{each.name}\t{' '.join(map(str, known.get(each.name, [])))}\n" for each in MUTANTS]
    new = RECORDED.with_suffix(".new")  # searches read the file meanwhile
    new.write_text("".join(lines))
    new.replace(RECORDED)


if __name__ == "__main__":
    sys.exit(main())
