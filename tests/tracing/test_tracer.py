"""Which spans are made, and what they belong to."""

import pytest

from kube.base.cause import CURRENT, CauseFactory, because
from kube.base.chance import SeededRandom
from kube.tracing.context import SpanContext, span_context_from_headers
from kube.tracing.tracer import TRACE_SECONDS, SpanInheritingCauseFactory, SpanTracer
from tests.clock import FakeClock

TRACE, TRACEPARENT_HEADER = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


class Rig:
    def __init__(self, rate: float = 1.0) -> None:
        self.clock = FakeClock()
        self.spans = []
        self.tracer = SpanTracer(rate, self.spans.append, self.clock, SeededRandom(1))
        self.causes = SpanInheritingCauseFactory(self.tracer)


@pytest.mark.parametrize(
    ("header", "context"),
    [
        (f"00-{TRACE}-{TRACEPARENT_HEADER}-01", SpanContext(int(TRACE, 16), int(TRACEPARENT_HEADER, 16))),
        (
            f"00-{TRACE}-{TRACEPARENT_HEADER}-00",
            SpanContext(int(TRACE, 16), int(TRACEPARENT_HEADER, 16), is_sampled=False),
        ),
        (
            f"cc-{TRACE}-{TRACEPARENT_HEADER}-01-more",
            SpanContext(int(TRACE, 16), int(TRACEPARENT_HEADER, 16)),
        ),
        (f"00-{TRACE}-{TRACEPARENT_HEADER}-01-more", None),
        (f"ff-{TRACE}-{TRACEPARENT_HEADER}-01", None),
        (f"00-{'0' * 32}-{TRACEPARENT_HEADER}-01", None),
        (f"00-{TRACE}-{'0' * 16}-01", None),
        (f"00-{TRACE.upper()}-{TRACEPARENT_HEADER}-01", None),
        ("", None),
    ],
)
def test_the_trace_header_of_clients_is_parsed(header, context):
    assert span_context_from_headers({"traceparent": header}) == context


def test_a_trace_follows_the_causes():
    rig = Rig()
    with rig.tracer.trace_external_request("apiserver", "POST") as attributes:
        attributes["status"] = 201
        written_by = CURRENT.get()  # which a write stores, and its watch event brings to a controller
    rig.clock.advance(1)
    with (
        because(rig.causes.create_cause("reconcile", written_by)),
        rig.tracer.span("controller", "Reconcile"),
    ):
        pass
    post, reconcile = rig.spans
    assert post.attributes == {"status": 201}
    assert (post.parent_id, reconcile.parent_id) == (0, post.context.span_id)
    assert reconcile.context.trace_id == post.context.trace_id
    assert reconcile.start - post.start == 10**9


def test_a_long_chain_of_causes_keeps_its_trace():
    rig = Rig()
    with rig.tracer.trace_external_request("apiserver", "POST"):
        cause = CURRENT.get()
    for _ in range(50):
        cause = rig.causes.create_cause("step", cause)
    with because(cause), rig.tracer.span("controller", "Reconcile"):
        pass
    assert rig.spans[1].parent_id == rig.spans[0].context.span_id


def test_work_that_no_request_has_caused_is_not_traced():
    rig = Rig()
    with because(CauseFactory().create_cause("heartbeat")), rig.tracer.span("kubelet", "syncPod"):
        pass
    assert rig.spans == []


def test_periodic_work_does_not_extend_a_trace_for_ever():
    rig = Rig()
    with rig.tracer.trace_external_request("apiserver", "POST"):
        rig.clock.advance(TRACE_SECONDS + 1)
        with rig.tracer.span("kubelet", "syncPod"):
            pass
    assert [span.name for span in rig.spans] == ["POST"]


@pytest.mark.parametrize(
    ("rate", "flags", "trusted", "expected"),
    [
        (0.0, "01", True, "continued"),
        (1.0, "00", True, "none"),
        (1.0, "01", False, "linked"),
        (0.0, "01", False, "none"),
    ],
)
def test_trusted_clients_decide_what_is_traced(rate, flags, trusted, expected):
    rig, headers = Rig(rate), {"traceparent": f"00-{TRACE}-{TRACEPARENT_HEADER}-{flags}"}
    with rig.tracer.trace_external_request("apiserver", "GET", headers=headers, trusted=trusted):
        pass
    found = "none"
    for span in rig.spans:
        found = "continued" if span.context.trace_id == int(TRACE, 16) else "linked"
        known = span.link.span_id if span.link else span.parent_id
        assert known == int(TRACEPARENT_HEADER, 16)
    assert found == expected


def test_a_trace_goes_on_in_another_process_and_ends_at_the_same_time():
    here, there = Rig(), Rig()
    with here.tracer.trace_external_request("apiserver", "POST"):
        headers = {**here.tracer.to_headers(CURRENT.get()), "other": "x"}
    there.clock.advance(TRACE_SECONDS - 1)
    with because(there.tracer.cause_from_headers(headers)), there.tracer.span("kubelet", "syncPod"):
        there.clock.advance(2)
        with (
            there.tracer.trace_external_request(
                "apiserver", "PUT", headers=there.tracer.to_headers(CURRENT.get()), trusted=True
            ),
            there.tracer.span("etcd", "Txn"),
        ):
            pass
    assert [span.name for span in there.spans] == ["syncPod"]
    assert there.spans[0].parent_id == here.spans[0].context.span_id
    assert there.tracer.cause_from_headers({"traceparent": "x"}) is None


def test_the_sampling_rate_selects_a_share_of_all_traces():
    rig = Rig(0.25)
    for _ in range(2000):
        with rig.tracer.trace_external_request("apiserver", "GET"):
            pass
    assert 440 < len(rig.spans) < 560


def test_an_exception_is_the_error_of_its_span():
    rig = Rig()
    with pytest.raises(ValueError, match="broken"), rig.tracer.trace_external_request("apiserver", "GET"):
        raise ValueError("broken")
    assert rig.spans[0].error == "broken"
