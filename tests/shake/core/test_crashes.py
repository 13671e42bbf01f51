"""Which logs show a panic or a traceback."""

import json

import pytest

from kube.shake.core.crashes import find_crashes

INDEX = "index out of range [0] with length 0"
TRACEBACK = (
    'Traceback (most recent call last):\n  File "a.py", line 3, in serve\n    spec["a"]\nKeyError: \'a\'\n'
)
CHAINED = (
    TRACEBACK.replace("KeyError", "OSError")
    + "\nThe above exception was the direct cause of the following exception:\n\n"
)


@pytest.mark.parametrize(
    "line",
    [
        f'ERROR\tObserved a panic\t{{"name": "a", "panic": "{INDEX}", "panicGoValue": "x"}}',
        f'{{"level":"error","msg":"Observed a panic","panic":"{INDEX}"}}',
        f'E0102 panic.go:1] "Observed a panic" panic="{INDEX}"',
        f'E0102 runtime.go:1] Observed a panic: "{INDEX}" (runtime error)',
        f'INFO\tObserved a panic in reconciler: {INDEX}\t{{"name": "a"}}',
        f'ERROR\tReconciler error\t{{"error": "panic: {INDEX} [recovered]"}}',
        f"http: panic serving 127.0.0.1:4000: {INDEX}",
    ],
)
def test_a_panic_is_found_once_whatever_its_numbers(line: str) -> None:
    (crash,) = find_crashes(f"{line}\n{line.replace('[0]', '[7]')}\n")
    assert (crash.type, crash.signature, crash.message) == ("panic", INDEX.replace("0", "N"), INDEX)


@pytest.mark.parametrize(
    "log",
    [
        TRACEBACK * 2,
        TRACEBACK.replace("\n", "\r\n"),
        CHAINED + TRACEBACK,
        json.dumps({"exc_info": TRACEBACK}),
        "".join(f"    | {line}\n" for line in TRACEBACK.splitlines()),
    ],
    ids=["repeated", "Windows", "chained", "JSON", "in a group"],
)
def test_a_traceback_is_found_once(log: str) -> None:
    (crash,) = find_crashes(log)
    assert (crash.type, crash.signature, crash.message) == ("traceback", "KeyError in serve", "'a'")


@pytest.mark.parametrize(
    "log", ['{"recoverPanic": true} no panic', TRACEBACK.replace("'a'", "Address already in use")]
)
def test_other_output_is_no_crash(log: str) -> None:
    assert find_crashes(log) == ()
