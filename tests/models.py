"""Seeded property tests, which compare a queue, timer, lease or paged reader with a small model."""

import asyncio
import inspect
import os
import random
from functools import wraps

from kube.simulation.loop import run
from tests.leftovers import leaving_nothing


def list_seeds():
    return range(int(os.environ.get("MODEL_SEEDS", "10")))


def for_each_seed(test):
    """Repeats a test whose first argument is ``rng``. An async one runs on virtual time, and must leave nothing."""

    @wraps(test)
    def run_seeds(**fixtures):
        for seed in list_seeds():
            try:
                if inspect.iscoroutinefunction(test):
                    run(leaving_nothing()(test)(random.Random(seed), **fixtures))
                else:
                    test(random.Random(seed), **fixtures)
            except BaseException as error:
                error.add_note(f"The seed was {seed}.")
                raise

    run_seeds.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    return run_seeds


def now():
    return asyncio.get_running_loop().time()


def respond_late(request, get_delay):
    """Wraps an async function, so that it takes effect at once, but returns later."""

    async def call(*arguments, **options):
        response = await request(*arguments, **options)
        await asyncio.sleep(get_delay())
        return response

    return call
