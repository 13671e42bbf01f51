"""`--rate max`: chooses the rate of each trial, judges it, and names the bottleneck. Does no I/O.

Short trials raise the rate fourfold until one fails, whose throughput estimates the capacity. Only full trials count
as evidence. They start just below the estimate, and close in until a rate that passes and one that fails are within
a tenth of each other. The failing rate is then tried again, because a pause of the machine can fail any trial.

A threshold alone would overstate the capacity: a backlog needs time to exceed it. So a trial also fails if its
times keep growing.
"""

from collections.abc import Generator, Sequence
from math import sqrt

from kube.bench.http.load import BUSY
from kube.bench.reporting.results import RateTrial, figure, percentile
from kube.bench.rows import Measurement

FIRST_RATE = 10.0
LEAST_RATE = 0.5
RAMP = 4
PRECISION = 1.1
LEAST_SECONDS = 10.0
MOST_SECONDS = 60.0
MOST_GROWTH = 0.05
"""The seconds by which times may grow in each second. A rate that is 5 % above the capacity causes this growth."""
SATURATED = 0.97
NEARLY_SATURATED = 0.9
"""On a loaded machine, a server that keeps up can be this busy, because it waits for a processor at each wake-up."""
STARVED = 0.4
"""A process that waits this long for a processor shares it with strangers. Three of our own on two cores wait for a third."""
MACHINE = "the machine"
OPERATOR = "the operator"
CLUSTER = "the cluster"
PROXY = "the operator's proxy"
GENERATOR = "the load generator"


def choose_duration(limit: float) -> float:
    """Returns the seconds of a full trial, for a threshold in seconds."""
    return min(max(5 * limit, LEAST_SECONDS), MOST_SECONDS)


def choose_trials(
    limit: float,
) -> Generator[tuple[float, float], RateTrial, tuple[RateTrial | None, RateTrial]]:
    """Yields a rate and a duration, and is sent the outcome. ``limit`` is the threshold in seconds.

    Returns the best trial that passed, and the one above it that failed.
    """
    seconds = choose_duration(limit)
    rate = FIRST_RATE
    while not (trial := (yield rate, seconds / RAMP)).failure:
        rate *= RAMP
    rate = min(0.95 * trial.throughput, rate)
    passed: RateTrial | None = None
    failed: RateTrial | None = None
    factor = PRECISION
    while True:
        trial = yield max(float(f"{rate:.3g}"), LEAST_RATE), seconds
        if trial.failure and failed and trial.rate == failed.rate:
            return passed, trial
        if trial.failure:
            failed = trial
        else:
            passed = trial
            if failed and failed.rate <= passed.rate:
                failed = None
        if passed and failed:
            rate = _choose_rate_between(passed, failed)
            factor = PRECISION
        else:
            rate = trial.rate * factor if passed else min(trial.rate / factor, 0.95 * trial.throughput)
            factor = min(factor**2, RAMP)


def _choose_rate_between(passed: RateTrial, failed: RateTrial) -> float:
    if failed.rate <= 1.01 * PRECISION * passed.rate:  # rates are rounded
        return failed.rate
    if passed.rate / PRECISION < failed.throughput < failed.rate / PRECISION:  # it shows the capacity
        return max(0.95 * failed.throughput, PRECISION * passed.rate)
    return sqrt(passed.rate * failed.rate)


def measure_growth(due: Sequence[float], times: Sequence[float]) -> float:
    """Compares the first third of the arrivals with the last, by their lower quartiles, which a pause hardly moves."""
    ordered = sorted(zip(due, times, strict=True))
    third = len(ordered) // 3
    if not third:
        return 0.0
    first, last = (percentile([time for _, time in part], 25) for part in (ordered[:third], ordered[-third:]))
    return (last - first) / (ordered[-third][0] - ordered[0][0])


def judge_trial(
    rate: float, seconds: float, latency: float, measurement: Measurement, *, is_met: bool
) -> RateTrial:
    """``latency`` is the value of the threshold's row, in milliseconds."""
    ended = sorted(measurement.ended)
    cut = len(ended) // 10  # the first and the last copies would add their latency to the divisor
    span = ended[-1 - cut] - ended[cut]
    throughput = (len(ended) - 1 - 2 * cut) / span if span else rate
    times = [end - due for due, end in zip(measurement.due, measurement.ended, strict=True)]
    has_backlog = measure_growth(measurement.due, times) > MOST_GROWTH
    trial = RateTrial(rate, seconds, latency, throughput)
    if has_backlog or not is_met:
        trial.failure = "a backlog grows" if is_met else "too slow"
        # A backlog delays the median copy, whereas a pause of the machine reaches only the tail.
        found = _find_bottleneck(measurement, times, 50 if has_backlog else 99)
        trial.bottleneck, trial.evidence, trial.is_lower_bound = found
    return trial


def _find_bottleneck(measurement: Measurement, times: list[float], rank: int) -> tuple[str, str, bool]:
    """A process that waits for a processor is as busy as one that has it. So other load can't hide a bottleneck."""
    total = percentile(times, rank)
    late = percentile(measurement.lateness, rank)
    for name, queued in (("the server", measurement.server_queued), (OPERATOR, measurement.operator_queued)):
        if queued > STARVED:
            return MACHINE, f"{name} waited for a processor for {min(queued, 1):.0%} of the time", True
    if measurement.is_generator_overloaded:
        return GENERATOR, "it had no time to spare", True
    if late > total / 2:
        return GENERATOR, f"it sent requests {figure(1e3 * late)} ms late (p{rank})", True
    if evidence := measurement.blame_proxy(is_paced=True):
        return PROXY, evidence, True
    answer = max(percentile(each, rank) for each in measurement.list_response_times())
    answered = f"a copy took {figure(1e3 * total)} ms, and a request or its event {figure(1e3 * answer)} ms (p{rank})"
    demand = measurement.server_demand
    busy = f"the server was busy for {demand:.0%} of the time"
    if demand > SATURATED or (demand > NEARLY_SATURATED and answer > total / 4):
        return CLUSTER, busy, True
    if measurement.costs is None or answer > total / 2:
        return CLUSTER, answered, True
    if measurement.has_seen_pods and measurement.sample.server is None:
        return f"{OPERATOR} or {CLUSTER}", "the operator may have waited for the cluster to start pods", True
    queued = measurement.operator_queued
    if queued > 1 - BUSY and queued + measurement.operator_running > BUSY:
        return OPERATOR, f"it waited for a processor for {min(queued, 1):.0%} of the time", True
    if (
        measurement.proxy_delay > 1 - BUSY
    ):  # an operator that waits for each response would be faster without it
        return f"{OPERATOR} or its proxy", f"{answered}, but the proxy delayed its writes", True
    if demand > NEARLY_SATURATED:
        return OPERATOR, f"{answered}, but {busy}", True
    return OPERATOR, answered, False


def describe_limit(passed: RateTrial | None, failed: RateTrial) -> str:
    cause = f"At {failed.rate:g}/s, {failed.bottleneck} was the bottleneck: {failed.evidence}"
    if failed.bottleneck == MACHINE:
        return f"no verdict. {cause}"
    if passed is None:
        return f"none. {cause}"
    if failed.is_lower_bound:
        return f"at least {passed.served:g}/s, which is only a lower bound. {cause}"
    return f"{passed.served:g}/s. {cause}"
