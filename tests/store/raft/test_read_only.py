from kube.store.raft.quorum import MajorityConfig
from kube.store.raft.read_only import ReadIndexQueue
from tests.models import for_each_seed


@for_each_seed
def test_reads_are_released_in_order_when_a_majority_has_confirmed_their_round_or_a_later_one(rng):
    queue, voters = ReadIndexQueue(), MajorityConfig(range(1, 6))
    waiting, confirmed = [], dict.fromkeys(range(2, 6), 0)
    for number in range(1, 50):
        waiting.append(queue.add(1, number, number, leader=1))
        assert queue.last_heartbeat_round == number
        follower, late_round = rng.randint(2, 5), number - rng.randrange(4)
        confirmed[follower] = max(confirmed[follower], late_round)
        released = [each for each in waiting if each <= sorted(confirmed.values())[-2]]
        assert [read.context for read in queue.acknowledge(follower, late_round, voters)] == released
        del waiting[: len(released)]
