"""Requests whose cost lies in what they set off: controllers' reconciles, new documents and new watches.

Each function prepares the cluster, and returns the work that is measured and a check of its result.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any, NamedTuple

from benchmarks.apiserver.recording import Watcher
from benchmarks.apiserver.target import Target
from benchmarks.harness import BenchmarkError
from kube.bench.http.connection import MERGE_PATCH, TIMEOUT

_PAUSE_SECONDS = 0.02
"""Without a pause, a controller would handle many changes in one reconcile."""
_PODS_PER_GROUP = 10


class Reaction(NamedTuple):
    """``run`` does the ``work`` ``count`` times. ``is_done`` is asked only when the servers are idle again."""

    work: str
    count: int
    run: Callable[[], object]
    is_done: Callable[[], bool] = lambda: True


def wait_for(is_done: Callable[[], object], what: str) -> None:
    end = time.monotonic() + TIMEOUT
    while not is_done():
        if time.monotonic() > end:
            raise BenchmarkError(f"{what} did not happen within {TIMEOUT:.0f} s")
        time.sleep(0.1)


def create_grouped_pods(target: Target, count: int) -> None:
    """The label ``group`` has the same number for ten pods."""
    pods = [target.pod(f"pod-{number}") for number in range(count)]
    for number, pod in enumerate(pods):
        pod["metadata"]["labels"]["group"] = str(number // _PODS_PER_GROUP)
    target.send([target.endpoint.request("POST", target.pods, pod) for pod in pods], 16)


@contextmanager
def open_watches(target: Target, pods: int) -> Iterator[Reaction]:
    """Needs ``create_grouped_pods``. The connections exist beforehand, as a client's does."""
    count, matching = 1 + pods // 10, min(_PODS_PER_GROUP, pods)
    request = target.endpoint.request(
        "GET", f"{target.pods}?watch=1&resourceVersion=0&labelSelector=group%3D0"
    )
    with ExitStack() as stack:
        watchers = [stack.enter_context(closing(Watcher(target.endpoint))) for _ in range(count)]

        def run() -> None:
            for watcher in watchers:
                watcher.open(request)
                while len(watcher.additions) < matching:
                    watcher.receive()

        yield Reaction(f"open a watch of {matching} of {pods:,} pods by a label", count, run)


def delete_pods_under_quota(target: Target, pods: int) -> Reaction:
    """Needs ``create_grouped_pods``."""
    call, count = target.endpoint.call, 1 + pods // 20
    quotas = f"/api/v1/namespaces/{target.namespace}/resourcequotas"

    def has_counted(expected: int) -> bool:
        return bool(call("GET", f"{quotas}/pods")["status"].get("used", {}).get("pods") == _format(expected))

    def run() -> None:
        for number in range(count):
            call("DELETE", f"{target.pods}/pod-{number}")
            time.sleep(_PAUSE_SECONDS)

    call("POST", quotas, {"metadata": {"name": "pods"}, "spec": {"hard": {"pods": "1M"}}})
    wait_for(lambda: has_counted(pods), "the quota's first count")
    work = f"delete a pod under a quota, beside {pods:,}"
    return Reaction(work, count, run, lambda: has_counted(pods - count))


def _format(count: int) -> str:
    """Returns the canonical quantity of a count below a million."""
    return f"{count // 1000}k" if count and count % 1000 == 0 else str(count)


def create_services(target: Target, pods: int) -> Reaction:
    endpoint, count = target.endpoint, 1 + pods // 25
    prefix = f"v1/namespaces/{target.namespace}"
    endpoint.call("POST", "/api/v1/nodes", {"metadata": {"name": target.namespace}})
    creates, updates = [], []
    for number in range(pods):
        pod = target.pod(f"pod-{number}")
        pod["metadata"]["labels"]["tier"] = "web"
        pod["spec"]["nodeName"] = target.namespace
        address = f"10.200.{number // 250}.{number % 250 + 1}"
        status = {"phase": "Running", "podIP": address, "conditions": [{"type": "Ready", "status": "True"}]}
        creates.append(endpoint.request("POST", target.pods, pod))
        updates.append(
            endpoint.request("PATCH", f"{target.pods}/pod-{number}/status", {"status": status}, MERGE_PATCH)
        )
    target.send(creates, 16)
    target.send(updates, 16)

    def create_service(name: str) -> None:
        spec = {"selector": {"tier": "web"}, "ports": [{"port": 80}]}
        endpoint.call("POST", f"/api/{prefix}/services", {"metadata": {"name": name}, "spec": spec})

    def count_endpoints() -> int:
        slices = endpoint.call("GET", f"/apis/discovery.k8s.io/{prefix}/endpointslices")["items"]
        return sum(len(each["endpoints"] or ()) for each in slices)

    def run() -> None:
        for number in range(count):
            create_service(f"web-{number}")
            time.sleep(_PAUSE_SECONDS)

    create_service("first")  # so that the controllers have started
    wait_for(lambda: count_endpoints() == pods, "the first Service's endpoints")
    work = f"a new Service of {pods:,} pods"
    return Reaction(work, count, run, lambda: count_endpoints() == pods * (count + 1))


def remove_service_pods(target: Target) -> None:
    """The node has no kubelet, so it would fail during a later row."""
    target.endpoint.call("DELETE", f"/api/v1/namespaces/{target.namespace}/services")
    target.endpoint.call("DELETE", f"{target.pods}?gracePeriodSeconds=0")
    target.endpoint.call("DELETE", f"/api/v1/nodes/{target.namespace}")


def read_openapi(target: Target, when: str) -> Reaction:
    def run() -> None:
        paths = target.endpoint.call("GET", "/openapi/v3")["paths"].values()
        target.send([target.endpoint.request("GET", each["serverRelativeURL"]) for each in paths], 1)

    return Reaction(f"all OpenAPI v3 documents {when}", 1, run)


def add_custom_resource(target: Target) -> None:
    version: dict[str, Any] = {"name": "v1", "served": True, "storage": True}
    version["schema"] = {"openAPIV3Schema": {"type": "object"}}
    names = {"plural": "notes", "kind": "Note"}
    spec = {"group": "openapi.example.com", "scope": "Cluster", "names": names, "versions": [version]}
    crd = {"metadata": {"name": "notes.openapi.example.com"}, "spec": spec}
    target.endpoint.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd)
    wait_for(
        lambda: "apis/openapi.example.com/v1" in target.endpoint.call("GET", "/openapi/v3")["paths"],
        "the new CRD's document",
    )
