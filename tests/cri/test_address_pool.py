from kube.cri.address_pool import AddressPool
from tests.models import for_each_seed


@for_each_seed
def test_the_address_that_has_been_free_the_longest_is_allocated_next(rng):
    pool, free, used = AddressPool(), [f"10.1.2.{number}" for number in range(2, 7)], []
    pool.set_range("10.1.2.0/29")
    for _ in range(50):
        if rng.randrange(5) < len(free):
            used.append(pool.allocate())
            assert used[-1] == free.pop(0)
        else:
            free.append(used.pop(rng.randrange(len(used))))
            pool.release(free[-1])
