"""``kube bench`` keeps every result, and compares runs and versions of an operator."""

import itertools
import json
import os
import shlex
import socket
import sys
from pathlib import Path

import click
import msgspec
import pytest

from kube.bench.reporting import compare
from kube.bench.reporting.results import Check, Row, RunResult
from kube.cli.bench import command, turns
from kube.cli.bench.history import check_folder, save_run
from tests.cli.bench.test_command import EXAMPLE, LINUX, QUIET, kubeconfig_of, operator_arguments, saved
from tests.e2e.harness import kube
from tests.platforms import needs

RESULTS = Path("benchmarks/results")
SLOWER = [4 * each for each in QUIET]
OPERATORS = ["operator", "--object", "o.yaml", "--baseline", "'./old one' -v", "--", "./new"]


@pytest.fixture(autouse=True)
def in_a_folder_of_its_own(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def measured(monkeypatch):
    """Replaces the measurements by their sequence numbers, and returns the arguments of each."""
    calls = []

    def measure(_python, name, arguments):
        calls.append(arguments)
        if arguments[-1:] == ["./crashes"] and len(calls) > 4:
            sys.exit(1)
        return RunResult(benchmark=name, rows=[Row("x", "ms", [float(len(calls))])])

    monkeypatch.setattr(command, "measure", measure)
    return calls


def history():
    return [compare.read(path).rows[0].samples for path in sorted((RESULTS / "history").iterdir())]


def exit_status(*arguments):
    try:
        command.main(list(arguments))
    except SystemExit as ending:
        return ending.code
    return 0


@pytest.mark.usefixtures("measured")
def test_every_run_keeps_its_file_and_so_does_a_result_of_an_earlier_release():
    RESULTS.mkdir(parents=True)
    saved(RESULTS / "store-raft.json", Row("x", "ms", [0.5]), benchmark="store/raft")
    for _ in range(3):
        command.main(["store/raft"])
    assert history() == [[0.5], [1], [2], [3]]
    assert compare.read(RESULTS / "store-raft.json").rows[0].samples == [3]


@pytest.mark.usefixtures("measured")
def test_a_result_is_saved_even_if_it_cannot_be_printed(monkeypatch):
    def show(*_):
        raise BrokenPipeError

    monkeypatch.setattr(command, "show", show)
    with pytest.raises(BrokenPipeError):
        command.main(["store/raft"])
    assert history() == [[1]]


@pytest.mark.usefixtures("measured")
def test_compare_takes_the_last_two_runs_of_the_latest_benchmark(capsys):
    with pytest.raises(click.ClickException, match="has no runs: run a benchmark twice"):
        command.main(["compare"])
    for name in ("store/raft", "store/raft", "store/puts"):
        command.main([name])
    with pytest.raises(click.ClickException, match=r"store-puts\.json is the only run"):
        command.main(["compare"])
    command.main(["store/raft"])
    capsys.readouterr()
    command.main(["compare", "-o", "json"])
    assert json.loads(capsys.readouterr().out)["summary"][1][:3] == ["x", "2", "4"]


def test_two_operators_alternate_and_share_one_report(measured):
    command.main(["--turns", "3", *OPERATORS])
    old, new = (["--runs=1", "--object", "o.yaml", "--", *each] for each in (["./old one", "-v"], ["./new"]))
    assert measured == [old, new, new, old, old, new]
    assert history() == [[1, 4, 5], [2, 3, 6]]
    assert all(f"x, {side}" in (RESULTS / "operator.html").read_text() for side in ("before", "after"))


@pytest.mark.usefixtures("measured")
def test_the_completed_turns_are_saved_if_a_later_one_fails():
    assert exit_status(*OPERATORS[:-1], "./crashes") == 1
    assert history() == [[1, 4], [2, 3]]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("store/raft --baseline old", "only be used with an operator"),
        ("store/raft --fail-if-worse", "only be used with --against or --baseline"),
        ("store/raft --turns 3", "--turns can only be used"),
        ("store/raft --up= --up= --turns 3", "--turns can only be used"),
        ("run w --up= --up= --baseline old", "can't be used with two clusters"),
        ("run w --up= --up= --against old", "two sets of --up"),
        ("run w --kubeconfig=a --against old", "starts clusters of its own"),
        ("apiserver/list --kubeconfig a --against old", "starts clusters of its own"),
        ("apiserver/get --kubeconfig=a --against old", "starts clusters of its own"),
        ("run w --against old", "neither a virtual environment"),
        ("run w --up= --up= --up=", "name two clusters"),
        ("run w --up= --context=a --context=b", "name two clusters"),
        ("run w --kubeconfig=a --kubeconfig=b --nodes=1", "only be used without --kubeconfig"),
        ("operator --baseline old --against old -- new", "without --against"),
        ("operator --baseline= -- new", "name both versions"),
        ("operator --baseline old", "name both versions"),
        ("operator --baseline 'old -- new", "No closing quotation"),
    ],
)
@pytest.mark.usefixtures("measured")
def test_a_comparison_needs_two_versions(arguments, message):
    with pytest.raises(click.UsageError, match=message):
        command.main(arguments.split())


