"""The help of ``kube up`` begins with one screen of common flags, and has all others in groups."""

import re

from click.testing import CliRunner

from kube.cli.main import kube
from kube.cli.up.command import GROUPS, up


def help_of(*flags: str) -> str:
    return CliRunner().invoke(kube, ["up", *flags], terminal_width=78).output


def test_the_short_help_is_the_first_screen_of_the_long_one() -> None:
    *first, last = help_of("--help").splitlines()
    assert len(first) < 24
    assert help_of("--help", "--all").splitlines()[: len(first)] == first
    assert last == "kube up --help --all shows all options."
    assert help_of("-h") == help_of("--help")


def test_every_flag_is_in_one_group() -> None:
    text = help_of("--all", "--help")
    assert re.findall(r"^(\w.*):$", text, re.MULTILINE) == list(GROUPS)
    flags = re.findall(r"^  (?:-\w, )?(--[a-z\d-]+)", text, re.MULTILINE)
    assert sorted(flags) == sorted(["--help", *(each.opts[0] for each in up.params if not each.hidden)])
    assert flags[-3:] == ["--output", "--log-level", "--help"]
    assert text.partition("\nOutput:")[2].count("\n  -") == 3  # a new flag needs a group
