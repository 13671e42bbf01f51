"""The dashboard never shows old data, or that of another object, as the present state."""

import pytest

from kube import Cluster
from tests.dashboard.test_dashboard import LOCAL, TEXT, browsing, click, pod, serving

pytestmark = pytest.mark.long

DOT = "getComputedStyle(document.querySelector('#list .status'), '::before').backgroundColor"
AGES = (
    "[...document.querySelectorAll('#list .age, .facts, #details time')].map(each => each.textContent).join()"
)
AFTER_TWO_TICKS = f"setTimeout(() => arguments[0]({AGES}), 2500)"
STATEFUL_SET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: db}]}}
"""


@pytest.mark.parametrize("stopping", ["the process", "only the cluster"])
async def test_after_a_stop_the_list_and_the_panel_are_marked_as_last_known(session, stopping):
    async with (
        Cluster(manifests=pod("web", logs="hello"), **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#list [role=option]", "Running")
        await browser.until(TEXT, ".log pre", "hello")
        await browser.until(TEXT, ".yaml pre", "kind: Pod")
        green, facts = await browser.run(f"return [{DOT}, document.querySelector('.facts').textContent]")
        await browser.until(f"!{TEXT}", ".facts", facts)  # its age counts, although nothing else changes
        await (page if stopping == "the process" else cluster).stop()
        await browser.until(
            TEXT, "#connection:not([hidden])", "may have stopped. This is its last known state"
        )
        assert await browser.run(f"return {DOT}") != green
        ages = await browser.call("POST", "/execute/async", script=AFTER_TWO_TICKS, args=[])
        assert await browser.call("POST", "/execute/async", script=AFTER_TWO_TICKS, args=[]) == ages
        assert await browser.run(f"return {TEXT}", ".log pre", "hello")
        assert await browser.run(f"return {TEXT}", ".yaml pre", "kind: Pod")
        assert await browser.run("return document.querySelector('.why').textContent") == ""


async def test_a_polled_list_keeps_its_last_rows_after_a_stop(session):
    async with (
        Cluster(manifests=STATEFUL_SET, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Resources")
        await click(browser, "#kinds button", "StatefulSet")
        await browser.until(TEXT, "#list", "dbdefault1/1")
        await page.stop()
        await browser.until(TEXT, "#note", "last known")
        assert await browser.run(f"return {TEXT}", "#list", "dbdefault1/1")


async def test_a_pending_pod_shows_the_reason_that_remains(session):
    spec = {"nodeSelector": {"disk": "ssd"}, "containers": [{"name": "a", "image": "a"}]}
    async with Cluster(**LOCAL) as cluster, serving(cluster) as page, browsing(session) as browser:
        await cluster.client.patch(
            "node/node-0", {"spec": {"taints": [{"key": "reserved", "effect": "NoSchedule"}]}}
        )
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}
        )
        await browser.open(page.link)
        await click(browser, "#list [role=option]", "Pending")
        await browser.until(TEXT, ".placement", "taint")
        await cluster.client.patch("node/node-0", {"spec": {"taints": None}})
        await browser.until(TEXT, ".placement", "selector")
        await browser.until("!/taint/.test(document.querySelector('.why').textContent)")


async def test_a_replaced_pod_keeps_its_own_events_and_yaml_and_links_to_its_successor(session):
    async with (
        Cluster(manifests=STATEFUL_SET, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        client = cluster.client

        async def create_event(about, reason):
            involved = {"kind": "Pod", "namespace": "default", "name": "db-0", "uid": about.metadata.uid}
            event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": reason.lower()}}
            await client.create(event | {"involvedObject": involved, "reason": reason})

        await client.wait_for("statefulset/db")
        await create_event(old := await client.get("pod/db-0"), "Before")
        await browser.open(page.link)
        await click(browser, "#list [role=option]", "db-0")
        await browser.until(TEXT, ".yaml pre", old.metadata.uid)
        await client.delete("pod/db-0")
        await browser.until(TEXT, ".successor", "A new Pod")
        await create_event(new := await client.wait_for("pod/db-0"), "After")
        await create_event(old, "Last")
        await browser.until(TEXT, ".events", "Last")
        panel = await browser.run("return document.querySelector('#details').textContent")
        assert [text in panel for text in ("deleted", old.metadata.uid, new.metadata.uid, "After")] == [
            True,
            True,
            False,
            False,
        ]
        await click(browser, ".successor a", "A new Pod")
        await browser.until(TEXT, ".yaml pre", new.metadata.uid)
        await browser.until(TEXT, ".events", "After")
        assert not await browser.run(f"return {TEXT}", ".events", "Before")


async def test_any_deleted_object_is_marked_also_after_a_reload(session):
    async with (
        Cluster(manifests=STATEFUL_SET, nodes=2, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Resources")
        for kind, name in (("StatefulSet", "db"), ("Node", "node-1")):
            await click(browser, "#kinds button", kind)
            await click(browser, "#list [role=option]", name)
            await browser.until(TEXT, ".yaml pre", f"kind: {kind}")
            await cluster.client.delete(kind, name)
            await browser.until(TEXT, ".facts", "deleted")
            await browser.call("POST", "/refresh")
            await browser.until(TEXT, ".facts", "deleted")
