"""What the Control plane tab shows of each kind of trouble, in a real browser."""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest

from kube import Cluster
from kube.api.types.core_v1 import ConfigMap
from kube.base.concurrency.tasks import TaskOwner
from tests.dashboard.browser import Browser
from tests.dashboard.test_control_plane import TOKENS, Worker, create_maps
from tests.dashboard.test_dashboard import HOSTILE, LOCAL, TEXT, browsing, click, serving
from tests.platforms import needs

pytestmark = pytest.mark.long

UPDATES = "performance.getEntriesByName(new URL('debug/control-plane', location).href).length"
ROW = "[...document.querySelectorAll(arguments[0])].map(row => [...row.cells].map(cell => cell.textContent.trim()))"
MARKED = "return document.querySelector(`[data-stage=${arguments[0]}]`).dataset.health"
WATCHER = """
import http.client, ssl, sys
server = http.client.HTTPSConnection(sys.argv[1].removeprefix("https://"), context=ssl._create_unverified_context())
headers = {"Authorization": "Bearer admin", "User-Agent": "stopped/1.0"}
server.request("GET", "/api/v1/configmaps?watch=true&labelSelector=app", headers=headers)
server.getresponse().read()
"""


@asynccontextmanager
async def showing_tab(cluster: Cluster, session: Browser) -> AsyncIterator[Browser]:
    async with serving(cluster) as page, browsing(session) as browser:
        await browser.open(page.link)
        await click(browser, "#views button", "Control plane")
        await browser.until(TEXT, "#evidence", "a quorum has confirmed")
        yield browser


async def expect_finding(browser: Browser, text: str, where: str = "#findings") -> None:
    """The page updates once a second. Counting three updates instead of seconds also works on a busy machine."""
    before = await browser.run(f"return {UPDATES}")
    script = f"({TEXT} || {UPDATES} > {before + 3}) && document.querySelector(arguments[0]).textContent"
    assert text in await browser.until(script, where, text)


async def read_rows(browser: Browser, table: str) -> dict[str, list[str]]:
    return {name: cells for name, *cells in await browser.run(f"return {ROW}", f"#{table} tbody tr")}


async def test_the_page_shows_a_stopped_leader_and_loads_without_a_quorum(session) -> None:
    async with Cluster(nodes=2, replicas=3, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        store = cluster.store
        first = store.leader
        await store.stop_member(first)
        await expect_finding(browser, f"member {first} is stopped")
        await browser.until(TEXT, "#members tbody", "leader")
        second = store.leader
        members = await read_rows(browser, "members")
        assert (members[str(first)][0], members[str(second)][0]) == ("stopped", "leader")

        await store.stop_member(second)
        await browser.call("POST", "/refresh")
        await browser.until(TEXT, "#views [aria-pressed=true]", "Control plane")
        await expect_finding(browser, "no quorum")
        assert await browser.run(MARKED, "store") == "failing"

        await click(browser, "#views button", "Pods")
        await browser.call("POST", "/refresh")
        await browser.until(TEXT, "#mark", "unhealthy")
        await click(browser, "#mark", "unhealthy")
        await browser.until(TEXT, "#views [aria-pressed=true]", "Control plane")


async def test_the_page_shows_why_the_cluster_has_stopped(session, caplog) -> None:
    async with Cluster(nodes=2, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        cluster.system.on_root_failed(OSError("the disk is gone"))
        await browser.until(TEXT, "#findings", "the disk is gone")
        await cluster.system.stop()
        await browser.call("POST", "/refresh")
        await browser.until(TEXT, "#findings", "the disk is gone")
        with suppress(Exception):  # the stop reports the failure
            await cluster.stop()
    assert "pass listen=" not in caplog.text


async def test_the_page_shows_a_watcher_that_stops_reading(session) -> None:
    async with Cluster(nodes=2, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        async with cluster.client.watch(ConfigMap, label_selector="app=web") as watch:
            await create_maps(cluster, 2)
            await expect_finding(
                browser, "A watch of configmaps by kubernetes-admin is 2 events behind", "#load"
            )
            assert await browser.run(MARKED, "watches") == "busy"
            await browser.until(TEXT, "#watches tbody tr", "app=web")
            await anext(watch)
            await anext(watch)
            await browser.until(TEXT, "[data-stage=watches]", "0 behind")
        assert await browser.complaints() == []


@needs.sock_diag
async def test_the_page_shows_a_stopped_https_watcher_after_one_small_event(session) -> None:
    async with Cluster(nodes=2, tokens=TOKENS, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        watcher = await asyncio.create_subprocess_exec(sys.executable, "-c", WATCHER, cluster.url)
        try:
            await browser.until(TEXT, "#watches", "stopped/1.0")
            watcher.send_signal(signal.SIGSTOP)
            await asyncio.to_thread(os.waitid, os.P_PID, watcher.pid, os.WSTOPPED)
            await create_maps(cluster, 1)
            await expect_finding(browser, "A watch of configmaps by stopped/1.0 is ", "#load")
            assert (await read_rows(browser, "watches"))["stopped/1.0 admin"][-1].endswith((" bytes", " kB"))
            watcher.send_signal(signal.SIGCONT)
            await browser.until(TEXT, "[data-stage=watches]", "0 behind")
        finally:
            watcher.kill()
            await watcher.wait()


async def test_the_page_shows_a_slow_actor(session) -> None:
    async with Cluster(nodes=2, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        cluster.system.spawn(Worker, name="idle")
        slow, done = cluster.system.spawn(Worker, name="mailer"), asyncio.Event()
        for _ in range(3):
            slow.tell(done)
        await expect_finding(browser, "mailer has 2 messages waiting", "#load")
        await browser.until(TEXT, "#actors", "100 %")
        await browser.until("document.querySelectorAll('#charts path[d*=L]').length === 6")
        actors = await read_rows(browser, "actors")
        assert actors["mailer Worker"] == ["2 / 16", "0", "100 %", "0"]
        assert actors["idle Worker"] == ["0 / 16", "0", "0 %", "0"]
        assert actors["api-server"][1].endswith("requests")
        done.set()


async def test_the_page_shows_a_crashing_actor_even_after_its_supervisor_gives_up(session) -> None:
    async with Cluster(nodes=2, **LOCAL) as cluster, showing_tab(cluster, session) as browser:
        crashing = cluster.system.spawn(Worker, name="<img src=x>")
        for _ in range(2):
            crashing.tell(ValueError(HOSTILE))
        await expect_finding(browser, f"<img src=x>: it has crashed (restarts: 2): ValueError: {HOSTILE}")
        for _ in range(4):
            crashing.tell(OSError("last"))
        await crashing.wait_stopped()
        await expect_finding(browser, "was stopped after 5 restarts: OSError: last")
        assert await browser.run("return document.querySelectorAll('script, img').length") == 2
        assert await browser.complaints() == []


async def test_the_page_shows_writers_that_a_backlog_throttles(session) -> None:
    async def create_pods() -> None:
        spec = {"containers": [{"name": "app", "image": "app"}]}
        while True:
            await cluster.client.create(
                {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "web-"}, "spec": spec}
            )

    async with (
        Cluster(nodes=20, **LOCAL) as cluster,
        showing_tab(cluster, session) as browser,
        TaskOwner("writers") as tasks,
    ):
        for _ in range(100):
            tasks.start(create_pods(), name="writer")
        await expect_finding(browser, "Writes of pods are throttled by a backlog in ", "#load")
