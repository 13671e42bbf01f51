"""The order in which a pool allocates its ports."""

from contextlib import closing

from kube.cri.programs import ports
from tests.models import for_each_seed


@for_each_seed
def test_the_port_that_was_free_longest_comes_first_and_a_busy_one_is_kept_for_later(rng, monkeypatch):
    busy = set()
    # With real probes, other processes on this machine would change the order.
    monkeypatch.setattr(ports, "_is_unused", lambda port: port not in busy)
    with closing(ports.PortPool()) as pool:
        held = [pool.allocate() for _ in range(2 * (ports._BLOCK_SIZE - 1))]
        assert len(set(held)) == len(held)
        free = []
        for _ in range(100):
            if len(free) < 3 or rng.random() < 0.5:
                free.append(held.pop(rng.randrange(len(held))))
                pool.release(free[-1])
            else:
                skipped = free[: rng.randrange(3)]
                busy = set(skipped)
                expected, *free = free[len(skipped) :] + skipped
                assert pool.allocate() == expected
                held.append(expected)
