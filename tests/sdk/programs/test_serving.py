"""Web applications run as pods, and stop gracefully."""

import asyncio
import logging
import signal
from contextlib import asynccontextmanager, closing, suppress
from unittest.mock import AsyncMock

import aiohttp
import pytest
from aiohttp import web

from kube import Cluster
from kube.cri.programs.ports import PortPool, has_listener
from kube.sdk.programs.logger import create_logger
from kube.sdk.programs.serving import serve as serve_application
from kube.simulation import LoopClock, run
from tests.cri.programs.workloads import READY_WHEN_LISTENING, build_pod, build_service, idle
from tests.store.waiting import until


def build_aiohttp_app(respond):
    async def handle(_):
        return web.json_response(await respond())

    app = web.Application()
    app.router.add_get("/", handle)
    return app


def build_fastapi_app(respond, **options):
    from fastapi import FastAPI

    app = FastAPI(**options)
    app.get("/")(respond)
    return app


@pytest.fixture(params=[build_aiohttp_app, build_fastapi_app])
def serving(request):
    @asynccontextmanager
    async def serve(respond):
        async def run_app(pod):
            await pod.serve(request.param(respond), 8080)

        async def get():
            async with aiohttp.request("GET", f"http://{host}:{port}/") as response:
                return response.status

        manifests = [build_service(), build_pod(**READY_WHEN_LISTENING)]
        async with Cluster(programs={"web": run_app}, manifests=manifests) as cluster:
            await cluster.client.wait_for("pod/web")
            host, port = await cluster.address("web", 80)
            yield cluster, get

    return serve


@pytest.mark.long
async def test_an_application_logs_to_its_pod_and_leaves_the_host_alone(serving):
    async def fail():
        raise ValueError("a bug in the handler")

    def observe_host():
        return (
            signal.getsignal(signal.SIGINT),
            signal.getsignal(signal.SIGTERM),
            [*logging.getLogger("uvicorn").handlers],
        )

    before = observe_host()
    async with serving(fail) as (cluster, get):
        assert await get() == 500
        assert "ValueError: a bug in the handler" in await cluster.client.logs("web")
        assert observe_host() == before


@pytest.mark.long
async def test_a_request_in_progress_outlasts_the_deletion_of_its_pod(serving):
    async def delete_own_pod():
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for("pod/web", lambda pod: not pod.status.container_statuses[0].ready)

    async with serving(delete_own_pod) as (cluster, get):
        assert await get() == 200
        await cluster.client.wait_for_deletion("pod/web")


@pytest.mark.long
async def test_the_handlers_of_a_killed_pod_are_cancelled(serving):
    cancelled = asyncio.Event()

    async def lose_power():
        try:
            await asyncio.shield(cluster.kill_node("node-0"))
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    async with serving(lose_power) as (cluster, get):
        with pytest.raises(aiohttp.ClientError):
            await get()
        await asyncio.wait_for(cancelled.wait(), 60)


@pytest.mark.long
async def test_a_failed_lifespan_fails_the_container():
    def lifespan(_):
        raise ValueError("no database")

    async def run_app(pod):
        await pod.serve(build_fastapi_app(lambda: None, lifespan=lifespan), 8080)

    async with Cluster(
        programs={"web": run_app}, manifests=build_pod(spec={"restartPolicy": "Never"})
    ) as cluster:
        await cluster.client.wait_for("pod/web", "Failed")
        assert "ValueError: no database" in await cluster.client.logs("web")


@pytest.mark.parametrize(("limit", "expected"), [(None, [0, 2]), (10, [5, 10]), (60, [5, 30])])
def test_the_host_chooses_whether_hooks_and_grace_periods_apply_at_shutdown(limit, expected):
    cancellations = []

    async def linger(pod):
        for _ in range(2):
            try:
                await idle(pod)
            except asyncio.CancelledError:
                cancellations.append(asyncio.get_running_loop().time())

    async def main():
        pod = build_pod(lifecycle={"preStop": {"sleep": {"seconds": 5}}})
        settings = {"programs": {"web": linger}, "manifests": pod, "shutdown_grace_period": limit}
        async with Cluster(clock=LoopClock(1_800_000_000), **settings) as cluster:
            await cluster.client.wait_for("pod/web")
            began = asyncio.get_running_loop().time()
        return [round(cancellations[0] - began), round(asyncio.get_running_loop().time() - began)]

    assert run(main()) == expected


@pytest.fixture
def port():
    with closing(PortPool()) as pool:
        yield pool.allocate()


def start_serving(app, port, lines, is_killed=bool):
    logger = create_logger("web", lambda text, _: lines.append(text.partition("\n")[0]))
    return asyncio.create_task(serve_application(app, ("127.0.0.1", port), logger, is_killed))


async def wait_until_serving(port):
    await until(lambda: has_listener(port))
    for _ in range(20):  # the rest of uvicorn's start needs no I/O
        await asyncio.sleep(0)


