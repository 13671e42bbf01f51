"""A call that blocks the event loop is named, in the log and in the cluster's health."""

import asyncio
import threading
from contextlib import closing

import pytest

from kube.health import blocked_loop
from kube.health.blocked_loop import Probe, judge_probes
from kube.health.ledger import HealthEntry


def test_only_the_code_of_the_user_is_reported_and_only_once(monkeypatch, caplog):
    arrived, allowed = threading.Semaphore(0), threading.Semaphore(0)
    samples = []

    class SteppedReporter(blocked_loop.BlockedLoopReporter):
        def _sample_stack(self):
            arrived.release()
            allowed.acquire()
            samples.append(None)
            return super()._sample_stack()

    def block(samples):
        for _ in range(samples):
            allowed.release()
            assert arrived.acquire(timeout=60)

    async def be_busy():
        allowed.release()
        assert arrived.acquire(timeout=60)

    async def block_in_the_cluster():
        scope = {"__name__": "kube.part", "allowed": allowed, "arrived": arrived}
        eval("[(allowed.release(), arrived.acquire()) for _ in range(8)]", scope)

    async def block_in_a_pod():
        block(12)

    async def main():
        with closing(SteppedReporter(None)):
            assert arrived.acquire(timeout=60)
            await be_busy()
            await block_in_the_cluster()
            await block_in_a_pod()
            monkeypatch.setattr(blocked_loop, "locate", lambda _: "")
            allowed.release(10_000)

    monkeypatch.setattr(blocked_loop, "_read_time", lambda: len(samples) / 4)
    monkeypatch.setattr(blocked_loop, "_SAMPLE_SECONDS", 0.001)
    asyncio.run(main())
    assert caplog.text.count("blocks the event loop") == 1
    assert "in block_in_a_pod" in caplog.text


@pytest.mark.parametrize(
    ("probes", "status", "detail"),
    [
        ([], "not checked", "first measurement"),
        ([Probe(0, 2.0), Probe(0, 0.9, "resize (a.py:1)", 0.9)], "healthy", "2000 ms"),
        ([Probe(0, 1.0, "resize (a.py:1)", 1.0)], "not checked", "resize (a.py:1)"),
        ([Probe(0, 1.0, "resize (a.py:1)", 1.0), Probe(11, 0.0)], "healthy", "1000 ms"),
        ([Probe(at, 1.0, "resize (a.py:1)", 1.0) for at in (0, 5, 10)], "unhealthy", "resize (a.py:1)"),
        ([Probe(2 * line, 0.5, f"resize (a.py:{line})", 0.5) for line in range(6)], "unhealthy", "for 3.0 s"),
        ([Probe(0, 0.5, f"step{number} (a.py:1)", 0.5) for number in range(6)], "healthy", "500 ms"),
        ([Probe(0, 3.0)], "not checked", "suspended"),
        ([Probe(at, 3.0) for at in (0, 4, 8)], "unhealthy", "overloaded"),
    ],
)
def test_the_loop_is_judged_by_long_and_by_repeated_stalls(probes, status, detail):
    entry = HealthEntry()
    judge_probes(probes, entry)
    assert entry.status == status
    assert detail in entry.details[0]
