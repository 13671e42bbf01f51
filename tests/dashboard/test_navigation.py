"""The dashboard keeps the user's place, works in many tabs, and has no dead ends."""

import pytest

from kube import Cluster
from kube.bench.reporting import page as report
from kube.bench.reporting.results import Row, RunResult
from tests.dashboard.test_dashboard import LOCAL, ROWS, STILL, TEXT, browsing, click, enter, serving

pytestmark = pytest.mark.long

NAMES = "[...document.querySelectorAll('#list [role=option]:not([hidden])')].sort((a, b) => a.index - b.index).map(row => row.firstChild.textContent).join()"
PLACE = """[
    document.querySelector("#views [aria-pressed=true]")?.firstChild.data,
    document.querySelector("#namespace").value,
    document.querySelector("#search").value,
    document.querySelector("#columns [aria-pressed=true]")?.textContent,
    document.querySelector("#details .log") && document.querySelector("#details h2").textContent,
].join("|") == arguments[0]"""
IS_CUT = "return [...document.querySelectorAll('#list [role=option] > :first-child')].some(each => each.scrollWidth > each.clientWidth || each.scrollHeight > each.clientHeight + 2)"


def build_pod(name, namespace="default", image="app", **labels):
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [{"name": "app", "image": image}]},
    }


def build_deployment(name, image="app"):
    template = build_pod(name, image=image, app=name) | {"metadata": {"labels": {"app": name}}}
    spec = {
        "selector": {"matchLabels": {"app": name}},
        "template": {key: template[key] for key in ("metadata", "spec")},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": {"team": name}},
        "spec": spec,
    }


PODS = [
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
    build_pod("web-a", "shop", team="payments"),
    build_pod("web-b", "shop", "app:404", team="payments-eu"),
    build_pod("db", "shop"),
    build_pod("web-a", team="payments"),
    build_pod("web-c", image="app:404"),
]


