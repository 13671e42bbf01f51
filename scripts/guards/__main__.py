"""Draws guards from the source, removes each in a copy, and lists those that no test misses.

It removes a condition, drops a keyword argument or an element of a key, or replaces a namespace by default or by all
namespaces. A guard whose removal changes nothing goes into scripts/guards/equivalent.tsv, with the reason.

The tests first run once, to find those in which a guard makes a difference. Only these run again without it.
General mutation tools negate a condition instead, which almost any test notices.

Without its guard, code may delete files or signal processes that it should leave alone. So run this in a container.
"""

import argparse
import os
import random
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from scripts.guards import switch
from scripts.guards.judge import CAUGHT, Judge
from scripts.guards.mutations import KINDS, Guard, find_guards, instrument, list_lines, run_git


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make guards", description=__doc__)
    parser.add_argument("paths", nargs="*", default=["kube"], help="the files or folders to draw from")
    parser.add_argument("--since", metavar="COMMIT", help="draw only from the lines that have changed since")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=60)
    parser.add_argument("--budget", type=float, default=60, help="the seconds of tests for each guard")
    parser.add_argument("--jobs", type=int, default=3, help="the number of tests that run at a time")
    parser.add_argument("--resume", action="store_true", help="skip guards that an earlier run caught")
    parser.add_argument(
        "--tests", nargs=argparse.REMAINDER, default=[], help="pytest's arguments; by default all tests"
    )
    return parser.parse_args()


def update_copy(copy: Path, guards: Sequence[Guard]) -> None:
    """Writes only the files that differ, so that the others keep their bytecode."""
    paths = map(Path, run_git("ls-files", "--cached", "--others", "--exclude-standard").splitlines())
    originals = {path: path for path in paths if path.is_file()}
    originals[Path("guard_switch.py")] = Path(switch.__file__)
    for path in list(copy.rglob("*.py")):
        if path.relative_to(copy) not in originals:
            path.unlink()
    instrumented = {each.path for each in guards}
    for path, original in originals.items():
        target, content = copy / path, original.read_bytes()
        if path in instrumented:
            content = instrument(content, [each for each in guards if each.path == path], copy)
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
            target.chmod(original.stat().st_mode)


def read_equivalent_guards() -> dict[str, str]:
    """Maps the names of guards to the reasons why their removal changes nothing."""
    lines = Path(__file__).with_name("equivalent.tsv").read_text(encoding="utf-8").splitlines()
    return dict(line.split("\t") for line in lines if not line.startswith("#"))


def main() -> None:
    options = parse_arguments()
    equivalent = read_equivalent_guards()
    population = [
        guard
        for name, lines in list_lines(options.paths, options.since).items()
        if name.endswith(".py")
        for guard in find_guards(Path(name), Path(name).read_bytes(), options.kinds)
        if guard.node.lineno in lines and guard.name not in equivalent
    ]
    drawn = random.Random(options.seed).sample(population, min(options.count, len(population)))
    if not drawn:
        sys.exit("There is no guard in these files: check the paths and --since.")
    drawn.sort(key=lambda each: (each.path, each.node.lineno))
    copy, history = Path(".cache/guards/copy").absolute(), Path(".cache/guards/caught").absolute()
    caught = set(history.read_text().split()) if options.resume and history.exists() else set()
    pending = [each for each in drawn if each.key not in caught]

    def report(guard: Guard, outcome: str) -> None:
        if outcome == CAUGHT:
            caught.add(guard.key)
            with history.open("a") as file:
                print(guard.key, file=file)
        else:
            print(f"{guard}: {outcome}", flush=True)  # noqa: T201  # the script's output

    update_copy(copy, pending)
    os.chdir(copy)
    os.environ["PYTHONPATH"] = sys.path[0] = str(copy)
    # With the default capture, the forks would share one file.
    arguments = ["-qq", "--capture=sys", "--tb=native", "-p", "no:cacheprovider", *options.tests]
    if pytest.main(arguments, [Judge(pending, report, options.budget, options.jobs)]):
        sys.exit("The tests did not all run: check the arguments after --tests.")
    count = sum(each.key in caught for each in drawn)
    print(f"{count} of {len(drawn)} caught; seed {options.seed}, drawn from {len(population)}")  # noqa: T201  # the script's output
    sys.exit(count < len(drawn))


if __name__ == "__main__":
    main()
