import asyncio

from kube.base.cause import CURRENT, MAX_DEPTH, Cause, CauseFactory, because


def test_a_cause_names_its_chain_up_to_the_root():
    causes = CauseFactory()
    request = causes.create_root_cause("POST pods")
    bound = causes.create_cause("PodBound", request)
    assert [cause.name for cause in bound.iter_self_and_ancestors()] == ["PodBound", "POST pods"]
    assert str(bound) == "PodBound[c2] < POST pods[c1]"


def test_a_new_cause_hangs_below_the_current_one():
    causes = CauseFactory("x")
    with because(causes.create_root_cause("timer")) as timer:
        assert CURRENT.get() is timer
        assert causes.create_cause("tick") == Cause("x2", "tick", timer, 1)
        with because(None):
            assert causes.create_cause("other").parent is None
    assert CURRENT.get() is None


def test_two_cause_sources_number_their_causes_alike():
    first, second = CauseFactory(), CauseFactory()
    assert (
        [first.create_root_cause("a").id for _ in range(3)]
        == [second.create_root_cause("b").id for _ in range(3)]
        == ["c1", "c2", "c3"]
    )


def test_an_endless_chain_stays_short_and_keeps_its_root():
    causes = CauseFactory()
    cause = root = causes.create_root_cause("apply")
    for _ in range(10 * MAX_DEPTH):
        cause = causes.create_cause("reconcile", cause)
        chain = list(cause.iter_self_and_ancestors())
        assert len(chain) <= MAX_DEPTH + 1
        assert chain[-1] is root


async def test_tasks_inherit_the_cause_of_whoever_starts_them():
    async def read():
        return CURRENT.get()

    causes = CauseFactory()
    with because(causes.create_root_cause("apply")) as cause:
        task = asyncio.create_task(read())
    assert await task is cause
