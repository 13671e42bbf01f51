"""An API server without controllers, on virtual time, for tests that need exact times or a certain order of events.

It stands in for the modules ``time``, ``socket`` and ``selectors``, so the load generator runs unchanged.
"""

import heapq
import itertools
import json
import re
from collections import deque
from math import inf
from types import SimpleNamespace
from urllib.parse import parse_qsl

from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.bench.http.connection import ApiEndpoint
from kube.bench.http.target import RunTarget
from kube.bench.running.discovery import DiscoveredResource

LATENCY = 0.001
PAGE_SIZE = 2
RESOURCES = {
    each.kind: DiscoveredResource(each.api_version, each.plural, each.namespaced)
    for each in build_builtin_resource_table().list_storage_version_resources()
} | {
    "Page": DiscoveredResource("example.com/v1", "pages", True),
    "Region": DiscoveredResource("example.com/v1", "regions", False),
}
PATH = re.compile(r"/apis?/((?:[^/]+/)??v\d\w*)(?:/namespaces/([^/]+)(?=/))?/?([^/]*)/?([^/]*)")


class Socket:
    def __init__(self, server):
        self.server, self.inbox = server, deque()
        self.setsockopt = self.settimeout = self.close = lambda *_: None

    def sendall(self, request):
        self.server.handle(self, request)

    def recv(self, _):
        self.server.sleep(inf, until=lambda: self.inbox)
        return self.inbox.popleft()


class Selector:
    def __init__(self, server):
        self.server, self.keys = server, {}
        self.unregister, self.close = self.keys.pop, self.keys.clear

    def register(self, socket, _, data):
        self.keys[socket] = SimpleNamespace(data=data)

    def select(self, timeout):
        self.server.sleep(timeout, until=lambda: any(each.inbox for each in self.keys))
        return [(key, 1) for socket, key in self.keys.items() if socket.inbox]


