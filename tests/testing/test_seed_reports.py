from types import SimpleNamespace

import pytest

from kube.testing.seed_reports import identify_failure, show_each_failure_once


def fail_in_library(line):
    try:
        exec(compile("\n" * line + "raise OSError", "site-packages/library.py", "exec"))
    except OSError as error:
        return error


@pytest.mark.parametrize(
    ("first", "second", "are_equal"),
    [
        (OSError("web-g784v is gone after 1.5 s"), OSError("web-b2x9z is gone after 2 s"), True),
        (OSError("refused"), OSError("reset"), False),
        (AssertionError("assert 'tea' == 'milk'"), AssertionError("assert 'tea' == 'rum'"), True),
        (AssertionError("assert 502 == 200"), AssertionError("assert 404 == 200"), False),
        (ExceptionGroup("", [OSError()]), ExceptionGroup("", [KeyError()]), False),
        (fail_in_library(1), fail_in_library(2), True),
    ],
)
def test_failures_are_equal_if_they_differ_only_in_details_of_the_seed(first, second, are_equal):
    assert (identify_failure("a[seed1]", 1, first) == identify_failure("a[seed2]", 2, second)) == are_equal


def test_only_a_repeated_failure_lists_its_seeds():
    reports = [SimpleNamespace(kube_seed=seed, kube_failure=seed % 2, sections=[]) for seed in range(3)]
    with show_each_failure_once({"failed": reports}):
        assert [each.sections for each in reports] == [[("2 seeds fail in this way", "0, 2")], []]
    assert len(reports) == 3
