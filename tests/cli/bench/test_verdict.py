"""How often a comparison of ``kube bench`` is wrong, and which rows it judges."""

import random
import subprocess
import sys

import pytest

from kube.bench.reporting import busy, compare
from kube.bench.reporting.results import GENERATOR_CHART, SERVER_CHART, Row, RunResult
from kube.bench.reporting.significance import t_tail
from kube.cli.bench import turns
from tests.cli.bench.test_command import LINUX, QUIET


def noisy_run(rng, slowdown=1.0):
    """25 rows with 5 % of noise. One process in ten runs at half speed. Only the first row has the slowdown."""
    drift = rng.gauss(1, 0.03) * (2 if rng.random() < 0.1 else 1)
    means = [slowdown * drift] + [drift] * 24
    rows = [
        Row(str(number), "ms", [mean * rng.gauss(1, 0.05) for _ in range(5)])
        for number, mean in enumerate(means)
    ]
    return RunResult(benchmark="b", rows=rows)


def alternate(rng, slowdown=1.0):
    done = []
    while turns.needs_another_turn(done):
        done.append((noisy_run(rng), noisy_run(rng, slowdown)))
    return turns.merge_turns(done)


def verdicts(before, after):
    return [each.verdict for each in compare.compare_rows(before, after)]


@pytest.mark.parametrize(
    ("t", "freedom", "tail"), [(12.706, 1, 0.025), (4.604, 4, 0.005), (2.262, 9, 0.025), (-1.697, 30, 0.95)]
)
def test_the_t_distribution_has_its_tabulated_values(t, freedom, tail):
    assert t_tail(t, freedom) == pytest.approx(tail, rel=1e-3)


@pytest.mark.long
@pytest.mark.parametrize(
    "measure", [alternate, lambda rng: (noisy_run(rng), noisy_run(rng))], ids=["by turns", "separate"]
)
def test_at_most_one_in_twenty_comparisons_of_unchanged_code_finds_a_change(measure):
    rng = random.Random(1)
    assert sum(not {"better", "worse"}.isdisjoint(verdicts(*measure(rng))) for _ in range(60)) <= 3


@pytest.mark.long
def test_alternating_runs_find_a_slowdown_of_a_fifth_in_nine_of_ten():
    rng = random.Random(1)
    assert sum(verdicts(*alternate(rng, 1.2))[0] == "worse" for _ in range(30)) >= 27


def scaled(factor, **fields):
    return RunResult(
        benchmark="b", rows=[Row("processor time", "s", [factor * each for each in QUIET], **fields)]
    )


def test_a_change_that_drift_could_explain_has_no_verdict_and_names_the_command_that_alternates():
    compared = compare.compare(scaled(1), scaled(1.5))
    assert compared.summary[1][-1] == "no verdict"
    assert compared.notes[-1].endswith("kube bench b --against CHECKOUT")


def test_the_generators_rows_have_no_verdict_even_in_results_of_earlier_releases():
    assert verdicts(scaled(1, chart=GENERATOR_CHART), scaled(9, chart=GENERATOR_CHART)) == [""]


def test_a_cluster_whose_processes_are_unknown_can_pass_against_the_own_one():
    own = scaled(1)
    own.rows.append(Row("server CPU", "s", QUIET, chart=SERVER_CHART))
    assert compare.find_regressions(own, scaled(1)) == ([], [])


@LINUX
@pytest.mark.long
def test_the_process_that_serves_the_measured_port_is_not_other_load():
    program = """
import socket, time
listener = socket.create_server(("127.0.0.1", 0))
input(f"{listener.getsockname()[1]}\\n")
while time.process_time() < 0.8: pass
input("\\n")
"""
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as server:
        found = busy.find_cluster_processes(int(server.stdout.readline()))
        assert found == [server.pid]
        with_it = busy.Meter()
        without_it = busy.Meter()
        without_it.exclude(found)
        server.stdin.write(b"\n")
        server.stdout.readline()
        assert without_it.share() < with_it.share()
        server.stdin.write(b"\n")
