"""The tracing of a component that runs in a process of its own."""

from contextlib import AsyncExitStack

from kube.base.cause import CauseFactory
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.tracing.options import TracingOptions


def create_cause_factory(options: TracingOptions | None, clock: Clock, stack: AsyncExitStack) -> CauseFactory:
    """Returns the factory that creates a standalone component's trace contexts. If tracing is on, spans are
    exported until ``stack`` is closed.
    """
    if options is None:
        return CauseFactory()
    from kube.tracing.tracing import ClusterTracing  # noqa: PLC0415  # lazy import: tracing is rarely enabled

    traces = ClusterTracing(options, clock, SeededRandom.system(), Metrics())
    stack.push_async_callback(traces.aclose)
    return traces.causes
