import asyncio
import logging
import socket
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from http.server import HTTPServer, ThreadingHTTPServer
from wsgiref.simple_server import make_server

import pytest
from aiohttp import web

from kube.testing.seeded_run import SeededRun
from tests.cri.programs.workloads import build_pod
from tests.simulation.network.pods import get_timeline
from tests.simulation.patches.runs import Container, simulate


async def fail(text):
    raise KeyError(text)


async def start_failing_tasks(pod=None):
    forgotten = asyncio.create_task(fail("forgotten"))
    await asyncio.gather(fail("handled"), return_exceptions=True)
    await asyncio.sleep(1)
    forgotten.cancel()


def test_a_task_of_the_test_fails_it_even_if_it_is_only_cancelled():
    with pytest.raises(KeyError, match="forgotten"):
        SeededRun(0, is_verbose=False).call(start_failing_tasks, {})


def test_a_failed_task_of_a_pod_is_in_the_timeline():
    run = SeededRun(0, is_verbose=True, programs={"web": start_failing_tasks}, manifests=build_pod())
    run.call(lambda: asyncio.sleep(5), {})
    assert "of web raised KeyError('forgotten')" in run.report
    assert "handled" not in run.report


def raise_error(*_):
    raise KeyError("background")


async def call_failing_server(start):
    server = await start()
    _, writer = await asyncio.open_connection("localhost", 80)
    writer.write(b"GET / HTTP/1.0\r\n\r\n")
    await asyncio.sleep(1)
    writer.close()
    server.close()


async def close_and_fail(_, writer):
    writer.close()
    raise_error()


def serve_streams():
    return asyncio.start_server(close_and_fail, "localhost", 80)


def serve_http():
    return asyncio.get_running_loop().create_server(web.Server(lambda _: fail("background")), "localhost", 80)


async def call_blocking_server(server):
    with server:
        _, writer = await asyncio.open_connection("localhost", 80)
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        await asyncio.to_thread(server.handle_request)
        writer.close()


def fail_in_done_callback():
    """The library catches the exception, and logs it."""
    future = Future()
    future.add_done_callback(raise_error)
    future.set_result(None)


def report_to_loop(loop):
    """A transport reports the failure of its protocol in this way."""
    try:
        raise_error()
    except KeyError as error:
        loop.call_exception_handler({"message": "Fatal error", "exception": error})


BACKGROUND_WORK = {
    "reported to the loop": report_to_loop,
    "logged in a thread": lambda loop: loop.run_in_executor(None, fail_in_done_callback),
    "logged in a callback": lambda loop: loop.call_soon(fail_in_done_callback),
    "a built-in as callback": lambda loop: loop.call_soon({}.pop, "background"),
    "a built-in as thread": lambda _: threading.Thread(target={}.pop, args=["background"]).start(),
    "gather": lambda _: asyncio.gather(fail("background")),
    "shield": lambda _: asyncio.shield(fail("background")),
    "a library's coroutine": lambda loop: loop.create_task(asyncio.to_thread({}.pop, "background")),
    "callback": lambda loop: loop.call_soon(raise_error),
    "thread": lambda _: threading.Thread(target=raise_error).start(),
    "run_in_executor": lambda loop: loop.run_in_executor(None, raise_error),
    "submit": lambda _: ThreadPoolExecutor().submit(raise_error),
    "stream handler": lambda loop: loop.create_task(call_failing_server(serve_streams)),
    "HTTP handler": lambda loop: loop.create_task(call_failing_server(serve_http)),
    "http.server": lambda loop: loop.create_task(
        call_blocking_server(ThreadingHTTPServer(("", 80), raise_error))
    ),
    "wsgiref": lambda loop: loop.create_task(call_blocking_server(make_server("", 80, raise_error))),
}


@pytest.mark.parametrize("is_kept", [False, True])
@pytest.mark.parametrize("name", BACKGROUND_WORK)
def test_an_unhandled_failure_in_the_background_fails_the_test(name, is_kept):
    async def test():
        kept.append(BACKGROUND_WORK[name](asyncio.get_running_loop()))
        if not is_kept:
            kept.clear()
        await asyncio.sleep(5)

    kept = []
    with pytest.raises(KeyError, match="background"):
        SeededRun(0, is_verbose=False).call(test, {})


@pytest.mark.kube_simulation(seeds=1)
@pytest.mark.parametrize("name", ["gather", "shield", "run_in_executor", "submit"])
async def test_a_failure_that_is_handled_later_does_not_fail_the_test(name):
    work = BACKGROUND_WORK[name](asyncio.get_running_loop())
    await asyncio.sleep(5)
    with pytest.raises(KeyError):
        work.result()


@pytest.mark.kube_simulation(seeds=1)
async def test_a_handler_that_loses_its_client_does_not_fail_the_test():
    def handle(connection, *_):
        connection.shutdown(socket.SHUT_WR)
        connection.send(b"late")

    await call_blocking_server(HTTPServer(("", 80), handle))


