"""The dashboard in a real browser, and what it refuses to other programs."""

import asyncio
import json
import random
import re
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import product
from math import ceil
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import (
    ConfigMap,
    Container,
    Event,
    Node,
    NodeCondition,
    NodeStatus,
    ObjectReference,
    Pod,
    PodSpec,
    PodStatus,
    ResourceRequirements,
    Secret,
)
from kube.api.types.rbac_v1 import ClusterRole
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.serializer import decode
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.clock import SystemClock
from kube.dashboard.server import Dashboard
from tests.dashboard.browser import Browser, chromium, programs
from tests.e2e.harness import missing
from tests.models import list_seeds

HOSTILE = "<img src=x onerror=alert(1)><script>alert(2)</script>"
ROWS = "[...document.querySelectorAll('#list [role=option]:not([hidden])')].map(row => row.textContent)"
PRESS = """
const event = new KeyboardEvent("keydown", { bubbles: true, cancelable: true, ...arguments[0] });
return document.querySelector("#list").dispatchEvent(event) ? "left to the browser" : "taken";
"""
CLICK = """[...document.querySelectorAll(arguments[0])]
    .some(each => !each.hidden && each.textContent.includes(arguments[1]) && !each.click())"""
TEXT = "document.querySelector(arguments[0])?.textContent.includes(arguments[1])"
ENTER = """(field => (field.value = arguments[1], field.value == arguments[1])
    && ["input", "change"].every(name => field.dispatchEvent(new Event(name))))(document.querySelector(arguments[0]))"""
LOCAL = {"listen": ("127.0.0.1", 0)}


@asynccontextmanager
async def serving(cluster: Cluster) -> AsyncIterator[Dashboard]:
    page = Dashboard(cluster)
    await page.start()
    try:
        yield page
    finally:
        await page.stop()


@asynccontextmanager
async def launching_chromium() -> AsyncIterator[Browser]:
    if programs() is None:
        missing("chromium", "Chromium and chromedriver are not installed")
    # Chromium's helper processes may still write there after it has ended.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        async with chromium(Path(profile)) as browser:
            yield browser


def browsing(session: Browser):
    """Opens a window in the browser that the module's tests share."""
    return session.lend_window()


async def click(browser: Browser, selector: str, text: str) -> None:
    """Click the first such element with this text, as soon as there is one."""
    await browser.until(CLICK, selector, text)


async def enter(browser: Browser, selector: str, value: str) -> None:
    """Sets the value of the search or of a picker, as a user would."""
    await browser.until(ENTER, selector, value)


def pod(name: str, **annotations: str) -> Pod:
    scripted = {f"sim.kube-actors.dev/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return Pod(
        metadata=ObjectMeta(name=name, annotations=scripted),
        spec=PodSpec(containers=(Container(name="app", image="app:1"),)),
    )