async def test_a_reload_the_back_button_and_a_copied_address_show_the_same_view(session):
    async with (
        Cluster(manifests=PODS, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await enter(browser, "#namespace", "shop")
        await browser.press("/")
        await browser.press("web")
        await click(browser, "#columns button", "Status")
        await browser.until(f"{NAMES} == 'web-b,web-a'")
        await click(browser, "#list [role=option]", "web-a")
        place = "Pods|shop|web|Status|web-a"
        await browser.until(PLACE, place)
        await browser.call("POST", "/refresh")
        await browser.until(PLACE, place)
        await click(browser, "#views button", "Control plane")
        await browser.call("POST", "/back")
        await browser.until(PLACE, place)
        address = await browser.run("return location.href")
        assert page.link.partition("=")[2] not in address
        assert await browser.call("GET", "/cookie") == []
        for earlier in ("Pods|shop|web|Status|", "Pods|shop|web|Name|", "Pods|shop||Name|", "Pods|||Name|"):
            await browser.call("POST", "/back")
            await browser.until(PLACE, earlier)
        await browser.open_window(address)
        await browser.until(PLACE, place)
        await browser.until(TEXT, ".facts", "shop")


async def test_another_namespace_keeps_the_filter_and_the_order_and_search_takes_labels(session):
    manifests = [*PODS, build_deployment("cart"), build_deployment("till")]
    async with (
        Cluster(manifests=manifests, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#filters button", "failing")
        await click(browser, "#columns button", "Namespace")
        await browser.until(f"{NAMES} == 'web-c,web-b'")
        await enter(browser, "#namespace", "shop")
        await browser.until(f"{NAMES} == 'web-b'")
        await enter(browser, "#namespace", "")
        await browser.until(f"{NAMES} == 'web-c,web-b'")
        await click(browser, "#filters button", "failing")
        for text, names in (
            ("team=payments", "web-a,web-a"),
            ("team shop/", "web-a,web-b"),
            ("team != payments, shop/", "db,web-b"),
            ("team in (a, payments-eu)", "web-b"),
            ("team notin (payments,payments-eu) web", "web-c"),
        ):
            await enter(browser, "#search", text)
            await browser.until(f"{NAMES} == arguments[0]", names)
        await enter(browser, "#search", "team=till")
        await click(browser, "#views button", "Resources")
        await browser.until(f"{NAMES} == 'till'")


async def test_a_reload_and_the_back_button_keep_the_scroll_position(session):
    pods = [build_pod(f"web-{number}") for number in range(80)]
    async with (
        Cluster(manifests=pods, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await browser.until("(document.querySelector('#list').scrollTop = 900) == history.state?.scrollTop")
        await browser.call("POST", "/refresh")
        await browser.until("document.querySelector('#list').scrollTop == 900")
        await click(browser, "#views button", "Nodes")
        await browser.until(f"{NAMES}.startsWith('node-0')")
        await browser.call("POST", "/back")
        await browser.until("document.querySelector('#list').scrollTop == 900")


async def test_an_address_of_something_that_does_not_exist_says_so(session):
    async with Cluster(**LOCAL) as cluster, serving(cluster) as page, browsing(session) as browser:
        await browser.open(page.link)
        await browser.run(
            "location.search = 'view=resources&table=apis/a.example/v1/cakes&open=Pod//default/typo/'"
        )
        await browser.until(TEXT, "#empty", "no kind at apis/a.example/v1/cakes")
        await browser.until(TEXT, ".facts", "not found")


async def test_ten_tabs_work_at_once_each_with_a_log(session):
    async with (
        Cluster(manifests=PODS, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        windows = []
        for _ in range(10):
            windows.append(await browser.open_window(page.link))
            await click(browser, "#list [role=option]", "db")
            await browser.until(TEXT, ".log pre", "The log is empty.")
        await cluster.client.create(build_pod("new"))
        for window in windows:
            await browser.switch_to(window)
            await browser.until(TEXT, "#list", "newdefaultRunning")
            await browser.until("document.querySelector('#connection').hidden")


async def test_a_page_without_the_token_names_the_command_and_takes_the_link_in_the_same_tab(session):
    async with (
        Cluster(manifests=PODS, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        address = page.link.partition("#")[0]
        for wrong in (address, f"{address}#token=wrong"):
            await browser.open(wrong)
            await browser.until("/kube dashboard/.test(document.body.innerText)")
            assert "No objects" not in await browser.run("return document.body.innerText")
        await browser.open(page.link)
        await browser.until(f"{ROWS}.length == 5")
        # A wrong link in one tab does not lock out the next.
        await browser.open_window(f"{address}#token=wrong")
        await browser.until("/kube dashboard/.test(document.body.innerText)")
        await browser.open_window(address)
        await browser.until(f"{ROWS}.length == 5")


async def test_a_cause_of_ill_health_and_the_object_of_an_event_are_links(session):
    manifests = [build_deployment("cart", "app:404"), build_deployment("till")]
    async with (
        Cluster(manifests=manifests, **LOCAL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.open(page.link)
        await click(browser, "#views button", "Control plane")
        await click(browser, "#findings a", "Deployment cart")
        await browser.until(TEXT, ".yaml pre", "image: app:404")
        await browser.until("document.querySelector('#details .log')")
        await click(browser, "#views button", "Events")
        await enter(browser, "#search", "deployment/")
        await click(browser, "#list a", "deployment/till")
        await browser.until(TEXT, ".yaml pre", "team: till")
        await click(browser, "#list [role=option]", "deployment/cart")
        await click(browser, "#details a", "deployment/cart")
        await browser.until(TEXT, ".yaml pre", "team: cart")


async def test_names_are_readable_on_a_phone(session):
    manifests = [build_deployment("recommendation-service"), build_pod("recommendation-5d8f7")]
    async with (
        Cluster(manifests=manifests, **STILL) as cluster,
        serving(cluster) as page,
        browsing(session) as browser,
    ):
        await browser.emulate_width(390)
        await browser.open(page.link)
        for view, name in (
            ("Pods", "5d8f7"),
            ("Resources", "recommendation-service"),
            ("Services", "kubernetes"),
        ):
            await click(browser, "#views button", view)
            await browser.until(TEXT, "#list", name)
            assert not await browser.run(IS_CUT), view
            assert await browser.run("return document.documentElement.scrollWidth") == 390


async def test_the_tables_of_a_benchmarks_report_fit_their_cards_on_a_phone(session, tmp_path):
    rows = [
        Row(f"create: request to pod ready {each}", "ms", [12345.0, 23456.0, 34567.0])
        for each in ("p50", "p99")
    ]
    summary = [["work", "kube-actors", "Kubernetes", "ratio", "range", "CPU ratio"]]
    summary.append(["custom resources: patch", "12,404/s", "11,862/s", "5.47", "3.7-6.6", "10.48"])
    (path := tmp_path / "report.html").write_text(
        report.page("run", [RunResult(benchmark="run", rows=rows, summary=summary)]), "utf-8"
    )
    async with browsing(session) as browser:
        await browser.emulate_width(390)
        await browser.open(path.as_uri())
        overflows = "return [...document.querySelectorAll(':has(> table)')].map(each => each.scrollWidth - each.clientWidth)"
        assert set(await browser.run(overflows)) == {0}
