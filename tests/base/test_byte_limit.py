from kube.base.byte_limit import MAX_BYTES, UNMEASURED_QUEUE_LENGTH, QueueByteLimitTracker

QUARTER = MAX_BYTES // 4


def test_what_joins_a_short_queue_may_have_any_size():
    limit = QueueByteLimitTracker(int)
    assert not limit.add_items_and_check_over_limit(0, [MAX_BYTES] * 100)
    assert not limit.add_items_and_check_over_limit(100, [1])


def test_items_count_until_they_are_read():
    limit = QueueByteLimitTracker(int)
    assert not limit.add_items_and_check_over_limit(100, [QUARTER] * 4 + [0] * UNMEASURED_QUEUE_LENGTH)
    assert not limit.add_items_and_check_over_limit(UNMEASURED_QUEUE_LENGTH + 3, [QUARTER])
    assert limit.add_items_and_check_over_limit(UNMEASURED_QUEUE_LENGTH + 4, [1])


def test_a_reader_that_has_caught_up_begins_anew():
    limit = QueueByteLimitTracker(int)
    assert not limit.add_items_and_check_over_limit(100, [QUARTER] * 4)
    assert not limit.add_items_and_check_over_limit(0, [0] * 100)
    assert not limit.add_items_and_check_over_limit(100, [QUARTER] * 4)
