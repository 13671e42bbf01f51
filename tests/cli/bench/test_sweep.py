"""Sweeps, CSV, and rows that can't be compared."""

import csv
from pathlib import Path
from xml.etree import ElementTree as ET

import click
import pytest

from kube.bench.inputs.plan import Plan
from kube.bench.reporting import compare, page
from kube.bench.reporting.results import Check, Row, RunResult, Sweep, Threshold, as_csv
from kube.cli.bench import command, turns
from kube.cli.bench.sweep import join_results
from tests.cli.bench.test_command import QUIET, in_a_folder_of_its_own, options, saved  # noqa: F401  # a fixture
from tests.cli.bench.test_history import RESULTS, exit_status


@pytest.fixture
def values(monkeypatch):
    """Each run measures ten times its value, and 999 is invalid. Returns the values in the order of their runs."""
    calls = []

    def measure(_python, _name, arguments):
        calls.append(int(arguments[0].partition("=")[2]))
        rows = [Row("a: throughput", "1/s", [10.0 * calls[-1]])]
        return RunResult(
            benchmark="run/w", rows=rows, steps={"a": "1"}, invalid=["overloaded"] if calls[-1] == 999 else []
        )

    monkeypatch.setattr(command, "measure", measure)
    return calls


def test_values_take_turns_and_share_a_table_and_a_plot(values, capsys):
    assert exit_status("run", "failover", "--sweep", "members=1,3,5") == 0
    assert values == [1, 3, 5, 3, 5, 1, 5, 1, 3]
    assert (
        " ".join(capsys.readouterr().out.split())
        == "members=1 members=3 members=5 unit a: throughput 10 30 50 1/s"
    )
    plot = ET.parse(RESULTS / "run-w-by-members.svg").getroot()
    assert len(plot.findall(".//*[@class='sample']")) == 9
    assert {"members", "10", "30", "50"} <= set(plot.itertext())


def test_an_invalid_value_is_not_repeated_and_the_others_keep_their_figures(values, capsys):
    assert exit_status("run", "failover", "--sweep=watchers=999,2", "--turns=2", "-o", "csv") == 3
    printed = capsys.readouterr()
    assert values == [999, 2, 2]
    assert "Invalid: watchers=999: overloaded" in printed.err
    [line] = csv.DictReader(printed.out.splitlines())
    assert (line["row"], line["watchers"], line["median"]) == ("a: throughput", "2", "20.0")
    assert (RESULTS / "run-w-by-watchers.csv").read_text(encoding="utf-8-sig") == printed.out


@pytest.mark.parametrize(
    ("sweep", "message"),
    [
        ("members=1,2", "invalid choice"),
        ("members=1,3 --sweep=count=1,2", "give --sweep once"),
        ("members=3,3", "all differ"),
        ("member=1,3", "varies one of members"),
        ("watchers=10,1,000", "write 1000"),
        ("watchers=1,10001", "from 0 to 10000"),
        ("rate=1,fast", "is not a rate"),
        ("count=1,2000000", "with count=2000000: .*at most"),
        ("nodes=1,99999", "with nodes=99999: .*at most"),
        ("members=1,3 --members=5", "leave that out"),
        ("members=1,3 --up=--replicas=5", "if --up has --replicas"),
        ("members=1,3 --up= --up=", "two clusters"),
        ("members=1,3 --fail-if-worse", "can't be used with"),
    ],
)
def test_a_wrong_value_is_refused_before_the_first_run(values, sweep, message, capsys):
    with pytest.raises((click.ClickException, SystemExit)) as caught:
        command.main(["run", "pod-density", "--sweep", *sweep.split()])
    assert message in capsys.readouterr().err or caught.match(message)
    assert values == []


def test_a_check_that_all_values_share_is_listed_once():
    sweep, check = Sweep("members", ["1", "3"]), Check("holds", "each write was kept")
    results = {label: RunResult(benchmark="b", rows=[], checks=[check]) for label in sweep.labels}
    assert join_results(sweep, results).checks == [check]


@pytest.mark.parametrize(("name", "watchers"), [("churn", [0, 7, 0]), ("pod-density", [7, 7])])
def test_watchers_replace_those_of_the_file_or_go_to_every_step(name, watchers):
    assert [step.watchers for step in Plan(Path(name), watchers=7).steps] == watchers


@pytest.mark.parametrize("name", ["=1+1", "+a", "-a", "@a", '\t=a,"b"'])
def test_a_name_is_no_formula_in_a_spreadsheet(name):
    _, line = csv.reader(as_csv([RunResult(benchmark="b", rows=[Row(name, "ms", [-1.0])])]).splitlines())
    assert line[1:4] == [f"'{name}", "ms", "-1.0"]


def test_the_plot_shows_the_longest_watch_lag_of_a_step_with_faults():
    names = ["b: write pause", *(f"{step}: watch lag {column}" for step in "ab" for column in ("p50", "max"))]
    rows = [Row(f"{name}, members=1", "ms", [1.0]) for name in names]
    plot = page.plot(
        RunResult(benchmark="b", rows=rows, steps={"a": "", "b": ""}, sweep=Sweep("members", ["1", "3"]))
    )
    assert [name for name in names if name in plot] == [
        "b: write pause",
        "a: watch lag p50",
        "b: watch lag max",
    ]


def test_a_misspelled_threshold_names_the_row_that_was_measured():
    result = RunResult(
        benchmark="b",
        rows=[Row("requests: patch pods", "", [1.0])],
        thresholds=[Threshold("requests: patch pod", 2, False)],
    )
    assert result.check_thresholds()[0].text.endswith("did you mean requests: patch pods?")


def test_a_row_that_is_alone_gets_no_bar():
    rows = [Row("a", "MB", [1.0]), Row("b", "ms", [1.0]), Row("c", "ms", [1.0])]
    assert page.page("b", [RunResult(benchmark="b", rows=rows)]).count('class="bar"') == 2
    assert page.plot(RunResult(benchmark="b", rows=rows[:2])) == ""


@pytest.mark.parametrize(
    ("fields", "verdict"), [({"definition": 2}, "redefined"), ({"is_incomplete": True}, "incomplete")]
)
def test_a_redefined_or_incomplete_row_gets_no_verdict(fields, verdict, capsys):
    files = saved("a", Row("x", "ms", QUIET)), saved("b", Row("x", "ms", QUIET, **fields))
    assert exit_status("compare", *files, "--fail-if-worse") == 3
    assert capsys.readouterr().out.split()[-1] == verdict


def test_a_workload_without_faults_has_the_digest_of_stored_results():
    assert Plan(Path("churn")).digest == "ed9cabed11a4"


def test_one_turn_that_lost_a_write_fails_the_whole_even_if_the_machine_was_busy():
    good, bad = (
        RunResult(
            benchmark="b",
            rows=[Row("x", "ms", [1.0])],
            machine={"busy": busy},
            guarantees={"a": Check(outcome, "a")},
        )
        for outcome, busy in (("holds", 0), ("fails", 1))
    )
    merged = turns.merge_turns([(good, good), (bad, good), *[(good, good)] * 5])
    assert compare.compare(*merged).checks == [Check("holds", "a"), Check("fails", "before: a")]


def test_an_operator_takes_the_rates_and_durations_of_a_run():
    given = options("operator", "--rate 120/min --timeout 2m")
    assert (given.rate, given.timeout) == (2, 120)
