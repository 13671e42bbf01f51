"""Each query parameter that the served OpenAPI documents name has its effect.

The operations of some resources stand for those of all others with the same action and subresource. A parameter that
is published without a probe here fails the test.
"""

import asyncio
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from kube.apimachinery.patch.merge import apply_merge_patch
from kube.apiserver.http import tls
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from tests.apiserver.every_resource import TABLE_OF_ROWS, definition
from tests.apiserver.test_free_form import ANYTHING, APPLY, THINGS, started
from tests.compatibility.rest import MERGE_PATCH, Reply, Rest

NUMBERS = count(1)
CONTAINERS = [{"name": name, "image": "a", "resources": {"requests": {"cpu": "1m"}}} for name in "ab"]
TREES: dict[str, dict[str, Any]] = {
    "/api/v1/namespaces/{namespace}/pods": {"spec": {"containers": CONTAINERS}},
    "/api/v1/namespaces/{namespace}/services": {"spec": {"ports": [{"port": 80}]}},
    "/api/v1/namespaces/{namespace}/serviceaccounts": {},
    "/api/v1/namespaces": {},
    "/apis/apps/v1/namespaces/{namespace}/deployments": TABLE_OF_ROWS["apps", "v1", "deployments"].tree,
    "/apis/certificates.k8s.io/v1/certificatesigningrequests": TABLE_OF_ROWS["certificates.k8s.io", "v1", "certificatesigningrequests"].tree,
    "/apis/example.com/v1/namespaces/{namespace}/things": {"apiVersion": "example.com/v1", "kind": "Thing", "spec": {"replicas": 1}},
}  # fmt: skip
"""The resources whose operations are tried, with a valid object."""

CHANGES: dict[str, Callable[[int], dict[str, Any]]] = {
    "": lambda n: {"metadata": {"labels": {"n": str(n)}}},
    "scale": lambda n: {"spec": {"replicas": n}},
    "finalize": lambda n: {"spec": {"finalizers": [f"example.com/f{n}"]}},
    "approval": lambda n: {"status": {"conditions": [{"type": "Approved", "status": "True", "message": str(n)}]}},
    "status": lambda n: {"status": {"conditions": [{"type": "Probed", "status": "True", "reason": "A", "message": str(n), "lastTransitionTime": "2027-01-01T00:00:00Z"}]}},
    "resize": lambda n: {"spec": {"containers": [each | {"resources": {"requests": {"cpu": f"{n}m"}}} for each in CONTAINERS]}},
    "ephemeralcontainers": lambda n: {"spec": {"ephemeralContainers": [{"name": "e", "image": str(n)}]}},
    "binding": lambda _: {"target": {"name": "far"}},
    "eviction": lambda _: {"apiVersion": "policy/v1", "kind": "Eviction"},
    "token": lambda _: {"spec": {}},
}  # fmt: skip
"""What a write to each subresource changes, or its body."""

WITHOUT_EFFECT = {
    **{("post", name, "fieldManager"): "the body is not stored" for name in ("binding", "eviction", "token")},
    ("post", "token", "dryRun"): "a token is not stored",
    ("connect", "proxy", "path"): "the rest of the URL's path takes its place",
    ("get", "log", "pretty"): "a log is not JSON",
    ("deletecollection", "", "timeoutSeconds"): "only a watch has a time limit",
}
"""In Kubernetes too."""


