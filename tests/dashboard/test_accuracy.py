"""The dashboard shows the right object, the right age and all events, at any width and after an outage."""

import pytest

from kube import Cluster
from kube.api.printers.duration import human_duration
from kube.dashboard import applications
from tests.dashboard.test_dashboard import LOCAL, ROWS, STILL, TEXT, browsing, click, enter, pod, serving
from tests.dashboard.test_navigation import NAMES, build_deployment, build_pod

pytestmark = pytest.mark.long

SHOWS = "document.querySelector(arguments[0])?.checkVisibility() && " + TEXT
HIGHLIGHTED = """[...document.querySelectorAll('#list [role=option]:not([hidden])')]
    .filter(row => getComputedStyle(row).boxShadow != 'none' && row.ariaSelected == 'true')
    .map(row => row.firstChild.textContent).join() == arguments[0]"""
DROP_EVENTS = """return import(new URL("cluster.js", location)).then(({ events, incomplete }) => {
    events.clear();
    incomplete.add(events);
    document.querySelector("#details .events").hidden = true;
})"""
FIND_LAYOUT_FAULTS = """
const mark = document.querySelector("#mark").getBoundingClientRect();
const isMarkInCorner = mark.top < 30 && mark.right <= innerWidth && mark.right > innerWidth - 30;
const isSqueezed = cell => cell.checkVisibility() && cell.textContent.length > 10 && cell.offsetWidth < 70;
return [
    ...(isMarkInCorner ? [] : ["the health indicator"]),
    ...(document.documentElement.scrollWidth > innerWidth ? ["the page's width"] : []),
    ...[...document.querySelectorAll("tbody :is(th, td), dd, .happened span, .row > *")].filter(isSqueezed).map(each => each.textContent),
];
"""


def build_crd(group, kind):
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def build_unready(group, kind):
    condition = {"type": "Ready", "status": "False", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    status = {"conditions": [condition]}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": "web"}, "status": status}


def build_event(reason, kind="Pod", api_version="v1"):
    about = {"apiVersion": api_version, "kind": kind, "namespace": "default", "name": "web"}
    metadata = {"name": reason.lower()}
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": metadata,
        "involvedObject": about,
        "reason": reason,
    }