class FakeServer:
    """Patterns are searched in lines such as ``GET /api/v1/pods?limit=1``. ``after`` is in seconds from now."""

    def __init__(self, monkeypatch):
        self.now = 0.0
        self.endpoint = ApiEndpoint("http://fake.invalid", None)
        self.objects, self.sockets = {}, []
        self._requests, self._timers, self._watches = [], [], {}
        self._responses, self._delays = {}, {}
        self.on_change = lambda _change, _tree: None
        self._numbers = itertools.count(1)
        clock = SimpleNamespace(perf_counter=lambda: self.now, process_time=float, sleep=self.sleep)
        running = [f"running.{name}" for name in ("admission", "cleanup", "preparation", "runner")]
        for module in ("run", "servers", "http.load", "http.streams", *running):
            monkeypatch.setattr(f"kube.bench.{module}.time", clock)
        sockets = SimpleNamespace(create_connection=self._connect, IPPROTO_TCP=0, TCP_NODELAY=0)
        monkeypatch.setattr("kube.bench.http.connection.socket", sockets)
        selectors = SimpleNamespace(DefaultSelector=lambda: Selector(self), EVENT_READ=1)
        monkeypatch.setattr("kube.bench.http.load.selectors", selectors)

    def target(self, is_guest=False):
        return RunTarget(self.endpoint, "default", guest_id="guest" if is_guest else "")

    def lines(self, pattern=""):
        return [line for line, _ in self._requests if re.search(pattern, line)]

    def bodies(self, pattern):
        return [body for line, body in self._requests if re.search(pattern, line)]

    def respond(self, pattern, status, times=10**9, **body):
        """Sends this response instead of executing the requests."""
        self._responses[pattern] = itertools.repeat((status, body), times)

    def delay(self, pattern, seconds):
        """Delays responses and the events of watches. The requests take effect at once."""
        self._delays[pattern] = seconds

    def put(self, *trees, after=0):
        """Creates or patches objects."""
        for tree in trees:
            self.call_later(after, self._write, _key_of(tree), tree)

    def remove(self, tree, after=0):
        self.call_later(after, self._remove, _key_of(tree))

    def end_watches(self):
        while self._watches:
            self._watches.popitem()[0].inbox.append(chunk(b""))

    def call_later(self, after, function, *arguments):
        if after:
            heapq.heappush(self._timers, (self.now + after, next(self._numbers), function, arguments))
        else:
            function(*arguments)

    def sleep(self, seconds, until=bool):
        end = self.now + seconds
        while not until() and self._timers and self._timers[0][0] <= end:
            self.now, _, function, arguments = heapq.heappop(self._timers)
            function(*arguments)
        if not until():
            self.now = end
        assert self.now < 500, "the client waits forever"

    def handle(self, socket, request):
        line = request.partition(b" HTTP/")[0].decode()
        body = json.loads(request.partition(b"\r\n\r\n")[2] or "null")
        self._requests.append((line, body))
        scripted = (
            each for pattern, rest in self._responses.items() if re.search(pattern, line) for each in rest
        )
        if response := next(scripted, None) or self._execute(socket, line, body):
            content = json.dumps(response[1]).encode()
            self._send(
                socket, line, b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n" % (response[0], len(content))
            )
            self._send(socket, line, content)

    def _connect(self, *_):
        self.sockets.append(Socket(self))
        return self.sockets[-1]

    def _send(self, socket, line, data):
        delays = (seconds for pattern, seconds in self._delays.items() if re.search(pattern, line))
        self.call_later(max(delays, default=LATENCY), socket.inbox.append, data)

    def _execute(self, socket, line, body):
        method, path, rest = re.match(r"(\w+) ([^?]*)\??(.*)", line).groups()
        query = dict(parse_qsl(rest))
        if not (found := PATH.match(path)):
            return 200, {"groups": []}
        version, namespace, plural, name = found.groups("")
        if not plural:
            return 200, {"resources": list(_describe_resources(version))}
        if "watch" in query:
            self._watches[socket] = line, (plural, namespace, query)
            socket.inbox.append(b"HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n")
            return None
        if "dryRun" in query:
            return 201, body
        if body:
            return 200, self._write((plural, namespace, name or body["metadata"]["name"]), body)
        if not name:
            return 200, self._list(plural, namespace, query)
        key = plural, namespace, name
        if key not in self.objects:
            return 404, {}
        return 200, self.objects[key] if method == "GET" else self._delete(key)

    def _list(self, plural, namespace, query):
        items = [
            tree for key, tree in self.objects.items() if _is_selected(key, tree, plural, namespace, query)
        ]
        start = int(query.get("continue", 0))
        end = start + PAGE_SIZE if "limit" in query else len(items)
        metadata = {"resourceVersion": str(next(self._numbers)), "continue": str(end) if items[end:] else ""}
        return {"metadata": metadata, "items": items[start:end]}

    def _write(self, key, patch):
        old = self.objects.get(
            key, {"metadata": {"namespace": key[1], "uid": "/".join(key), "generation": 0}}
        )
        new = apply_merge_patch(old, patch)
        if new != old:
            generation = old["metadata"]["generation"] + (new.get("spec") != old.get("spec"))
            self.objects[key] = self._emit(
                "MODIFIED" if key in self.objects else "ADDED", key, new, generation=generation
            )
        return self.objects[key]

    def _delete(self, key):
        if self.objects[key]["metadata"].get("finalizers"):
            return self._write(key, {"metadata": {"deletionTimestamp": "now"}})
        self._remove(key)
        return {"kind": "Status", "metadata": {}}

    def _remove(self, key):
        self._emit("DELETED", key, self.objects.pop(key))

    def _emit(self, change, key, tree, **metadata):
        tree = apply_merge_patch(
            tree, {"metadata": {"resourceVersion": str(next(self._numbers)), **metadata}}
        )
        for socket, (line, selection) in self._watches.items():
            if _is_selected(key, tree, *selection):
                self._send(socket, line, chunk(json.dumps({"type": change, "object": tree}).encode() + b"\n"))
        self.on_change(change, tree)
        return tree


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


def _key_of(tree):
    resource, metadata = RESOURCES[tree["kind"]], tree["metadata"]
    return (
        resource.plural,
        metadata.get("namespace", "default" if resource.is_namespaced else ""),
        metadata["name"],
    )


def _describe_resources(version):
    for kind, each in RESOURCES.items():
        if each.version == version:
            for name in (each.plural, f"{each.plural}/status"):
                yield {"kind": kind, "name": name, "namespaced": each.is_namespaced}


def _is_selected(key, tree, plural, namespace, query):
    label, _, value = query.get("labelSelector", "").partition("=")
    labels = tree["metadata"].get("labels", {})
    has_label = not label or (label in labels and value in ("", labels[label]))
    return key[0] == plural and namespace in ("", key[1]) and has_label