class Kubelet(BaseHTTPRequestHandler):
    """Answers each request with its own target."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.path)))
        self.end_headers()
        self.wfile.write(self.path.encode())

    do_POST = do_GET  # noqa: N815  # the name that the base class looks for

    def log_message(self, *_: Any) -> None:
        pass


class Call:
    """One operation, on a new object."""

    def __init__(self, rest: Rest, collection: str, method: str, below: str, kind: dict[str, str]) -> None:
        self.rest, self.method, self.kind = rest, method.upper(), kind
        self.tree = TREES[collection]
        self.collection = collection.format(namespace="default")
        self.subresource = below.removeprefix("/{name}").removeprefix("/")
        self.group = f"g{next(NUMBERS)}"
        self.made = self.another()
        self.name = self.made["metadata"]["name"]
        self.item = f"{self.collection}/{self.name}"
        self.url = self.collection + below.format(name=self.name)
        self.only = {} if below or self.method == "POST" else {"labelSelector": f"group={self.group}"}

    def new(self) -> dict[str, Any]:
        return self.tree | {"metadata": {"name": f"o{next(NUMBERS):06}", "labels": {"group": self.group}}}

    def another(self) -> Any:
        return self.rest.create(self.collection, self.new())

    def body(self) -> Any:
        if self.method in ("GET", "DELETE"):
            return None
        if self.url == self.collection:
            return self.new()
        change = CHANGES[self.subresource](next(NUMBERS))
        if self.method == "POST":
            return change | {"metadata": {"name": self.name}}
        if self.subresource == "resize":  # a merge patch replaces the list, which must keep its defaults
            containers = map(apply_merge_patch, self.made["spec"]["containers"], change["spec"]["containers"])
            change = {"spec": {"containers": list(containers)}}
        read = self.item if self.subresource == "finalize" else self.url
        return apply_merge_patch(self.rest.get(read), change) if self.method == "PUT" else change

    def __call__(self, body: Any = None, **query: Any) -> Reply:
        kind = MERGE_PATCH if self.method == "PATCH" else "application/json"
        return self.rest(self.method, self.url, body or self.body(), content_type=kind, **(self.only | query))

    def ok(self, **query: Any) -> Any:
        reply = self(**query)
        assert reply.status < 300, reply.body
        return reply.json

    def state(self) -> list[Any]:
        return list(self.rest.get(self.collection, labelSelector=f"group={self.group}")["items"])

    def names(self, **query: Any) -> list[str]:
        """The objects that a list shows, or that the deletion of a collection would delete."""
        dry = {"dryRun": "All"} if self.method == "DELETE" else {}
        return [each["metadata"]["name"] for each in self.ok(**dry, **query)["items"]]

    def events(self, **query: Any) -> Any:
        return closing(self.rest.watch(self.url, **(self.only | query)))


def pretty(call: Call) -> None:
    assert call(pretty="true").body.startswith(b'{\n  "')


def dry_run(call: Call) -> None:
    before = call.state()
    call.ok(dryRun="All")
    assert call.state() == before
    call.ok()
    assert call.state() != before


def field_manager(call: Call) -> None:
    call.ok(fieldManager="probe")
    assert "probe" in [
        entry["manager"] for each in call.state() for entry in each["metadata"].get("managedFields", ())
    ]


def field_validation(call: Call) -> None:
    body = apply_merge_patch(call.body(), {"metadata": {"unknown": 1}})
    assert call(body, fieldValidation="Strict").status in (400, 422)
    ignored = call(body, fieldValidation="Ignore")
    assert ignored.status < 300
    assert "unknown" not in ignored.headers.get("Warning", "")


def force(call: Call) -> None:
    def apply(manager: str, **query: Any) -> int:
        group = call.kind["group"] and f"{call.kind['group']}/"
        head = {
            "apiVersion": group + call.kind["version"],
            "kind": call.kind["kind"],
            "metadata": {"name": call.name},
        }
        config = apply_merge_patch(head, CHANGES[call.subresource](next(NUMBERS)))
        return call.rest("PATCH", call.url, config, content_type=APPLY, fieldManager=manager, **query).status

    assert apply("first", force="true") == 200
    assert apply("second") == 409


def label_selector(call: Call) -> None:
    call.another()
    assert call.names(labelSelector=f"group={call.group}") == [
        each["metadata"]["name"] for each in call.state()
    ]
    assert call.names(labelSelector="group=none") == []


def field_selector(call: Call) -> None:
    call.another()
    assert call.names(fieldSelector=f"metadata.name={call.name}") == [call.name]


def paging(call: Call) -> None:
    second = call.another()["metadata"]["name"]
    assert call.names(limit=1) == [call.name]
    token = call.rest.get(call.collection, limit=1, **call.only)["metadata"]["continue"]
    assert call.names(continue_=token) == [second]


def versions(call: Call) -> None:
    call.another()
    then = call.made["metadata"]["resourceVersion"]
    assert call.names(resourceVersion=then, resourceVersionMatch="Exact") == [call.name]
    assert len(call.names(resourceVersion=then, resourceVersionMatch="NotOlderThan")) > 0


def watch(call: Call) -> None:
    with call.events() as events:
        assert next(events) == ("ADDED", call.rest.get(call.item))


def initial_events(call: Call) -> None:
    if call.method == "DELETE":
        assert call(sendInitialEvents="true").status == 422
        return
    query = {
        "resourceVersion": call.made["metadata"]["resourceVersion"],
        "resourceVersionMatch": "NotOlderThan",
    }
    with call.events(sendInitialEvents="true", **query) as events:
        assert next(events)[1]["metadata"]["name"] == call.name


def bookmarks(call: Call) -> None:
    query = {
        "sendInitialEvents": "true",
        "resourceVersionMatch": "NotOlderThan",
        "allowWatchBookmarks": "true",
    }
    with call.events(**query) as events:
        assert [next(events)[0], next(events)[0]] == ["ADDED", "BOOKMARK"]


def timeout(call: Call) -> None:
    """One second passes only once, because all watches have the same code."""
    if call.made["kind"] == "Pod":
        with call.events(seconds=1) as events:
            assert len(list(events)) == 1


def grace_period(call: Call) -> None:
    """Only a pod on a node has one."""
    if call.made["kind"] == "Pod":
        call.rest.create(f"{call.item}/binding", {"metadata": {"name": call.name}, "target": {"name": "far"}})
        call.ok(gracePeriodSeconds=77)
        assert call.rest.get(call.item)["metadata"]["deletionGracePeriodSeconds"] == 77


def finalizer(expected: str, **query: Any) -> Callable[[Call], None]:
    def probe(call: Call) -> None:
        call.ok(**query)
        assert expected in call.rest.get(call.item)["metadata"]["finalizers"]

    return probe


def ignore_read_error(call: Call) -> None:
    """It is refused for an object that can be read, and for collections. `test_corrupt_objects` has the others."""
    if call.made["kind"] != "Namespace":  # which has a deletion of its own
        assert call(ignoreStoreReadErrorWithClusterBreakingPotential="true").status in (409, 422)


PROBES: dict[str, Callable[[Call], None]] = {
    "allowWatchBookmarks": bookmarks,
    "continue": paging,
    "dryRun": dry_run,
    "fieldManager": field_manager,
    "fieldSelector": field_selector,
    "fieldValidation": field_validation,
    "force": force,
    "gracePeriodSeconds": grace_period,
    "ignoreStoreReadErrorWithClusterBreakingPotential": ignore_read_error,
    "labelSelector": label_selector,
    "limit": paging,
    "orphanDependents": finalizer("orphan", orphanDependents="true"),
    "pretty": pretty,
    "propagationPolicy": finalizer("foregroundDeletion", propagationPolicy="Foreground"),
    "resourceVersion": versions,
    "resourceVersionMatch": versions,
    "sendInitialEvents": initial_events,
    "timeoutSeconds": timeout,
    "watch": watch,
}


@contextmanager
def node(rest: Rest, name: str, authority: CertificateAuthority) -> Iterator[None]:
    """A node with a pod of the same name, and a kubelet whose certificate is from ``authority``."""
    with HTTPServer(("127.0.0.1", 0), Kubelet) as server:
        context = tls.create_server_context(
            authority.issue_server_cert(SystemClock().now(), ("127.0.0.1",)), b""
        )
        server.socket = context.wrap_socket(server.socket, server_side=True)
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": server.server_port}},
        }
        rest.create("/api/v1/nodes", {"metadata": {"name": name}, "status": status})
        spec = {"nodeName": name, "containers": CONTAINERS}
        rest.create("/api/v1/namespaces/default/pods", {"metadata": {"name": name}, "spec": spec})
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()


def reaches_the_kubelet(rest: Rest, subresource: str, parameter: dict[str, Any]) -> None:
    name = parameter["name"]
    value = {"boolean": "true", "integer": "7", "string": "b"}[parameter["schema"]["type"]]
    pod = "stranger" if name == "insecureSkipTLSVerifyBackend" else "far"
    url = f"/api/v1/namespaces/default/pods/{pod}/{subresource}"
    without = rest("GET", url, container="a")
    given = rest("GET", url, **{"container": "a", name: "7" if name == "ports" else value})
    assert given.status == (422 if name == "stream" else 200), given.body  # its feature is in alpha
    assert given.body != without.body


def published(rest: Rest) -> Iterator[tuple[str, str, dict[str, Any], dict[str, Any]]]:
    """The path, method and operation of each query parameter."""
    for entry in rest.get("/openapi/v3")["paths"].values():
        for path, item in rest.get(entry["serverRelativeURL"])["paths"].items():
            for method in item.keys() - {"parameters"}:
                for parameter in (*item.get("parameters", ()), *item[method].get("parameters", ())):
                    if parameter["in"] == "query":
                        yield path, method, item[method], parameter


def probe_all(rest: Rest) -> None:
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    things = definition(
        "things", "Thing", schema={"openAPIV3Schema": ANYTHING}, subresources={"status": {}, "scale": scale}
    )
    rest.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", THINGS | things)
    rest.until("/apis/example.com/v1/things", lambda _: True)
    everything, tried, failures = set(), set(), []
    for path, method, operation, parameter in sorted(published(rest), key=lambda each: each[:2]):
        collection, name, subresource = path.removesuffix("/{path}").partition("/{name}")
        what = (operation["x-kubernetes-action"], subresource.removeprefix("/"), parameter["name"])
        everything.add(what)
        if what in WITHOUT_EFFECT or collection not in TREES:
            continue
        if path.endswith("certificatesigningrequests/{name}/status"):
            continue  # the conditions that the probes write have their owners through `approval`
        tried.add(what)
        try:
            if what[0] == "connect" or what[1] == "log":
                reaches_the_kubelet(rest, what[1], parameter)
            else:
                kind = operation["x-kubernetes-group-version-kind"]
                PROBES[what[2]](Call(rest, collection, method, name + subresource, kind))
        except AssertionError as error:
            failures.append(f"{method} {path}?{what[2]}: {str(error)[:250]}")
    assert not failures, "\n".join(failures)
    assert everything - tried == WITHOUT_EFFECT.keys()


@pytest.mark.long
async def test_each_published_parameter_has_its_effect(tmp_path: Path):
    def run(rest: Rest, own: CertificateAuthority) -> None:
        rest.create("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        other = CertificateAuthority.create(SeededRandom(1))
        with node(rest, "far", own), node(rest, "stranger", other):
            probe_all(rest)

    async with started(tmp_path) as (cluster, rest):
        await asyncio.to_thread(run, rest, cluster._api.authority)