def handle_and_log():
    try:
        raise_error()
    except KeyError:
        logging.getLogger("app").exception("handled")
    logging.getLogger("app").error("never raised", exc_info=KeyError("background"))
    logging.getLogger("app").error("no exception")


@pytest.mark.kube_simulation(seeds=1)
async def test_an_error_that_the_users_code_logs_is_handled():
    await asyncio.to_thread(handle_and_log)
    await Container(lambda: asyncio.to_thread(handle_and_log))
    assert "KeyError" not in get_timeline()


@pytest.mark.kube_simulation(seeds=1)
async def test_what_a_library_logs_during_the_tests_own_call_does_not_fail_it(caplog):
    fail_in_done_callback()
    assert "KeyError" in caplog.text


@pytest.mark.kube_simulation(seeds=1)
@pytest.mark.parametrize(
    "name", ["logged in a thread", "callback", "thread", "run_in_executor", "HTTP handler"]
)
async def test_a_containers_failure_in_the_background_is_only_in_the_timeline(name):
    async def main():
        BACKGROUND_WORK[name](asyncio.get_running_loop())
        await asyncio.sleep(5)

    await Container(main)
    assert "container web raised KeyError('background')\n" in get_timeline()


def run_library(source, name="library"):
    """Runs code that looks installed, in a thread of the test."""
    code = compile(source, "site-packages/library.py", "exec")
    log = logging.getLogger(name)
    names = {
        "__name__": name,
        "call": raise_error,
        "log": log,
        "handle": lambda: log.error("handled", exc_info=sys.exception()),
    }
    simulate(lambda: asyncio.to_thread(exec, code, names))


@pytest.mark.parametrize(
    ("name", "call", "level"),
    [
        ("tenacity", "call()", "error"),
        ("library", "call()", "warning"),
        ("library", "{}[0]", "error"),
        ("asyncio", "call()", "error"),
    ],
    ids=["a retry", "a warning", "its own error", "the event loop"],
)
def test_a_library_may_log_an_exception_that_it_handles(name, call, level, caplog):
    run_library(f"try: {call}\nexcept KeyError: log.{level}('failed', exc_info=True)", name)
    assert "KeyError" in caplog.text


def test_an_exception_that_a_library_passes_to_the_users_handler_is_handled(caplog):
    run_library("try: call()\nexcept KeyError: log.debug('caught'); handle()")
    assert "KeyError" in caplog.text


def test_a_library_may_log_the_exception_after_its_handler_has_returned():
    with pytest.raises(KeyError, match="background"):
        run_library(
            "def run():\n try: call()\n except KeyError as error: return error\nlog.error('', exc_info=run())"
        )


@pytest.mark.parametrize("level", ["ERROR", "CRITICAL"])
def test_neither_a_plain_text_nor_a_silenced_logger_hides_the_exception(level, caplog):
    caplog.set_level(level, "library")
    with pytest.raises(KeyError, match="background"):
        run_library("try: call()\nexcept KeyError: log.error('failed')")


@pytest.mark.kube_simulation(seeds=1)
async def test_a_containers_jobs_and_reports_without_an_error_do_not_fail_the_test():
    async def main():
        ThreadPoolExecutor().submit(raise_error)
        await asyncio.gather(fail("handled"), return_exceptions=True)
        await asyncio.sleep(1)

    await Container(main)
    for error in (None, asyncio.CancelledError()):
        asyncio.get_running_loop().call_exception_handler({"handle": None, "exception": error})
    assert "raised" not in get_timeline()


@pytest.mark.kube_simulation(seeds=1)
async def test_jobs_that_have_succeeded_still_run_or_were_cancelled_are_no_failures():
    executor = ThreadPoolExecutor(1)
    done, running, waiting = (executor.submit(time.sleep, each) for each in (1, 100, 1))
    await asyncio.sleep(2)
    assert (done.done(), running.running(), waiting.cancel()) == (True, True, True)


def test_a_library_coroutine_that_the_test_has_started_fails_it():
    async def test():
        tasks.append(asyncio.create_task(asyncio.open_connection("localhost", 80)))
        await asyncio.sleep(1)

    tasks = []
    with pytest.raises(ConnectionRefusedError):
        simulate(test)


def test_a_containers_failed_task_is_logged_with_its_name(caplog):
    simulate(lambda: Container(start_failing_tasks))
    assert "container web" in caplog.text


def test_a_silenced_warning_of_a_library_is_no_failure(caplog):
    caplog.set_level(logging.ERROR, "library")
    run_library("try: call()\nexcept KeyError: log.warning('failed')")
    assert not caplog.records


def test_the_run_does_not_wait_for_the_tests_jobs_and_timers():
    async def test():
        ThreadPoolExecutor().submit(time.sleep, 100)
        asyncio.get_running_loop().call_later(0.5, steps.append, "fired")

    steps = []
    simulate(test)
    assert steps == []
