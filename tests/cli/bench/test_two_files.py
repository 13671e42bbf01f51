"""``kube bench run BEFORE AFTER``."""

import random
from pathlib import Path

import click
import pytest

from kube.bench.harness import Parser
from kube.bench.reporting import compare
from kube.bench.reporting.results import Row, RunResult
from kube.cli.bench import command, run, sides, turns
from tests.bench.manifests import deployment, save
from tests.cli.bench.test_command import in_a_folder_of_its_own, saved  # noqa: F401  # a fixture
from tests.cli.bench.test_history import exit_status


def save_with_delay(name, delay):
    return str(save(deployment(annotations={"sim.kube-actors.dev/start-delay": delay})).rename(name))


def alternate(rng, slowdown, busy):
    """The first of 12 rows is a start delay, and the others vary by 20 %. One process in ten runs at half speed."""

    def measure(file, delay):
        speed = 2 if rng.random() < 0.1 else 1
        times = [speed * rng.lognormvariate(3, 0.2) for _ in range(12)]
        times[0] += delay
        rows = [Row(str(number), "ms", [each]) for number, each in enumerate(times)]
        return RunResult(benchmark="b", rows=rows, settings={"file": file}, machine={"busy": busy})

    done = []
    while turns.needs_another_turn(done):
        done.append((measure("a", 1000), measure("b", 1000 * slowdown)))
    return len(done), compare.find_regressions(*turns.merge_turns(done))[0]


@pytest.mark.long
@pytest.mark.parametrize("busy", [0.0, 0.6])
def test_equal_files_are_worse_in_at_most_one_of_twenty_tries(busy):
    rng = random.Random(1)
    assert sum(bool(alternate(rng, 1, busy)[1]) for _ in range(200)) <= 10


@pytest.mark.parametrize("busy", [0.0, 0.6])
def test_a_doubled_delay_is_worse_after_five_turns(busy):
    rng = random.Random(1)
    assert all(count == 5 and "0" in worse for count, worse in (alternate(rng, 2, busy) for _ in range(20)))


def test_a_small_change_on_a_busy_machine_has_no_verdict():
    assert alternate(random.Random(1), 1.2, busy=0.6)[1] == []


def build_turns(pairs, busy):
    def measure(file, time):
        rows = [Row("a", "ms", [time])]
        return RunResult(benchmark="b", rows=rows, settings={"file": file}, machine={"busy": busy})

    return [(measure("a", before), measure("b", after)) for before, after in pairs]


def test_equal_times_on_a_busy_machine_have_no_verdict():
    (change,) = compare.compare_rows(*turns.merge_turns(build_turns([(10.0, 10.0)] * 5, busy=0.6)))
    assert change.verdict == "machine busy"


def test_scattered_times_need_another_turn():
    pairs = [(10.0, 30.0), (30.0, 10.0), (10.0, 25.0), (20.0, 10.0), (10.0, 20.0)]
    assert turns.needs_another_turn(build_turns(pairs, busy=0.0))


@pytest.mark.long
def test_the_command_calls_a_longer_start_delay_worse(capfd):
    files = save_with_delay("old.yaml", "500ms"), save_with_delay("new.yaml", "4s")
    assert exit_status("run", files[0], "--count", "2", files[1], "--fail-if-worse") == 1
    printed = capfd.readouterr()
    worse = printed.err.partition("Worse in run/new: ")[2].partition("\n")[0]
    assert "create: copy ready p50" in worse, printed.err
    assert "File before: old.yaml" in printed.out
    assert exit_status("compare", "--fail-if-worse") == 1


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("a --count 3 -n x --yes", ["a --count 3 -n x --yes"]),
        ("--count 3 a b", ["--count 3 a", "--count 3 b"]),
        ("- --yes b --rate=1", ["- --yes --rate=1", "--yes b --rate=1"]),
        ("-nx a -- ./manager b", ["-nx a -- ./manager b"]),
        ("a b -- ./manager", ["a -- ./manager", "b -- ./manager"]),
    ],
)
def test_files_are_found_between_the_options(line, expected):
    assert [" ".join(each) for each in sides.split_by_file(line.split())] == expected


def test_all_options_without_a_value_are_known():
    parser = Parser()
    run.add_options(parser)
    assert {flag for each in parser._actions if each.nargs == 0 for flag in each.option_strings} == {
        *sides.SWITCHES
    }


@pytest.mark.parametrize("more", ["c", "--sweep=count=1,2", "--up=a --up=b", "--against=."])
def test_only_one_thing_is_compared_at_a_time(more):
    with pytest.raises(click.UsageError, match="two"):
        command.main(["run", "a", "b", *more.split()])


def test_a_mistake_in_the_second_file_is_reported_before_the_first_turn(capsys):
    with pytest.raises(click.ClickException, match=r"absent\.yaml"):
        command.main(["run", save_with_delay("old.yaml", "1s"), "absent.yaml"])
    assert "Turn" not in capsys.readouterr().err


def test_separate_runs_of_two_workloads_name_the_command_that_alternates_them():
    before, after = (
        RunResult(benchmark="run/a", rows=[Row("a", "ms", [each] * 3)], settings={"workload": each})
        for each in (1, 2)
    )
    assert compare.compare(before, after).notes[-1].endswith("kube bench run BEFORE.yaml AFTER.yaml")


def test_a_stored_result_in_mb_is_compared_with_one_in_mib():
    before, after = (compare.read(Path(saved(unit, Row("memory", unit, [5] * 3)))) for unit in ("MB", "MiB"))
    assert compare.compare(before, after).summary[1] == ["memory", "5", "5", "MiB", "+0.0 %", "noise"]
