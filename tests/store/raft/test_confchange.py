"""Configurations and their changes: dissertation §4."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.store.raft.confchange import ConfChangeError, compute_new_conf
from kube.store.raft.messages import (
    ConfChange,
    ConfChangeSingle,
    ConfChangeType,
    ConfState,
)
from tests.store.raft.properties import overlap
from tests.store.raft.scenario_text import CHANGES

SINGLES = st.builds(ConfChangeSingle, st.sampled_from(ConfChangeType), st.integers(0, 6))
CONF_CHANGES = st.builds(ConfChange, st.lists(SINGLES, max_size=4).map(tuple))


def change(text: str) -> ConfChange:
    """``v1 l2 r3``: voter, learner, removed."""
    return ConfChange(tuple(ConfChangeSingle(CHANGES[each[0]], int(each[1:])) for each in text.split()))


@pytest.mark.parametrize(
    ("before", "text", "after"),
    [
        pytest.param(ConfState((1,)), "v2", ConfState((1, 2)), id="a voter"),
        pytest.param(ConfState((1,)), "l2", ConfState((1,), (2,)), id="a learner"),
        pytest.param(ConfState((1,), (2,)), "v2", ConfState((1, 2)), id="a promotion"),
        pytest.param(ConfState((1, 2)), "l2", ConfState((1,), (2,)), id="a demotion"),
        pytest.param(ConfState((1, 2)), "r2", ConfState((1,)), id="a voter removed"),
        pytest.param(ConfState((1,), (2,)), "r2", ConfState((1,)), id="a learner removed"),
        pytest.param(ConfState((1,)), "r9", ConfState((1,)), id="a stranger removed"),
        pytest.param(ConfState((1,)), "v0", ConfState((1,)), id="nobody"),
        pytest.param(ConfState((1,)), "u1", ConfState((1,)), id="an update"),
        pytest.param(ConfState((1,), (2,)), "l2", ConfState((1,), (2,)), id="a learner again"),
        pytest.param(ConfState(), "v1", ConfState((1,)), id="the first voter"),
        pytest.param(ConfState((1, 2), (3,)), "r3 l4", ConfState((1, 2), (4,)), id="several learners"),
        pytest.param(ConfState((1, 2)), "r2 v2", ConfState((1, 2)), id="the last word counts"),
    ],
)
def test_configuration_changes_are_applied(before: ConfState, text: str, after: ConfState) -> None:
    assert compute_new_conf(before, change(text)) == after


@pytest.mark.parametrize(
    ("before", "wanted", "reason"),
    [
        pytest.param(ConfState((1,)), change("v2 v3"), "more than one", id="two voters at once"),
        pytest.param(ConfState((1, 2)), change("r2 v3"), "more than one", id="a voter replaced"),
        pytest.param(ConfState((1,)), change("r1"), "no voter", id="the last voter removed"),
        pytest.param(ConfState((1,), (2,)), change("l1"), "no voter", id="the last voter demoted"),
    ],
)
def test_impossible_changes_are_refused(before: ConfState, wanted: ConfChange, reason: str) -> None:
    with pytest.raises(ConfChangeError, match=reason):
        compute_new_conf(before, wanted)


@given(st.lists(CONF_CHANGES, max_size=12))
def test_any_sequence_keeps_configurations_sound(changes: list[ConfChange]) -> None:
    conf = ConfState((1, 2, 3))
    for each in changes:
        try:
            after = compute_new_conf(conf, each)
        except ConfChangeError:
            continue
        assert after.voters
        assert set(after.learners).isdisjoint(after.voters)
        assert all(list(group) == sorted(set(group)) for group in (after.voters, after.learners))
        assert overlap(conf, after)
        conf = after