@pytest.mark.long
async def test_a_browser_follows_the_cluster(session) -> None:
    async with Cluster(nodes=2, **LOCAL) as cluster, serving(cluster) as page, browsing(session) as browser:
        client = cluster.client
        await client.create(pod("web"))
        await browser.open(page.link)
        await browser.until(f"{ROWS}.some(text => /^webdefaultRunning1/.test(text))")
        assert "token" not in await browser.run("return location.href")
        mark = "return getComputedStyle(document.querySelector('.simulated .status'), '::after').content"
        assert "simulated" in await browser.run(mark)

        # Changes arrive by themselves, and users' text stays text.
        now = time_from_unix_seconds(SystemClock().now())
        involved = ObjectReference(kind="Pod", namespace="default", name="crash")
        said = Event(
            metadata=ObjectMeta(name="said", namespace="default"),
            involved_object=involved,
            reason="Said",
            message=HOSTILE,
            last_timestamp=now,
        )
        await client.create(said)
        await client.create(pod("crash", run_time="10ms", exit_code="3", logs=HOSTILE))
        await client.delete(Pod, "web")
        await browser.until(f"(rows => rows.length == 1 && /crash.*CrashLoopBackOff/.test(rows[0]))({ROWS})")

        # By keyboard: search for the pod, and open it.
        await browser.press("/")
        await browser.press("nothing")
        await browser.until("!document.querySelector('#empty').hidden")
        await enter(browser, "#search", "")
        await browser.press("crash")
        await browser.until(f"{ROWS}.length == 1")
        await browser.press("Enter")
        await browser.until("/exit code 3/.test(document.querySelector('.why')?.textContent)")
        await browser.until(
            "/Why node-[01]: 2 of 2 nodes/.test(document.querySelector('.placement')?.textContent)"
        )
        order = "return [...document.querySelectorAll('#details section')].map(each => each.className)"
        assert await browser.run(order) == ["why", "log", "events", "family", "placement", "yaml"]
        await browser.until(TEXT, ".scores thead", "weightrawweightedrawweighted")
        await browser.until("document.querySelector('.log pre')?.textContent.includes(arguments[0])", HOSTILE)
        await browser.until(
            "document.querySelector('.happened')?.textContent.includes(arguments[0])", HOSTILE
        )
        # Events of one second are in the order in which they were recorded, not in that of their arrival.
        second = int(SystemClock().now()) + 3600
        for step in (2, 3, 1):
            metadata = ObjectMeta(name=f"crash.{second * 10**9 + step * 10**6:x}", namespace="default")
            stamp = time_from_unix_seconds(second)
            await client.create(
                Event(metadata=metadata, involved_object=involved, reason=f"Step{step}", last_timestamp=stamp)
            )
        await browser.until("/Step3.*Step2.*Step1/.test(document.querySelector('.happened').textContent)")
        await client.delete(Pod, "crash")
        await browser.until("/pod is deleted/.test(document.querySelector('.why')?.textContent)")
        await browser.press("Escape")
        assert await browser.run("return document.querySelector('#details').hidden")

        # The nodes, and the pod on one of them.
        await enter(browser, "#search", "")
        await click(browser, "#views button", "Nodes")
        await browser.until(f"{ROWS}.join() == 'node-00,node-10'")
        assert await browser.run(PRESS, {"key": "Home"}) == "taken"
        assert await browser.run(PRESS, {"key": "Home", "altKey": True}) == "left to the browser"

        # An event about something that has no line of its own shows its whole message.
        about = replace(involved, kind="Deployment", name="shop")
        await client.create(
            replace(said, metadata=ObjectMeta(name="more", namespace="default"), involved_object=about)
        )
        await click(browser, "#views button", "Events")
        row = "[...document.querySelectorAll('#list [role=option]')].find(row => /deployment.shop/.test(row.textContent))"
        await browser.until(row)
        await browser.run(f"{row}.click()")
        await browser.until("document.querySelector('#details .text')?.textContent == arguments[0]", HOSTILE)
        assert await browser.run("return document.querySelectorAll('script, img').length") == 2
        # The browser logs each request about the pod that failed because it crossed the deletion.
        late = re.compile(r"crash\S* - Failed to load resource")
        assert [each for each in await browser.complaints() if not late.search(each)] == []


