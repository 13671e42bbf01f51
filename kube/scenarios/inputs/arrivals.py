"""Computes the times at which a workload's objects are created. Does no I/O."""

from collections.abc import Iterable, Iterator
from math import inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.base.chance import SeededRandom
from kube.scenarios.inputs.definition import Arrivals


class TracePodBatch(Struct, frozen=True, kw_only=True, gc=False):
    """A row of a trace: ``count`` pods with the given resource requests, each running for ``duration`` seconds."""

    at: float
    duration: float | None = None
    requests: dict[str, str] = {}
    count: int = 1
    priority: int | None = None


SINGLE_ARRIVAL_AT_START: Final = TracePodBatch(at=0.0)
"""The default for a workload without an ``arrivals`` field: one copy, created at time 0."""


def generate_arrivals(
    given: Arrivals | None, tasks: Iterable[TracePodBatch], end: float, rng: SeededRandom
) -> Iterator[TracePodBatch]:
    """Yields the times before ``end`` at which a workload's pods are submitted, in order. ``tasks`` holds the
    rows of the workload's trace file, if it has one.
    """
    if given is None:
        yield SINGLE_ARRIVAL_AT_START
        return
    end = min(end, inf if given.until is None else given.until)
    if given.poisson is not None:
        at = given.begin + rng.expovariate(given.poisson)
        while at < end:
            yield TracePodBatch(at=at)
            at += rng.expovariate(given.poisson)
    elif given.burst is not None:
        at = given.begin
        while at < end:
            yield TracePodBatch(at=at, count=given.burst)
            at += given.every or inf
    else:
        for task in tasks:
            at = task.at + given.begin
            if at >= end:
                return
            yield replace(task, at=at)
