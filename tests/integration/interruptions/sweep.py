"""Interrupts an operation at each iteration of the event loop in turn, on virtual time.

@at_each_iteration
async def test_a_cancelled_write_leaves_nothing(interrupt):
    task = await interrupt(write())  # or interrupt(write(), owner.stop), or interrupt(write(), other_write)
    assert ...
"""

import asyncio
import inspect
from functools import partial, wraps
from itertools import count

from kube.simulation.loop import VirtualTimeLoop
from tests.leftovers import leaving_nothing

_TIMEOUT_SECONDS = 600


class _Interrupting:
    def __init__(self, iteration):
        super().__init__()
        self._iteration = iteration
        self._planned = {}
        self._iterations = 0
        self.interruption = None

    async def interrupt(self, operation, action=None):
        """Runs a coroutine, and at this run's iteration calls ``action``, which may be async. The default
        cancels the coroutine. Returns its task when both have ended, and raises their errors.

        In the last run, the operation ends first, and ``action`` is called afterwards.
        """

        async def act():
            if inspect.isawaitable(result := (action or task.cancel)()):
                await result

        task = self.create_task(operation)
        self._planned[self._iterations + self._iteration] = task, act
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            await asyncio.wait([task])
            await (self.interruption or act())
        if not task.cancelled():
            task.result()
        return task

    def _run_once(self):
        task, act = self._planned.pop(self._iterations, (None, None))
        self._iterations += 1
        if task is not None and not task.done():
            self.interruption = self.create_task(act())
            self._due.rotate(1)  # ahead of the tasks that the previous iteration has woken
        super()._run_once()


class _VirtualLoop(_Interrupting, VirtualTimeLoop):
    pass


class _RealLoop(_Interrupting, asyncio.SelectorEventLoop):
    _due = property(lambda self: self._ready)


def at_each_real_iteration(test):
    """For code that needs real sockets. Its iterations may differ from run to run."""
    return at_each_iteration(test, _RealLoop)


def at_each_iteration(test, loop_class=_VirtualLoop):
    """Repeats an async test, whose first argument is ``interrupt``. No run may leave a task, a timer or an unhandled error."""

    async def run_once(loop, fixtures):
        errors = []
        loop.set_exception_handler(lambda _, context: errors.append(context))
        async with leaving_nothing():
            await test(loop.interrupt, **fixtures)
        assert not errors, errors

    @wraps(test)
    def sweep(**fixtures):
        for iteration in count():
            try:
                with asyncio.Runner(loop_factory=partial(loop_class, iteration)) as runner:
                    loop = runner.get_loop()
                    runner.run(run_once(loop, fixtures))
            except BaseException as error:
                error.add_note(f"The interruption came after {iteration} iterations.")
                raise
            if loop.interruption is None:
                break
        assert iteration > 1, "the operation never waits, so nothing was interrupted"

    sweep.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    return sweep
