"""Whether a process is busy, according to a /proc that the test writes."""

import io
import threading
from types import SimpleNamespace

from tests.platforms.foreign_modules import import_for_platform


def create_monitor(platform, states, **clocks):
    """``states`` has the state of each thread, by the IDs of its process and itself."""

    def open_file(path):
        _, _, pid, _, thread, name = path.split("/")
        return io.BytesIO(b"1 (name) " + states[int(pid)][int(thread)] if name == "stat" else b"")

    return import_for_platform(
        "kube.base.process.thread_states",
        platform,
        os=SimpleNamespace(listdir=lambda path: states[int(path.split("/")[2])]),
        io=SimpleNamespace(FileIO=open_file),
        time=SimpleNamespace(**clocks),
    ).ThreadMonitor()


def test_a_new_thread_and_another_process_count_but_the_caller_does_not():
    caller, cpu_time = threading.get_native_id(), 0
    states = {1: {caller: b"R"}, 2: {caller + 1: b"S"}}
    monitor = create_monitor("linux", states, clock_gettime_ns=lambda _: cpu_time)
    assert [monitor.has_runnable(1) for _ in range(2)] == [False, False]
    states[1][caller + 2] = b"R"
    cpu_time += 1
    assert monitor.has_runnable(1)
    assert not monitor.has_runnable(2)


def test_no_process_is_busy_on_a_system_without_cpu_clocks():
    monitor = create_monitor("win32", {1: {}})
    assert [monitor.has_runnable(1) for _ in range(2)] == [False, False]
