"""Answers of extenders that can't be used, and pods and nodes that change while an extender is asked."""

import asyncio
import random

import msgspec
import pytest
from scheduler_objects import node, pod

from kube.api.types.core_v1 import PodStatus, Taint
from kube.apimachinery.time import ZERO_TIME
from kube.scheduler.extenders import Extender, ExtenderError, SchedulerExtenderClients
from kube.scheduler.preemption.candidates import PreemptionCandidate
from kube.scheduler.scheduler import Scheduler


def extenders(answer, *, ignorable):
    async def send(_extender, _verb, _body):
        return msgspec.json.encode(answer)

    configured = Extender(
        "http://x", filter_verb="f", preempt_verb="p", prioritize_verb="s", node_cache_capable=True
    )
    return SchedulerExtenderClients([msgspec.structs.replace(configured, ignorable=ignorable)], send)


def filtered(asked):
    return asyncio.run(asked.filter(pod(), {"a": node("a")})).names


def preempted(asked):
    return [
        each.node
        for each in asyncio.run(
            asked.filter_preemption_candidates(pod(), [PreemptionCandidate("a", (pod("old"),), 0)])
        )
    ]


@pytest.mark.parametrize(
    ("ask", "answer"),
    [
        (filtered, {"nodenames": ["unknown"]}),
        (preempted, {"nodeNameToMetaVictims": {"a": {"pods": [{"uid": "unknown"}]}}}),
    ],
    ids=["filter", "preempt"],
)
def test_an_impossible_answer_is_an_error_that_can_be_ignored(ask, answer):
    assert ask(extenders(answer, ignorable=True)) == ["a"]
    with pytest.raises(ExtenderError):
        ask(extenders(answer, ignorable=False))


def test_an_extender_gets_nodes_with_a_zero_time():
    sent = []

    async def send(_extender, _verb, body):
        sent.append(msgspec.json.decode(body)["Nodes"]["items"])
        return b"{}"

    made = node("a")
    taint = Taint(key="k", effect="NoSchedule", time_added=ZERO_TIME)
    made = msgspec.structs.replace(made, spec=msgspec.structs.replace(made.spec, taints=(taint,)))
    asyncio.run(
        SchedulerExtenderClients([Extender("http://x", filter_verb="f")], send).filter(pod(), {"a": made})
    )
    assert sent[0][0]["spec"]["taints"] == [{"key": "k", "effect": "NoSchedule", "timeAdded": None}]


def test_scores_that_cannot_be_read_are_ignored():
    for answer in ([1], [{"host": "a", "score": None}], {"host": "a"}):
        asked = extenders(answer, ignorable=False)
        assert asyncio.run(asked.prioritize(pod(), {"a": node("a")})) == {"a": 0}


def test_no_room_is_kept_for_a_pod_that_is_deleted_during_preemption():
    important = pod("new", {"cpu": 3}, priority=5)

    async def send(_extender, _verb, body):
        made.pod_changed(important, None, 0.0)
        chosen = msgspec.json.decode(body)["NodeNameToMetaVictims"]
        return msgspec.json.encode({"nodeNameToMetaVictims": chosen})

    configured = Extender("http://x", preempt_verb="p", node_cache_capable=True)
    made = Scheduler(random.Random(1), extenders=SchedulerExtenderClients([configured], send))
    made.node_changed(None, node("a"), 0.0)
    made.pod_changed(None, pod("old", {"cpu": 3}, node_name="a"), 0.0)
    made.pod_changed(None, important, 0.0)
    assert asyncio.run(made.schedule_with_extenders(made.schedule_one(0.0), lambda: 0.0)) is None
    assert not made.nominations


@pytest.mark.parametrize(("verb", "nominated"), [("f", ""), ("s", ""), ("f", "a")])
def test_a_node_that_fills_up_while_an_extender_is_asked_is_not_chosen(verb, nominated):
    """Two nodes fit at first, and only ``c`` in the end."""
    new = pod("new", {"cpu": 3}, priority=5)
    new = msgspec.structs.replace(new, status=PodStatus(nominated_node_name=nominated))

    async def send(_extender, asked, body):
        names = msgspec.json.decode(body)["NodeNames"]
        if asked == verb:
            for name in {"a", "b"}.intersection(names):
                made.pod_changed(None, pod(f"on-{name}", {"cpu": 3}, node_name=name, priority=5), 0.0)
        if asked == "s":
            return msgspec.json.encode([{"host": name, "score": 10 * (name == "a")} for name in names])
        return msgspec.json.encode({"nodenames": names})

    configured = Extender("http://x", filter_verb="f", prioritize_verb="s", weight=1, node_cache_capable=True)
    made = Scheduler(random.Random(1), extenders=SchedulerExtenderClients([configured], send))
    for name in ("a", "b", "c"):
        made.node_changed(None, node(name), 0.0)
    made.pod_changed(None, new, 0.0)
    assert asyncio.run(made.schedule_with_extenders(made.schedule_one(0.0), lambda: 0.0)).node_name == "c"
