"""The metrics of the process are plausible."""

import re
import time
from pathlib import Path

import pytest

from kube.base.metrics import Metrics
from kube.base.process.metrics import add_process_metrics


@pytest.mark.skipif(not Path("/proc/self").exists(), reason="needs /proc")
def test_a_scrape_shows_memory_files_and_times():
    metrics = Metrics()
    add_process_metrics(metrics)
    found = {
        name: float(value)
        for name, value in re.findall(r"(?m)^(process_\w+) (.*)$", metrics.render().decode())
    }
    assert 0 < found["process_cpu_seconds_total"] <= time.process_time()
    assert 10e6 < found["process_resident_memory_bytes"] < found["process_virtual_memory_bytes"]
    assert 0 < found["process_open_fds"] <= found["process_max_fds"]
    assert 0 < time.time() - found["process_start_time_seconds"] < 86400