async def test_kinds_of_the_same_name_are_told_apart_and_a_deleted_crd_is_reported(session):
    groups = ("a.example", "b.example")
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    manifests = [
        *(build_crd(group, "Service") for group in groups),
        *(build_unready(group, "Service") for group in groups),
        build_crd("a.example", "Deployment"),
        build_deployment("web"),
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec},
        *(build_event(f"Of-{group}", "Service", f"{group}/v1") for group in groups),
    ]
    async with (
        Cluster(manifests=manifests, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Control plane")
        for group in groups:
            await click(browser, "#findings a", f"Service.{group} web")
            await browser.until(TEXT, ".yaml pre", f"apiVersion: {group}/v1")
            await browser.until(TEXT, ".events", f"Of-{group}")
            assert await browser.run("return document.querySelectorAll('.events time').length") == 1
        await click(browser, "#health a", "Service web")
        await browser.until(TEXT, ".yaml pre", "clusterIP")
        assert not await browser.run(f"return {TEXT}", ".events", "Of-")
        await click(browser, "#health a", "Deployment web")
        await browser.until(TEXT, ".yaml pre", "apiVersion: apps/v1")
        assert len(await applications.list_pod_uids(cluster.reader, "Deployment", "default", "web")) == 1

        await click(browser, "#views button", "Events")
        await click(browser, "#list a", "service.a.example/web")
        await browser.until(TEXT, ".yaml pre", "apiVersion: a.example/v1")
        await click(browser, "#views button", "Resources")
        await click(browser, "#kinds button", "Service.b.example")
        await browser.until(f"{NAMES} == 'web'")
        await cluster.client.delete("crd/services.b.example")
        await browser.until(SHOWS, "#empty", "The CRD of Service.b.example was deleted")


async def test_ages_are_those_of_kubectl_after_the_clock_has_advanced(session):
    async with (
        Cluster(manifests=[build_pod("old")], test_bench=True, **STILL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#list [role=option]", "old")
        await cluster.client.create(build_event("Early"))
        await cluster.advance(600)
        await cluster.client.create(build_pod("new"))
        await browser.until(rf"/^new.*[1-9]s,old.*1\dm$/.test({ROWS}.sort().join())")
        await browser.until(r"/ 1\dm$/.test(document.querySelector('.facts').textContent)")
        await click(browser, "#views button", "Events")
        await browser.until(rf"{ROWS}.some(text => /^1\dmEarly/.test(text))")

        durations = [0, *(int(1.3**power) for power in range(76))]
        script = """return import(new URL("clock.js", location)).then(({ age, freezeAges }) => {
            freezeAges(0);
            return arguments[0].map(seconds => age(-1000 * seconds));
        })"""
        assert await browser.run(script, durations) == list(map(human_duration, durations))


async def test_a_panel_has_all_events_and_says_where_it_cuts_a_log_without_colour_codes(session):
    lines = "".join(f"\x1b[1;31mline\x1b[0m {number}\n" for number in range(1001))
    manifests = [pod("web", logs=lines), pod("short", logs="\x1b[32mfine\x1b[m")]
    async with (
        Cluster(manifests=manifests, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        for number in range(14):
            await cluster.client.create(build_event(f"Step{number}"))
        await browser.open(page.link)
        await click(browser, "#list [role=option]", "web")
        await browser.until("document.querySelector('.events').textContent.match(/Step/g)?.length == 14")
        # In a cluster with too many events for the page's list, the panel asks for its own.
        await browser.run(DROP_EVENTS)
        await browser.until(SHOWS, "#details .events", "Step13")
        await browser.until(SHOWS, ".log .note", "the last 1,000 lines")
        shown = await browser.run("return document.querySelector('.log pre').textContent")
        assert shown.splitlines() == [f"line {number}" for number in range(1, 1001)]
        await click(browser, "#list [role=option]", "short")
        await browser.until("document.querySelector('.log pre').textContent.trim() == 'fine'")
        assert not await browser.run(f"return {SHOWS}", ".log .note", "")
        assert await browser.complaints() == []


async def test_the_search_finds_what_the_api_server_finds_for_a_selector(session):
    manifests = [
        build_pod("a", team="payments", canary="", rank="2"),
        build_pod("b", team="payments", rank="10"),
        build_pod("c", team="Growth", canary="true", **{"example.com/Tier": "web"}),
        build_pod("canary", team=""),
        build_pod("e"),
    ]
    selectors = (
        *("canary", "!canary", "team=payments,canary", "team=growth", "team=Growth", "Team=Growth", "team="),
        *("team!=", "team == payments", "team= payments", "team!=payments", "! canary, team", "team,absent"),
        *("team in (payments, Growth)", "team notin (payments),!rank", "team in ()", "team in (Growth,)"),
        *("rank>2", "rank < 10", "example.com/Tier", "example.com/Tier=web", "team=,!canary", "!constructor"),
    )
    async with (
        Cluster(manifests=manifests, **STILL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await browser.until(f"{ROWS}.length == 5")
        for selector in selectors:
            expected = await cluster.client.list("pods", label_selector=selector)
            await enter(browser, "#search", selector)
            names = ",".join(each.metadata.name for each in expected)
            assert await browser.run(f"return {NAMES}") == names, selector
        for text in ('"canary"', "CANA"):
            await enter(browser, "#search", text)
            assert await browser.run(f"return {NAMES}") == "canary"
        await enter(browser, "#search", "rank>high")
        await browser.until(SHOWS, "#note", "rank>high is not a valid label selector")


async def test_tables_are_readable_and_the_health_indicator_stays_in_its_corner(session):
    async with (
        Cluster(manifests=[build_deployment("recommendations")], **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        for view, ready, opener, name in (
            ("Control plane", "#actors tbody tr", "#health a", "Deployment"),
            ("Pods", "#list .pod", "#list .row", "recommendations"),
            ("Events", "#list .event", "#list a", "pod/"),
            ("Services", "#list .any", "#list .row", "kubernetes"),
            ("Resources", "#list .any", "#list .row", "recommendations"),
        ):
            await click(browser, "#views button", view)
            await browser.until("document.querySelector(arguments[0])", ready)
            await click(browser, opener, name)
            await browser.until(TEXT, ".yaml pre", "kind")
            for width in (390, 1000, 1280):
                await browser.emulate_width(width)
                assert await browser.run(FIND_LAYOUT_FAULTS) == [], (view, width)
            await click(browser, ".close", "")


async def test_a_panel_highlights_its_row_after_a_reload_and_links_to_a_new_deployment(session):
    manifests = [build_deployment("cart"), build_deployment("till")]
    async with (
        Cluster(manifests=manifests, **STILL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Resources")
        await click(browser, "#list [role=option]", "till")
        await browser.reload()
        await browser.until(HIGHLIGHTED, "till")
        await cluster.client.delete("deployment/till")
        await browser.until(TEXT, ".facts", "deleted")
        new = await cluster.client.create(build_deployment("till"))
        await click(browser, ".successor a", "A new Deployment")
        await browser.until(TEXT, ".yaml pre", new.metadata.uid)
        await browser.until(HIGHLIGHTED, "till")


@pytest.mark.parametrize("stopping", ["the process", "the cluster", "the quorum"])
async def test_after_an_outage_a_reload_and_each_view_show_the_last_known_state(session, stopping):
    async with (
        Cluster(manifests=[pod("web", logs="hello"), pod("db")], replicas=3, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Services")
        await browser.until(TEXT, "#list", "kubernetes")
        await click(browser, "#views button", "Control plane")
        await browser.until(TEXT, "#actors", "scheduler")
        await click(browser, "#views button", "Pods")
        await click(browser, "#list [role=option]", "webdefaultRunning")
        await browser.until(TEXT, ".log pre", "hello")
        await browser.until(TEXT, ".yaml pre", "kind: Pod")
        await browser.run("return navigator.serviceWorker.ready.then(() => true)")
        if stopping == "the quorum":
            for member in (1, 2):
                await cluster.store.stop_member(member)
        else:
            await (page if stopping == "the process" else cluster).stop()

        await browser.reload()
        await browser.until(SHOWS, "#connection", "This is its last known state")
        assert await browser.run(f"return {TEXT}", "#connection", "start it again")
        await browser.until(f"{NAMES} == 'db,web'")
        await browser.until(TEXT, ".log pre", "hello")
        await browser.until(TEXT, ".yaml pre", "kind: Pod")
        for view, where, text in (
            ("Services", "#list", "kubernetes"),
            ("Nodes", "#list", "node-0"),
            ("Map", "#map", "node-0"),
            ("Events", "#list", "Scheduled"),
            ("Control plane", "#actors", "scheduler"),
            ("Resources", "#empty", "no earlier copy"),
        ):
            await click(browser, "#views button", view)
            await browser.until(SHOWS, where, text)

        if stopping == "the quorum":
            await cluster.store.start_member(1)
            await browser.until("document.querySelector('#connection').hidden")
            await cluster.client.create(pod("new"))
            await click(browser, "#views button", "Pods")
            await browser.until(f"{NAMES} == 'db,new,web'")
