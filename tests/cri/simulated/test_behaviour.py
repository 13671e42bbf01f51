"""The annotations of simulated pods."""

import random

import pytest

from kube.cri.simulated.annotation_values import FOREVER
from kube.cri.simulated.behaviour import (
    PREFIX,
    BehaviourError,
    ContainerRunBehaviour,
    default_behaviour,
    has_readiness_annotation,
    resolve_behaviour,
    resolve_pull_behaviour,
    update_behaviour_from_annotations,
    validate_annotation_keys,
)
from kube.cri.simulated.timelines import NumericTimeline, Phase, constant_timeline

PLAIN = ContainerRunBehaviour()


def read(annotations, container="web", attempt=0):
    keyed = {f"{PREFIX}{key}": value for key, value in annotations.items()}
    return resolve_behaviour(keyed, container, attempt, PLAIN, random.Random(1))


def pulls(annotations):
    return resolve_pull_behaviour(
        {f"{PREFIX}{key}": value for key, value in annotations.items()}, random.Random(1)
    )


@pytest.mark.parametrize(
    ("annotations", "changes"),
    [
        ({}, {}),
        ({"start-delay": "1.5s"}, {"start_delay": 1.5}),
        ({"start-delay": "2"}, {"start_delay": 2.0}),
        ({"run-time": "1m"}, {"run_time": 60.0}),
        ({"run-time": "forever"}, {"run_time": FOREVER}),
        ({"run-time": "1s,2s"}, {"run_time": 1.0}),
        ({"exit-code": "3"}, {"exit_code": 3}),
        ({"stop-delay": "500ms", "stop-exit-code": "0"}, {"stop_delay": 0.5, "stop_exit_code": 0}),
        ({"readiness": "false"}, {"readiness": constant_timeline(False)}),
        ({"liveness": "true for 1m, false"}, {"liveness": NumericTimeline((Phase(True, 60), Phase(False)))}),
        ({"exit-code": "SIGKILL, 0"}, {"exit_code": 137}),
        ({"memory-usage": "64Mi"}, {"memory_usage": constant_timeline(64 << 20)}),
        ({"readiness": "true"}, {}),
        ({"readiness-delay": "4s"}, {"ready_after": 4.0}),
        ({"liveness-fail-after": "7s"}, {"live_until": 7.0}),
        ({"startup-delay": "3s"}, {"started_after": 3.0}),
        ({"create-error": "no"}, {"create_error": "no"}),
        ({"termination-message": "bye", "logs": "hi"}, {"termination_message": "bye", "logs": "hi"}),
        ({"exit-code": "3", "exit-code.web": "4", "exit-code.other": "5"}, {"exit_code": 4}),
    ],
    ids=str,
)
def test_each_annotation_sets_its_behavior(annotations, changes):
    assert read(annotations) == ContainerRunBehaviour(**changes)


@pytest.mark.parametrize(("attempt", "code"), [(0, 1), (1, 2), (2, 0), (7, 0)])
def test_each_start_uses_the_next_value_of_a_list_and_then_the_last(attempt, code):
    assert read({"exit-code": "1, 2, 0"}, attempt=attempt).exit_code == code


def test_a_range_is_drawn_from_the_given_rng():
    first, second = read({"run-time": "1s..5s"}), read({"run-time": "1s..5s"})
    assert first == second
    assert 1 <= first.run_time <= 5


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("5 s", 5),
        (" 5S ", 5),
        ("5 seconds", 5),
        ("1 Min", 60),
        ("1m 30s", 90),
        ("1h30m", 5400),
        ("2 days", 172_800),
        ("500MS", 0.5),
        ("250 \N{MICRO SIGN}s", 0.00025),
        (".5", 0.5),
        ("Forever", FOREVER),
        ("NEVER", FOREVER),
        ("9" * 400, FOREVER),
    ],
)
def test_common_duration_notations_are_accepted(text, seconds):
    assert read({"run-time": text}).run_time == seconds


def test_the_shorter_end_of_a_range_takes_the_unit_of_the_longer():
    assert 60 <= read({"run-time": "1..5 minutes"}).run_time <= 300


@pytest.mark.parametrize(("text", "result"), [("False", False), ("no", False), (" TRUE", True), ("on", True)])
def test_common_boolean_notations_are_accepted(text, result):
    assert read({"readiness": text}).readiness.value_at(0) is result


def test_random_values_with_a_seed_depend_only_on_it_and_on_the_container():
    def draw(seed, who, attempt=0):
        keyed = {f"{PREFIX}seed": seed, f"{PREFIX}run-time": "exponential(1m)"}
        return resolve_behaviour(keyed, "web", attempt, PLAIN, random.Random(), who=who).run_time

    assert draw("1", "a") == draw("1", "a")
    assert len({draw("1", "a"), draw("2", "a"), draw("1", "b"), draw("1", "a", 1)}) == 4


