"""Compares the log of changes with a plain list, and the sequences that it shares with snapshots with
tuples.
"""

from hypothesis import given, settings
from hypothesis import strategies as st

from kube.store.kv import KeyValue
from kube.store.mvcc.change_log import ChangeLog, FrozenChangeLog


def change(revision: int) -> KeyValue:
    return KeyValue(b"k", b"", revision, revision, 1, 0)


STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("append"), st.integers(1, 4)),
        st.tuples(st.just("append"), st.integers(1, 4)),
        st.tuples(st.just("freeze"), st.just(0)),
        st.tuples(st.just("drop"), st.integers(0, 30)),
    ),
    max_size=30,
)


@given(STEPS)
@settings(max_examples=200, deadline=None)
def test_log_positions_stay_valid_after_old_items_are_dropped(steps: list) -> None:
    log = ChangeLog()
    every: list[KeyValue] = []
    dropped = revision = 0
    frozen: list[tuple[FrozenChangeLog, list[KeyValue]]] = []
    for kind, argument in steps:
        if kind == "append":
            revision += 1 + argument % 2
            for _ in range(argument):  # all changes have the same revision
                every.append(change(revision))
                log.tail.append(every[-1])
        elif kind == "freeze":
            frozen.append((log.immutable_view(), every[dropped:]))
        else:
            dropped = min(len(every), dropped + argument)
            log.drop_changes_before(dropped)
    left = every[dropped:]
    assert list(log) == left
    assert (len(log), log.end_position) == (len(left), len(every))
    assert list(log.iter_range(dropped, log.end_position)) == left
    middle = (dropped + log.end_position) // 2
    assert list(log.iter_range(dropped, middle)) == every[dropped:middle]
    for wanted in range(revision + 2):
        first = next((at for at, kv in enumerate(every) if kv.mod_revision >= wanted), len(every))
        assert log.position_of_revision(wanted) == max(first, dropped)
    for segments, held in frozen:
        assert segments == held


def test_frozen_segments_are_shared_until_they_are_dropped() -> None:
    log = ChangeLog([change(2), change(3)])
    first = log.immutable_view()
    log.tail.append(change(4))
    second = log.immutable_view()
    assert [kv.mod_revision for kv in first] == [2, 3]
    assert [kv.mod_revision for kv in second] == [2, 3, 4]
    assert all(one is other for one, other in zip(first, second, strict=False))


SEGMENTS = FrozenChangeLog([(change(2), change(3)), (), (change(4),), (change(5), change(6))])


def test_segments_equal_any_sequence_with_the_same_items() -> None:
    plain = list(SEGMENTS)
    assert plain == SEGMENTS
    assert FrozenChangeLog([tuple(plain)]) == SEGMENTS
    assert plain[:-1] != SEGMENTS
    assert FrozenChangeLog([tuple(reversed(plain))]) != SEGMENTS
    assert FrozenChangeLog([]) == ()