@pytest.mark.parametrize(
    ("rows", "fields", "status", "message"),
    [
        ([Row("x", "ms", QUIET)], {}, 0, ""),
        ([Row("x", "ms", [each / 4 for each in QUIET])], {}, 0, ""),
        ([Row("x", "ms", QUIET), Row("y", "ms", SLOWER, is_detail=True)], {}, 0, ""),
        ([Row("x", "ms", SLOWER, is_detail=True)], {}, 3, "no result is on both sides"),
        ([Row("x", "ms", [2 * each for each in QUIET])], {}, 3, "x (drift could explain the change)"),
        ([Row("x", "ms", SLOWER)], {}, 1, "Worse in b: x"),
        ([Row("x", "ms", SLOWER), Row("y", "ms", QUIET)], {}, 1, "No verdict in b: y"),
        ([Row("x", "ms", [10.0])], {}, 3, "x (too few runs)"),
        ([Row("x", "ms", [8.0, 15.0, 12.0, 9.0, 14.0])], {}, 3, "x (its runs vary too much)"),
        ([Row("x", "ms", QUIET)], {"machine": {"busy": 0.5}}, 3, "x (machine busy)"),
        ([Row("x", "ms", QUIET), Row("y", "ms", QUIET)], {}, 3, "y (only one result has it)"),
        ([Row("x", "ms", QUIET)], {"settings": {"count": 2}}, 3, "the options differ in count"),
    ],
)
def test_the_exit_status_is_the_verdict_if_that_is_asked_for(rows, fields, status, message, capsys):
    files = saved("a", Row("x", "ms", QUIET), settings={"count": 1}), saved("b", *rows, **fields)
    assert exit_status("compare", *files) == 0
    assert exit_status("compare", *files, "--fail-if-worse") == status
    printed = capsys.readouterr().err
    assert message in printed
    assert ("Worse" in printed) == (status == 1)


def test_a_request_that_a_run_did_not_make_counts_as_zero():
    without = RunResult(benchmark="b", rows=[Row("all", "per object", [1.0])])
    with_it = msgspec.structs.replace(without, rows=[*without.rows, Row("patch", "per object", [1.0])])
    changes = compare.compare_rows(compare.merged([without] * 5), compare.merged([with_it] * 4 + [without]))
    assert (changes[1].before.samples, changes[1].after.samples) == ([0] * 5, [1, 1, 1, 1, 0])


@pytest.mark.parametrize(
    ("after", "busy", "count", "verdict"),
    [
        (QUIET, [0], 5, "noise"),
        (SLOWER, [0], 5, "worse"),
        ([5.0, 20.0, 20.0, 5.0, 20.0], [0], 40, "no verdict"),
        (QUIET, [0.5, 0, 0], 10, "noise"),
        (QUIET, [0.5], 5, "machine busy"),
    ],
)
def test_turns_are_repeated_while_that_can_give_a_verdict(after, busy, count, verdict):
    done = []
    for old, new, share in zip(*map(itertools.cycle, (QUIET, after, busy)), strict=True):
        if not turns.needs_another_turn(done):
            break
        done.append(
            tuple(
                RunResult(benchmark="b", rows=[Row("x", "ms", [each])], machine={"busy": share})
                for each in (old, new)
            )
        )
    assert (len(done), compare.compare_rows(*turns.merge_turns(done))[0].verdict) == (count, verdict)


def test_the_help_says_how_to_compare_schedulers(capsys):
    command.main(["--help"])
    assert "kube simulate --scheduler-config" in capsys.readouterr().out


