"""A container follows a plain command, and ignores any other."""

from math import inf

import pytest

from kube.cri.simulated.plain_commands import CommandEffects, simulate_command

VARIABLES = (("NAME", "web"), ("EMPTY", ""))


def sh(script):
    return ("/bin/sh", "-c", script)


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (("sleep", "300"), CommandEffects(300, 0, ())),
        (("/bin/sleep", "1m", "5"), CommandEffects(65, 0, ())),
        (("sleep", "infinity"), CommandEffects(inf, 0, ())),
        (("pause",), CommandEffects(inf, 0, ())),
        (("/bin/false",), CommandEffects(0, 1, ())),
        (("echo", "a", "$NAME"), CommandEffects(0, 0, ((0, "a $NAME"),))),
        (sh("echo hello; sleep 5; echo $NAME; exit 3"), CommandEffects(5, 3, ((0, "hello"), (5, "web")))),
        (sh("\n  echo 'a; b'\n  # note\n  exit 42\n"), CommandEffects(0, 42, ((0, "a; b"),))),
        (sh("false && echo no; echo yes"), CommandEffects(0, 0, ((0, "yes"),))),
        (sh("echo a && false"), CommandEffects(0, 1, ((0, "a"),))),
        (sh("exit 1; sleep 9; echo b"), CommandEffects(0, 1, ())),
        (sh('echo "[${NAME}]" && :'), CommandEffects(0, 0, ((0, "[web]"),))),
        (sh("echo a#1 'b #2'; exit 3 # it's done"), CommandEffects(0, 3, ((0, "a#1 b #2"),))),
        (sh("sleep 1s;"), CommandEffects(1, 0, ())),
        (sh("trap exit TERM; while true; do sleep 1; done"), CommandEffects(inf, 0, ())),
        (sh("nginx\nuntil false\ndo\n  date\ndone"), CommandEffects(inf, 0, ())),
        (sh("date > log & tail -f log"), CommandEffects(inf, 0, ())),
    ],
)
def test_plain_commands_are_simulated(command, expected):
    assert simulate_command(command, VARIABLES) == expected


ODD = """
    if [ $(expr ${NUMBER} % 2) -ne 0 ]; then
        exit 1
    else
        exit 0
    fi
"""
ONCE = """
    if [[ -r /data/foo-$NUMBER ]]
    then
        exit 0
    else
        touch /data/foo-$NUMBER
        exit 42
    fi
"""


@pytest.mark.parametrize(
    ("script", "number", "expected"),
    [
        (ODD, "3", CommandEffects(0, 1, ())),
        (ODD, "4", CommandEffects(0, 0, ())),
        (ONCE, "7", CommandEffects(0, 42, (), ("/data/foo-7",))),
        ("if [ -f /etc/passwd ]; then exit 1; fi", "1", None),
        ("true &&", "1", None),
        ("true;; true", "1", None),
        ("./true", "1", None),
        (ONCE, "8", CommandEffects(0, 0, ())),
        ("if [ $(( $NUMBER * 2 )) -gt 5 ]; then echo big; fi", "3", CommandEffects(0, 0, ((0, "big"),))),
        ('if [ "$NUMBER" = 3 ]; then sleep 5; fi', "4", CommandEffects(0, 0, ())),
    ],
)
def test_if_branches_are_simulated(script, number, expected):
    assert (
        simulate_command(sh(script), (("NUMBER", number),), frozenset(("/data/", "/data/foo-8"))) == expected
    )


@pytest.mark.parametrize(
    "command",
    [
        ("nginx",),
        ("sleep", "soon"),
        ("sh",),
        ("exit", "1"),
        sh("nginx -g x; exit 1"),
        sh("exit 1; rm x"),
        sh("echo a > file"),
        sh("if [ $RANDOM -gt 5 ]; then exit 1; fi"),
        sh("if [ $(( 5 / 0 )) -gt 5 ]; then exit 1; fi"),
        sh("if grep a b; then exit 1; fi"),
        sh("echo a | cat"),
        sh("echo $(date)"),
        sh("exit $(( $RANDOM / 16384 ))"),
        sh("echo $OTHER"),
        sh("echo '$NAME'"),
        sh("echo 'open"),
        sh("sleep 5 &"),
        sh("while true; do test -e /x && exit 1; sleep 1; done"),
        sh("while test -e /x; do sleep 1; done"),
        sh("echo -n a"),
    ],
)
def test_other_commands_have_no_effect(command):
    assert simulate_command(command, VARIABLES) is None


@pytest.mark.parametrize(
    ("flags", "script", "code"),
    [
        ("-cx", "exit 4", 4),
        ("--login -c --", "exit 4", 4),
        ("-euo pipefail -c", "false; true", 1),
        ("-o errexit -c", "false; true", 1),
        ("-c", "set -ex\nfalse\ntrue", 1),
        ("-ec", "set +e; false; true", 0),
        ("-ec", "false && true; true", 0),
        ("-c", "false &&\n true", 1),
    ],
)
def test_the_exit_code_is_that_of_bash_with_these_options(flags, script, code):
    assert simulate_command(("bash", *flags.split(), script, "name")).exit_code == code
