"""Replicas that repeat what another one in their process has applied."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kube.store.requests import OptimisticPut
from tests.store.state_machines import REQUESTS, allowed, machine, same_snapshot


@pytest.mark.long
@given(st.lists(st.tuples(REQUESTS.filter(allowed), st.booleans()), max_size=30), st.integers(1, 5))
@settings(max_examples=150, deadline=None)
def test_a_replica_that_follows_another_one_in_its_process_has_the_same_state(
    requests: list, at_once: int
) -> None:
    leader, follower = machine(), machine()
    follower.kv.twins = leader.kv.live
    late = []
    for drawn, is_aimed in requests:
        request = drawn
        if isinstance(drawn, OptimisticPut) and is_aimed and (kv := leader.kv.live.get(drawn.key)):
            request = msgspec.structs.replace(drawn, mod_revision=kv.mod_revision)
        leader.apply(request)
        late.append(request)
        if len(late) == at_once:
            for each in late:
                follower.apply(each)
            late.clear()
    for each in late:
        follower.apply(each)
    assert same_snapshot(leader, follower)
    assert (leader.kv.size, leader.kv.size_in_use) == (follower.kv.size, follower.kv.size_in_use)
    assert leader.kv.older == follower.kv.older
