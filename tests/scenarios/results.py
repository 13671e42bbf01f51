"""Measurements for tests of the code that judges and describes them, built without a run."""

from collections import Counter

from kube.api.types.core_v1 import Node, Pod, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scenarios.coverage import Coverage, InputPod
from kube.scenarios.ledger import Omission
from kube.scenarios.result import (
    Availability,
    AvailabilityGap,
    DrainImpact,
    GapCause,
    ScenarioResult,
    StepResult,
    WaitTimes,
    WorkloadResult,
)
from kube.scenarios.trial import Trial


def gap(ready, desired=4, begin=13, end=43, reason="Evicted"):
    downtime = 0 if ready else (end or 600) - begin
    return AvailabilityGap(
        begin=begin,
        end=end,
        ready=ready,
        desired=desired,
        downtime=downtime,
        causes=(GapCause(reason, f"{reason}."),),
    )


def replicas(*gaps, name="web", desired=4, **fields):
    """The availability of a workload in a run of 600 seconds. It is complete apart from these gaps."""
    ready = next((each.ready for each in gaps if each.end is None), desired)
    derived = {
        "workload": "",
        "kind": "Deployment",
        "initial": desired,
        "ready": ready,
        "placed": ready,
        "fewest": min((each.ready for each in gaps), default=desired),
        "lowest": min((each.lowest_ready_ratio for each in gaps), default=1),
        "downtime": sum(each.downtime for each in gaps),
        "recovery": max(((each.end or 600) - each.begin for each in gaps), default=0),
        "gap_count": len(gaps),
        "ready_over_time": (ready,),
        "desired_over_time": (desired,),
    }
    return Availability(name=name, desired=desired, gaps=gaps, **derived | fields)


def waits(longest):
    return WaitTimes(median=0, p95=0, longest=longest)


def counts(name="web", waited=0, **fields):
    zeros = dict.fromkeys(("created", "waiting", "succeeded", "failed", "restarts", "refused"), 0)
    empty = {"disruptions": {}, "reason": "", "refusal": ""}
    return WorkloadResult(name=name, waits=waits(waited), **zeros | empty | fields)


def drain(node="a1", *impacts, **fields):
    return StepResult(
        **{"what": f"drain {node}", "node": node, "begin": 13, "end": 43, "impacts": impacts} | fields
    )


def impact(fewest=3, name="web", *, desired=4, recovered=True):
    return DrainImpact(name=name, desired=desired, fewest=fewest, recovered=recovered, cause="Evicted.")


def result(*availability, **fields):
    defaults = {
        **dict.fromkeys(
            ("name", "description", "scenario", "version", "kubernetes_version", "scheduler", "clock"), ""
        ),
        **dict.fromkeys(("workloads", "decisions", "refusals", "nodes", "outages"), ()),
        **{name: {} for name in ("pods", "wait", "requested")},
        "simulated": 600,
        "waits": waits(0),
    }
    return ScenarioResult(seed=1, duration=600, period=600, availability=availability, **defaults | fields)


def input_pod(workload="web", *reasons, node="a1", is_displaced=True, name="", **metadata):
    name = name or workload.removeprefix("pod/")
    return InputPod(
        pod=Pod(metadata=ObjectMeta(name=name, uid=name, **metadata), spec=PodSpec(node_name=node)),
        subject=f"pod/{name}",
        workload=workload,
        tracked_as=workload,
        is_displaced=is_displaced,
        omissions=tuple(map(Omission, reasons)),
    )


def trial(measured, *input_pods, **fields):
    defaults = {
        **dict.fromkeys(("omissions", "nodes", "pods", "unmatched_rules"), ()),
        **{
            name: {}
            for name in ("added_workloads", "pods_by_workload", "changed", "unfinished", "unstarted_jobs")
        },
        "input_nodes": [Node(metadata=ObjectMeta(name="a1"))],
        "has_drains": False,
        "placed": Counter(),
    }
    return Trial(
        result=measured,
        input_pods=input_pods,
        coverage=Coverage(None, (), None, str, ()),
        **defaults | fields,
    )


def open_reasons(ledger):
    """The reasons of each subject that stands in the way of a yes."""
    return {each.subject: " ".join(each.reasons) for each in ledger if each.reasons and not each.accepted}
