from kube.base.byte_limit import MAX_BYTES, UNMEASURED_QUEUE_LENGTH, QueueByteLimitTracker
from tests.models import for_each_seed

QUARTER = MAX_BYTES // 4


@for_each_seed
def test_items_count_until_they_are_read_unless_the_queue_has_been_short_since(rng):
    limit, queue = QueueByteLimitTracker(int), []
    for _ in range(200):
        del queue[: rng.choice([0, 1, 2, 7])]
        added = rng.choices([0, 0, 0, 1, QUARTER], k=rng.randint(1, 4))
        is_over = limit.add_items_and_check_over_limit(len(queue), added)
        queue = queue + added if len(queue) > UNMEASURED_QUEUE_LENGTH else [0] * len(queue + added)
        assert is_over == (sum(queue) > MAX_BYTES)