@pytest.mark.parametrize(
    ("key", "text", "allowed"),
    [
        ("run-time", "soon", "a duration"),
        ("run-time", "", "a duration"),
        ("run-time", "-1s", "a duration"),
        ("run-time", "5 parsecs", "a duration"),
        ("run-time", "5s..1s", "a duration"),
        ("run-time", "1s..forever", "a duration"),
        ("run-time", "1s,soon", "a duration"),
        ("exit-code", "256", "a number from 0 to 255"),
        ("exit-code", "\N{DEVANAGARI DIGIT ONE}", "a number from 0 to 255"),
        ("exit-code", "1 1 0", "a number from 0 to 255"),
        ("readiness", "maybe", "true or false"),
        ("image-pull-failures", "-1", "a number of times or forever"),
    ],
)
def test_the_error_names_the_value_and_the_allowed_ones(key, text, allowed):
    reader = pulls if key.startswith("image-") else read
    with pytest.raises(BehaviourError) as raised:
        reader({key: text})
    assert str(raised.value).startswith(f'annotation {PREFIX}{key}: "{text}" is not {allowed}')


def test_the_annotation_of_one_container_is_named_whole_and_a_long_value_is_cut():
    with pytest.raises(BehaviourError, match=r'run-time\.web: "x{100}…" is not') as raised:
        read({"run-time.web": "x" * 5000})
    assert len(str(raised.value)) < 300


@pytest.mark.parametrize(
    ("key", "message"),
    [
        ("run-tme", f"{PREFIX}run-tme is unknown: did you mean {PREFIX}run-time?"),
        ("exitCode", f"{PREFIX}exitCode is unknown: did you mean {PREFIX}exit-code?"),
        ("Run_Time.web", f"{PREFIX}Run_Time.web is unknown: did you mean {PREFIX}run-time?"),
        ("zzz", f"{PREFIX}zzz is unknown: the known keys are start-delay, "),
        ("exit-code.wbe", f'{PREFIX}exit-code.wbe: the pod has no container "wbe", but web, proxy'),
        ("image-pull-delay.web", f"{PREFIX}image-pull-delay is for the whole pod"),
    ],
)
def test_an_unknown_key_is_an_error_that_names_the_nearest(key, message):
    with pytest.raises(BehaviourError) as raised:
        validate_annotation_keys({"team": "a", PREFIX + key: "1"}, ("web", "proxy"))
    assert message in str(raised.value)


def test_every_known_key_is_fine():
    validate_annotation_keys(
        {f"{PREFIX}run-time": "1", f"{PREFIX}readiness.web": "no", "other.io/x": ""}, ("web",)
    )


@pytest.mark.parametrize(
    ("kind", "policy", "run_time"),
    [
        ("init", "Always", 0.0),
        ("sidecar", "Never", FOREVER),
        ("regular", "Always", FOREVER),
        ("regular", "OnFailure", 1.0),
        ("regular", "Never", 1.0),
    ],
)
def test_only_init_containers_exit_unless_success_is_assumed(kind, policy, run_time):
    assert default_behaviour(kind, policy, assume_success=True).run_time == run_time
    assert default_behaviour(kind, policy).run_time == (0.0 if kind == "init" else FOREVER)


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [
        ({}, (0.0, 0, False)),
        ({"image-pull-delay": "2s"}, (2.0, 0, True)),
        ({"image-pull-failures": "3"}, (0.0, 3, True)),
        ({"image-pull-failures": "forever"}, (0.0, FOREVER, True)),
    ],
    ids=str,
)
def test_annotations_script_image_pulls(annotations, expected):
    pull = pulls(annotations)
    assert (pull.delay, pull.failures, pull.absent) == expected


def test_readiness_is_checked_only_if_an_annotation_sets_it():
    assert has_readiness_annotation({f"{PREFIX}readiness-delay": "1s"}, "web")
    assert has_readiness_annotation({f"{PREFIX}readiness.web": "false"}, "web")
    assert not has_readiness_annotation({f"{PREFIX}readiness.web": "false"}, "other")
    assert not has_readiness_annotation({"readiness": "false"}, "web")


def test_other_annotations_change_only_their_own_values():
    before = {f"{PREFIX}run-time": "1s..1h", f"{PREFIX}exit-code": "3"}
    chance = random.Random(1)
    old = resolve_behaviour(before, "web", 0, PLAIN, chance)
    new = update_behaviour_from_annotations(
        old, PLAIN, before, {f"{PREFIX}run-time": "1s..1h"}, container="web", attempt=0, chance=chance
    )
    assert (new.run_time, new.exit_code) == (old.run_time, 0)
    assert (
        update_behaviour_from_annotations(
            new, PLAIN, before, before, container="web", attempt=0, chance=chance
        )
        is new
    )