RAISED = "ERROR the application has raised an exception"


@pytest.mark.parametrize("phase", ["startup", "shutdown"])
@pytest.mark.parametrize("raises", [True, False])
async def test_a_failure_in_the_lifespan_is_logged_once(phase, raises, port):
    async def app(_, receive, send):
        while (await receive())["type"] != f"lifespan.{phase}":
            await send({"type": "lifespan.startup.complete"})
        try:
            if raises:
                raise ValueError("no database")
        finally:
            await send({"type": f"lifespan.{phase}.failed", "message": "no database"})

    task = start_serving(app, port, lines := [])
    if phase == "shutdown":
        await wait_until_serving(port)
        task.cancel()
    with pytest.raises(RuntimeError if phase == "startup" else asyncio.CancelledError):
        await task
    assert lines == [RAISED if raises else f"ERROR lifespan.{phase}.failed: no database"]


@pytest.mark.parametrize("is_killed", [True, False], ids=["killed", "stopped while it starts"])
async def test_an_interrupted_lifespan_is_cancelled_without_a_shutdown(is_killed, port):
    waiting, ended, kill = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def app(_, receive, send):
        await receive()
        if is_killed:
            await send({"type": "lifespan.startup.complete"})
        waiting.set()
        with suppress(asyncio.CancelledError):
            lines.append(await receive())
        if is_killed:
            await send({"type": "lifespan.shutdown.failed", "message": "cancelled"})
        ended.set()

    task = start_serving(app, port, lines := [], kill.is_set)
    if is_killed:
        await wait_until_serving(port)
        kill.set()
    await waiting.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await ended.wait()
    assert lines == []


@pytest.mark.kube_simulation(
    seeds=1, patch=False, programs={"web": lambda pod: asyncio.sleep(0, pod.logger.info("hello"))}
)
async def test_the_logger_takes_a_record_without_an_exception_on_virtual_time(kube_cluster):
    await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never"}))
    await asyncio.sleep(5)
    assert await kube_cluster.client.logs("web") == "INFO hello\n"


async def fetch_status(port):
    """Returns None if the connection breaks."""
    await wait_until_serving(port)
    with suppress(aiohttp.ClientError):
        async with aiohttp.request("POST", f"http://127.0.0.1:{port}/") as response:
            return response.status
    return None


@pytest.mark.parametrize("is_killed", [False, True], ids=["stopped", "killed after its connection broke"])
async def test_aiohttp_shuts_down_while_a_handler_runs(is_killed, port):
    async def handle(request):
        if is_killed:
            request.transport.abort()
            await until(lambda: request.transport is None)
        task.cancel()
        await stopping.wait()
        return web.Response()

    async def on_shutdown(_):
        stopping.set()

    app, stopping = web.Application(), asyncio.Event()
    app.router.add_post("/", handle)
    app.on_shutdown.append(on_shutdown)
    task = start_serving(app, port, [], lambda: is_killed)
    assert await fetch_status(port) == (None if is_killed else 200)
    with pytest.raises(asyncio.CancelledError):
        await task


@pytest.mark.parametrize("error", [ValueError, asyncio.CancelledError])
async def test_an_application_without_a_lifespan_is_blamed_only_for_its_requests(
    error, port, monkeypatch, caplog
):
    async def app(scope, _receive, _send):
        raise error if scope["type"] == "http" else NotImplementedError

    monkeypatch.setattr("uvicorn.lifespan.on.LifespanOn.send", send_lifespan := AsyncMock())
    monkeypatch.setattr(logging.getLogger("uvicorn.error"), "handlers", [caplog.handler])
    task = start_serving(app, port, lines := [])
    assert await fetch_status(port) == 500
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (lines, "CancelledError" in caplog.text) == (
        ([RAISED], False) if error is ValueError else ([], True)
    )
    send_lifespan.assert_not_called()


async def test_no_signal_is_taken_however_uvicorn_names_its_methods(monkeypatch):
    import uvicorn

    async def serve_with_signals(server):
        signal.signal(signal.SIGTERM, server.handle_exit)
        await original(server)

    original, taken = uvicorn.Server.serve, []
    with closing(PortPool()) as ports, monkeypatch.context() as patch:
        patch.setattr(uvicorn.Server, "serve", serve_with_signals)
        patch.setattr(signal, "signal", lambda number, _: taken.append(number))
        port = ports.allocate()
        app = build_fastapi_app(lambda: 1)
        task = asyncio.create_task(serve_application(app, ("127.0.0.1", port), logging.getLogger(), bool))
        await until(lambda: has_listener(port))
        async with aiohttp.request("GET", f"http://127.0.0.1:{port}/") as response:
            assert await response.json() == 1
        task.cancel()
        await asyncio.wait([task])
    assert taken == []