@LINUX
@pytest.mark.long
def test_two_real_operators_are_compared(tmp_path):
    old = [sys.executable, str(EXAMPLE / "sites.py")]
    ballast = (
        "import runpy, sys; ballast = b'x' * (100 << 20); runpy.run_path(sys.argv[1], run_name='__main__')"
    )
    options = ["--until", "status.pages=2", "--baseline", shlex.join(old), "--turns", "1", "--fail-if-worse"]
    running = kube(
        tmp_path, "bench", "operator", *operator_arguments(*options, "--", old[0], "-c", ballast, old[1])
    )
    output = running.communicate(timeout=240)[0]
    assert running.returncode == 3, output
    assert "operator: peak memory (too few runs)" in output
    before, after = (
        {row.name: row.median for row in compare.read(RESULTS / name).rows}["operator: peak memory"]
        for name in ("operator-before.json", "operator.json")
    )
    assert after - before > 90


def test_a_result_in_the_format_of_the_first_release_can_be_compared(capsys):
    row = {"name": "x", "unit": "ms", "bar": None, "better": "less", "samples": QUIET}
    first = {"benchmark": "b", "settings": {}, "machine": {"load": [0, 0, 0]}, "packages": {}, "rows": [row]}
    Path("a").write_text(json.dumps(first))
    assert exit_status("compare", "a", saved("b", Row("x", "ms", SLOWER)), "--fail-if-worse") == 1
    assert "+300.0 %" in capsys.readouterr().out


def test_two_contexts_of_one_kubeconfig_alternate(measured):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        kubeconfig_of(f"http://127.0.0.1:{listener.getsockname()[1]}")
        command.main(["run", "w", "--kubeconfig=config", "--context=x", "--context=x", "--turns=1", "--yes"])
    assert measured == [["--runs=1", "w", "--yes", "--kubeconfig=config", "--context=x"]] * 2
    assert len(compare.read(RESULTS / "run.json").rows) == 1


@needs.file_modes
def test_another_checkout_is_also_compared_by_its_total_processor_time(measured):
    Path("bin").mkdir()
    Path("bin/python").write_text("#!/bin/sh\necho 0.12.0\n")
    Path("bin/python").chmod(0o755)
    command.main(["store/raft", "--against=.", "--turns=1"])
    assert measured == [[], []]
    assert compare.read(RESULTS / "store-raft.json").rows[1].name == "processor time of the whole run"


@pytest.mark.parametrize("option", ["--against=a", "--turns=3", "--baseline=a"])
def test_saved_results_cannot_alternate(option, capsys):
    assert exit_status("compare", option) == 2
    assert "belong to a benchmark" in capsys.readouterr().err


def test_a_group_has_one_report(measured):
    command.main(["store"])
    assert len(measured) > 1
    assert [each.name for each in RESULTS.glob("*.html")] == ["store.html"]
    with pytest.raises(click.UsageError, match="there is no benchmark harness"):
        command.main(["harness"])


@pytest.mark.parametrize(
    ("fields", "status", "suffixes"),
    [
        ({"checks": [Check("not checked", "a")]}, 3, ".html .json"),
        ({"invalid": ["why"], "steps": {"a": "1"}}, 3, ".html .json .md"),
        (
            {"rows": [Row(name, "ms", [1]) for name in "xy"], "summary": [["a"], ["b"]]},
            0,
            ".html .json .md .svg",
        ),
    ],
)
def test_the_result_decides_the_exit_status_and_the_files(fields, status, suffixes, monkeypatch, capsys):
    monkeypatch.setattr(command, "measure", lambda *_: RunResult(**{"benchmark": "run", "rows": []} | fields))
    assert exit_status("run", "w") == status
    assert sorted(each.suffix for each in RESULTS.glob("run.*")) == suffixes.split()
    assert "median" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("measure", "status"),
    [(lambda *_: sys.exit(7), 7), (lambda *_: RunResult(benchmark="b", rows=[], invalid=["why"]), 3)],
)
def test_a_failed_or_invalid_turn_is_the_last(measure, status, monkeypatch, capsys):
    monkeypatch.setattr(command, "measure", measure)
    assert exit_status(*OPERATORS) == status
    assert "Turn 2" not in capsys.readouterr().err


def test_the_history_of_a_benchmark_ignores_other_files():
    save_run(RESULTS, "a", "same")
    (RESULTS / "history/notes.json").touch()
    (RESULTS / "b.json").write_text("same")
    save_run(RESULTS, "b", "new")
    assert sorted(each.read_text() for each in RESULTS.glob("history/*-b.json")) == ["new", "same"]


def test_a_folder_without_write_permission_is_refused(monkeypatch):
    monkeypatch.setattr(os, "access", lambda *_: False)  # root may write anywhere
    with pytest.raises(click.ClickException, match="not a folder that you can write to"):
        check_folder(RESULTS)
