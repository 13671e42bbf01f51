"""Checks a result against the scenario's expectations. Does no I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, Literal

from msgspec.structs import replace

from kube.simulation.scenario.inputs.definition import ScenarioExpectation
from kube.simulation.scenario.names import format_name_list
from kube.simulation.scenario.reporting.words import (
    format_approximate_duration,
    format_duration,
    format_money,
    format_percent_floor,
    pluralize,
)
from kube.simulation.scenario.result import Availability, ExpectationResult, Result

Outcome = Literal["holds", "fails", "unchecked"]
EXIT_STATUS: Final[dict[Outcome, int]] = {"holds": 0, "fails": 1, "unchecked": 3}


def overall_outcome(outcomes: Iterable[Outcome]) -> Outcome:
    found = set(outcomes)
    return "fails" if "fails" in found else "unchecked" if "unchecked" in found else "holds"


def check_expectations(
    expectations: Sequence[ScenarioExpectation], names: Sequence[str], result: Result
) -> Iterator[ExpectationResult]:
    """Yields a result for each check in the expectations. ``names`` gives the name of each expectation's
    workload, as it appears in ``result``.
    """
    for expectation, name in zip(expectations, names, strict=True):
        concerned = [
            each
            for each in result.availability
            if name in ("", each.name, each.workload) and any(each.desired_over_time)
        ]
        for check in (
            *_check_replica_expectations(expectation, concerned),
            *_check_cluster_expectations(expectation, result),
        ):
            if check.outcome == "holds" and result.simulated < result.duration:
                yield replace(check, outcome="unchecked", detail="the run was interrupted")
            else:
                yield check


def _check_replica_expectations(
    expectation: ScenarioExpectation, concerned: Sequence[Availability]
) -> Iterator[ExpectationResult]:
    def check_limit(
        limit: str,
        holds: Callable[[Availability], bool],
        badness: Callable[[Availability], float],
        text: Callable[[Availability], str],
    ) -> ExpectationResult:
        what = f"{expectation.workload or 'every workload'}: {limit}"
        if not concerned:
            return ExpectationResult(
                what=what, outcome="unchecked", detail="no replicas were desired at any time"
            )
        failing = [each for each in concerned if not holds(each)]
        shown = sorted(failing, key=badness, reverse=True) or [max(concerned, key=badness)]
        details = [text(each) if len(concerned) == 1 else f"{each.name} {text(each)}" for each in shown]
        return ExpectationResult(
            what=what, outcome="fails" if failing else "holds", detail=format_name_list(details)
        )

    if (ready := expectation.min_ready) is not None:
        yield check_limit(
            f"minReady {ready}",
            lambda each: ready.is_met(each.fewest, each.lowest),
            lambda each: -each.lowest,
            lambda each: (
                f"fell to {format_percent_floor(each.lowest) if ready.endswith('%') else each.fewest}"
                if each.gaps
                else "had no gap"
            ),
        )
    if (downtime := expectation.max_downtime) is not None:
        yield check_limit(
            f"maxDowntime {format_duration(downtime)}",
            # A limit of 0 also forbids an instant with no ready replica. Simulated pods can start instantly,
            # but real pods can't.
            lambda each: (
                each.downtime <= downtime
                and (downtime > 0 or each.lowest > 0)
                and not _wants_replicas_but_none_ready(each)
            ),
            lambda each: each.downtime,
            lambda each: (
                f"was without service for {format_duration(0) if each.lowest else format_approximate_duration(each.downtime)}{' and still is' if _wants_replicas_but_none_ready(each) else ''}"
            ),
        )
    if (recovery := expectation.max_recovery) is not None:
        yield check_limit(
            f"maxRecovery {format_duration(recovery)}",
            lambda each: each.recovery <= recovery and each.ready >= each.desired,
            lambda each: each.recovery,
            lambda each: (
                "did not recover" if each.ready < each.desired else f"took {format_duration(each.recovery)}"
            ),
        )


def _wants_replicas_but_none_ready(each: Availability) -> bool:
    return each.desired > 0 and not each.ready


def _check_cluster_expectations(
    expectation: ScenarioExpectation, result: Result
) -> Iterator[ExpectationResult]:
    if (most := expectation.max_cost) is not None:
        what = f"maxCost {most:g}"
        if result.cost is None:
            yield ExpectationResult(what=what, outcome="unchecked", detail="no node has a price")
        else:
            rest = (
                f", without the {pluralize(result.unpriced, 'node')} that no group prices"
                if result.unpriced
                else ""
            )
            outcome: Outcome = "holds" if result.cost <= most else "fails"
            yield ExpectationResult(
                what=what, outcome=outcome, detail=f"the cost is {format_money(result.cost)}{rest}"
            )
    if expectation.steps_complete:
        failed = [each.what for each in result.steps if not each.completed and not each.node]
        detail = f"not completed: {format_name_list(failed)}" if failed else "all were completed"
        yield ExpectationResult(what="stepsComplete", outcome="fails" if failed else "holds", detail=detail)