APPLICATION = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: api}
spec:
  replicas: 2
  selector: {matchLabels: {app: api}}
  template: {metadata: {labels: {app: api}}, spec: {containers: [{name: api, image: api}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: api}, spec: {selector: {app: api}, ports: [{port: 80}]}}
---
apiVersion: v1
kind: Service
metadata: {name: typo}
spec: {type: NodePort, selector: {app: apy}, ports: [{port: 81, nodePort: 30080}]}
"""


@pytest.mark.long
async def test_a_service_shows_its_address_and_pods_and_a_workload_its_merged_logs(session) -> None:
    started = asyncio.Queue()

    async def api(program) -> None:
        started.put_nowait(program)
        await asyncio.Event().wait()

    cluster = Cluster(manifests=APPLICATION, programs={"api": api}, publish=["0:30080"], **LOCAL)
    async with cluster, serving(cluster) as page, browsing(session) as browser:
        first, second = await started.get(), await started.get()
        await cluster.client.create(pod("other", logs="unrelated"))
        first.logger.info("one")
        await browser.open(page.link)
        await click(browser, "#views button", "Services")
        await browser.until(
            TEXT, "#list", f"127.0.0.1:{cluster.published['30080/tcp']}The Service typo selects"
        )
        await click(browser, "#list [role=option]", "2/2api-0, api-1")
        await browser.until(TEXT, ".addresses", "no local address")  # looking opens no port
        second.logger.info(HOSTILE)
        host, port = await cluster.address("api", 80)
        await browser.until(TEXT, ".addresses", f"Port 80{host}:{port}")
        await browser.until(TEXT, "#details .pods", "2 pods")

        await click(browser, "#views button", "Resources")
        await click(browser, "#kinds button", "StatefulSet")
        await click(browser, "#list [role=option]", "apidefault2/2")
        first.logger.info("three")
        await browser.until(TEXT, ".log pre", "three")
        shown = await browser.run("return document.querySelector('.log pre').textContent")
        assert re.fullmatch(rf"api-0 .*one\napi-1 .*{re.escape(HOSTILE)}\napi-0 .*three\n", shown)
        assert await browser.complaints() == []


SITES = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Site, plural: sites}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    additionalPrinterColumns: [{name: Host, type: string, jsonPath: .spec.host}]
"""
STILL = {**LOCAL, "nodes": 0, "scheduler": False, "controllers": ("serviceaccount",)}
"""A cluster in which objects stay as the test writes them."""


def owned(name: str, *owners: tuple[str, str, str], **more: Any) -> ObjectMeta:
    """Each owner is a kind, a name and a uid."""
    references = [OwnerReference(api_version="v1", kind=kind, name=of, uid=uid) for kind, of, uid in owners]
    return ObjectMeta(name=name, owner_references=tuple(references), **more)


@pytest.mark.long
async def test_a_custom_resource_has_its_columns_its_yaml_and_its_dependents(session) -> None:
    async with Cluster(**STILL) as cluster, serving(cluster) as page, browsing(session) as browser:
        client = cluster.client
        site = {"apiVersion": "example.com/v1", "kind": "Site", "spec": {"host": HOSTILE}}
        status = {"conditions": [None, {"type": "Ready", "status": "False", "message": HOSTILE}]}
        (definition,) = await client.create_from_manifest(SITES)
        await client.wait_for(type(definition), "sites.example.com", "Established")
        other = {"name": "other", "namespace": "kube-system"}
        await client.create_from_manifest(json.dumps({**site, "metadata": other}))
        (blog,) = await client.create_from_manifest(
            json.dumps({**site, "metadata": {"name": "blog"}, "status": status})
        )
        await client.create(ConfigMap(metadata=owned("pages", ("Site", "blog", blog.metadata.uid))))
        await browser.open(page.link)
        await click(browser, "#views button", "Resources")
        await browser.until(
            f"{ROWS}.join() == arguments[0]", f"blogdefault{HOSTILE},otherkube-system{HOSTILE}"
        )

        await enter(browser, "#namespace", "default")
        await browser.until(f"{ROWS}.join() == arguments[0]", f"blogdefault{HOSTILE}")

        await click(browser, "#list [role=option]", "blog")
        await browser.until(TEXT, ".yaml pre", f"host: {HOSTILE}")
        await browser.until(TEXT, ".conditions", f"Ready: False{HOSTILE}")
        assert await browser.run("return document.querySelectorAll('script, img').length") == 2
        await click(browser, ".family button", "ConfigMappages")
        await browser.until(TEXT, ".yaml pre", "kind: ConfigMap")
        await browser.until(TEXT, ".family", "SiteblogConfigMappages")
        assert await browser.complaints() == []


@pytest.mark.long
async def test_a_thousand_nodes_fit_on_the_map_and_the_pods_of_a_lost_one_are_not_green(session) -> None:
    async with Cluster(**STILL) as cluster, serving(cluster) as page, browsing(session) as browser:
        client = cluster.client
        for number in range(1000):
            zone = "abc"[number % 3]
            ready = NodeCondition(type="Ready", status="Unknown" if zone == "b" else "True")
            room = {"cpu": Quantity("8"), "memory": Quantity("4Gi"), "pods": Quantity("110")}
            meta = ObjectMeta(name=f"node-{number}", labels={ZONE_LABEL: zone})
            await client.create(Node(metadata=meta, status=NodeStatus(allocatable=room, conditions=(ready,))))
        wanted = ResourceRequirements(requests={"cpu": Quantity("500m"), "memory": Quantity("3072Mi")})
        running = {"name": "app", "ready": True, "state": {"running": {}}}
        for name, node, ready in (("fine", "node-0", "True"), ("lost", "node-1", "False")):
            spec = PodSpec(node_name=node, containers=(Container(name="app", image="app", resources=wanted),))
            made = await client.create(Pod(metadata=ObjectMeta(name=name), spec=spec))
            conditions = [{"type": "Ready", "status": ready}]
            status = {"phase": "Running", "conditions": conditions, "containerStatuses": [running]}
            await client.update_status(replace(made, status=decode(PodStatus, json.dumps(status).encode())))
        await browser.open(page.link)
        for row, health in (("finedefaultRunning1/1", "running"), ("lostdefaultNotReady?/1", "unready")):
            await browser.until(TEXT, f"#list [data-health={health}]", row)

        await click(browser, "#views button", "Map")
        await browser.until("document.querySelectorAll('#map button').length == 1000")
        await browser.until(
            TEXT, ".zone[data-health=failing]", "b333 not ready333 nodes · 1 pod, 1 not ready"
        )
        assert await browser.run(
            "const map = document.querySelector('#map'); return map.scrollHeight <= map.clientHeight"
        )
        title = await browser.run("return document.querySelector('#map button').title")
        assert title == "node-0: Ready, 75 % of memory requested, 1 pod"

        await click(browser, "#views button", "Resources")
        await click(browser, "#kinds button[value='/api/v1/pods']", "Pod")
        await browser.until(TEXT, ".any[data-health=unready]", "NotReady")
        assert await browser.complaints() == []


@asynccontextmanager
async def reading(cluster: Cluster) -> AsyncIterator[aiohttp.ClientSession]:
    """A client with the page's token."""
    async with serving(cluster) as page:
        url, token = page.link.split("/#token=")
        async with aiohttp.ClientSession(url, headers={"Authorization": f"Bearer {token}"}) as http:
            yield http


async def test_every_kind_has_a_table_and_no_response_has_the_value_of_a_secret() -> None:
    async with Cluster(**STILL) as cluster, reading(cluster) as http:
        copied = {"kubectl.kubernetes.io/last-applied-configuration": "hunter22"}
        await cluster.client.create(
            Secret(metadata=owned("db", annotations=copied), string_data={"password": "hunter22"})
        )
        async with http.get("/kinds") as response:
            kinds = {each["kind"]: each for each in await response.json()}
        assert kinds["Secret"]["count"] == 1
        assert kinds["ClusterRole"]["count"] == len((await cluster.client.list(ClusterRole)).items)
        secret = "/object?kind=Secret&namespace=default&name=db"
        answers = {}
        for path in (secret, *(f"{each['path']}?includeObject=Object" for each in kinds.values())):
            async with http.get(
                path, headers={"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
            ) as got:
                answers[path] = await got.text()
                assert got.status == 200, path
        async with http.get("/why?namespace=default&name=secret/db") as response:
            answers["why"] = await response.text()
        assert "password: (hidden)" in answers[secret]
        assert '"cells":["db","Opaque",1,' in answers["/secrets?includeObject=Object"]
        assert [path for path, text in answers.items() if "hunter22" in text or "aHVudGVyMj" in text] == []


async def test_owners_and_dependents_may_be_missing_or_form_a_cycle() -> None:
    async with Cluster(**STILL) as cluster, reading(cluster) as http:
        client = cluster.client
        made = [await client.create(ConfigMap(metadata=owned("a")))]
        for name in "bc":
            last = made[-1].metadata
            made.append(
                await client.create(ConfigMap(metadata=owned(name, ("ConfigMap", last.name, last.uid))))
            )
        owners = ("ConfigMap", "c", made[-1].metadata.uid), ("Pod", "gone", "1")
        await client.update(ConfigMap(metadata=owned("a", *owners)))
        async with http.get("/object?kind=ConfigMap&namespace=default&name=b") as response:
            found = await response.json()
        walks = [
            [(each["name"], each["depth"], each["missing"]) for each in found[key]]
            for key in ("owners", "dependents")
        ]
        assert walks == [
            [("a", 1, False), ("c", 2, False), ("gone", 2, True)],
            [("c", 1, False), ("a", 2, False)],
        ]
        assert "managedFields" not in found["yaml"]


REQUESTS = {
    "the page": ("/", {}, "GET", 200),
    "pods": ("/api/v1/pods", {}, "GET", 200),
    "no header reaches the API server": ("/api/v1/nodes", {"Impersonate-User": "nobody"}, "GET", 200),
    "another token": ("/api/v1/pods", {"Authorization": "Bearer wrong"}, "GET", 401),
    "no token": ("/why?name=web", {"Authorization": ""}, "GET", 401),
    "a name that leads here": ("/", {"Host": "example.com"}, "GET", 421),
    "a write": ("/api/v1/pods", {}, "POST", 405),
    "secrets": ("/api/v1/secrets", {}, "GET", 404),
    "the secrets of a namespace": ("/api/v1/namespaces/default/secrets", {}, "GET", 404),
    "a watch of secrets": ("/api/v1/watch/secrets", {}, "GET", 404),
    "the table of secrets without a token": ("/secrets", {"Authorization": ""}, "GET", 401),
    "an unknown kind": ("/object?kind=Nothing&name=web", {}, "GET", 404),
    "an object without a name": ("/object?kind=Secret", {}, "GET", 404),
    "pages of pods": ("/api/v1/namespaces/default/pods/web/proxy", {}, "GET", 404),
    "no such pod": ("/why?name=web", {}, "GET", 404),
    "another file": ("/server.py", {}, "GET", 404),
}


async def test_a_websocket_needs_the_token_and_can_only_watch() -> None:
    async with Cluster(**LOCAL) as cluster, serving(cluster) as page, aiohttp.ClientSession() as http:
        url, token = page.link.split("/#token=")
        async with http.ws_connect(f"{url}/api/v1/nodes?watch=true", protocols=[f"bearer.{token}"]) as socket:
            assert (await socket.receive_json())["object"]["rows"][0]["cells"][0] == "node-0"
        for path, given, status in (
            ("/api/v1/nodes?watch=true", "wrong", 401),
            ("/api/v1/secrets?watch=true", token, 405),
            ("/api/v1/namespaces/default/pods/web/exec", token, 405),
        ):
            with pytest.raises(aiohttp.WSServerHandshakeError, match=str(status)):
                await http.ws_connect(url + path, protocols=[f"bearer.{given}"])


async def test_only_the_page_can_read_and_nothing_can_write() -> None:
    async with Cluster(**LOCAL) as cluster, serving(cluster) as page, aiohttp.ClientSession() as http:
        url, token = page.link.split("/#token=")
        answers = {}
        for name, (path, headers, method, _) in REQUESTS.items():
            given = {"Authorization": f"Bearer {token}", **headers}
            async with http.request(method, f"{url}{path}", headers=given) as response:
                answers[name] = response.status
                assert "script-src 'self'" in response.headers["Content-Security-Policy"], name
                assert "Access-Control-Allow-Origin" not in response.headers, name
        assert answers == {name: status for name, (*_, status) in REQUESTS.items()}
        own = {"Authorization": f"Bearer {token}"}
        async with http.get(f"{cluster.url}/api/v1/pods", headers=own, ssl=False) as response:
            assert response.status == 401, "the token is for the dashboard only"


LIST_IN_PAGES = """
const [size, most] = arguments, names = [], original = fetch;
window.fetch = (path, options) => original(path.replace(/limit=\\d+/, `limit=${size}`), options);
const take = rows => names.push(...rows.map(row => row.metadata.name));
const keepOnly = uids => { throw { status: 401, kept: uids.size }; };  // only this status ends `follow`
return import(new URL("api.js", location))
    .then(({ takeToken }) => takeToken())  // Firefox gives a test's script its own copies of the modules
    .then(() => import(new URL("follow.js", location)))
    .then(({ follow }) => follow("pods", { most, take, keepOnly }))
    .catch(error => [names, error.kept ?? String(error)])
    .finally(() => { window.fetch = original; });
"""


@pytest.mark.long
async def test_a_list_keeps_the_objects_of_all_pages_until_it_has_enough(session) -> None:
    names = list("abcdef")
    async with Cluster(nodes=0, **LOCAL) as cluster, serving(cluster) as page, browsing(session) as browser:
        for name in names:
            await cluster.client.create(pod(name))
        await browser.open(page.link)
        await browser.until(f"{ROWS}.length")
        for size, most in product((1, 2, 4), (3, 4, 99)):
            expected = names[: ceil(most / size) * size]
            assert await browser.run(LIST_IN_PAGES, size, most) == [expected, len(expected)]


FOLLOW_WATCHES = """
const [outcomes] = arguments, requests = [], original = setTimeout;
let now = 0;
const skipPause = (wake, pause) => { now += pause; wake(); };
const begin = path => {
    requests.push([now, new URL(path, location).searchParams.get("resourceVersion") ?? "list"]);
    now += 70;
    return { resourceVersion: String(now) };
};
window.fetch = async path => outcomes.length ? Response.json({ metadata: begin(path) }) : new Response("", { status: 401 });
window.WebSocket = class {
    close() {}
    constructor(path) {
        const metadata = begin(path), outcome = outcomes.shift();
        const events = {
            event: { type: "ADDED", object: { rows: [{ object: { metadata } }] } },
            expired: { type: "ERROR", object: { code: 410 } },
            failed: { type: "ERROR", object: { code: 500 } },
        };
        queueMicrotask(() => {
            if (outcome in events) this.onmessage({ data: JSON.stringify(events[outcome]) });
            this.onclose({ wasClean: outcome in events });
        });
    }
};
return import(new URL("follow.js", location))
    .then(({ follow }) => {
        window.setTimeout = skipPause;
        return follow("pods", { take() {}, keepOnly() {}, connected() {} });
    })
    .catch(() => requests)
    .finally(() => { window.setTimeout = original; });
"""


def predict_requests(outcomes: list[str]) -> list[list]:
    """Returns the millisecond and the resource version of each request. A response takes 70 ms."""
    requests, now, failures, version = [], 0, 0, None
    for outcome in outcomes:
        if version is None:
            requests.append([now, "list"])
            now += 70
            version = now
        requests.append([now, str(version)])
        now += 70
        if outcome == "event":
            failures, version = 0, now
        else:
            now += min(250 * 2**failures, 10_000)
            failures += 1
        if outcome == "expired":
            version = None
    return requests


@pytest.mark.long
async def test_the_pause_before_a_watch_reconnects_doubles_until_an_event_arrives(session) -> None:
    async with Cluster(**STILL) as cluster, serving(cluster) as page, browsing(session) as browser:
        await browser.open(page.link.partition("#")[0])  # without a token, the page itself sends no request
        for seed in list_seeds():
            outcomes = [
                *random.Random(seed).choices(["event", "unreachable", "expired", "failed"], k=30),
                "expired",  # the list that follows is refused, which ends the run
            ]
            assert await browser.run(FOLLOW_WATCHES, outcomes) == predict_requests(outcomes), f"seed {seed}"
