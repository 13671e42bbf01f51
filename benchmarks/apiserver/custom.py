"""Create, patch and apply of a custom resource over HTTPS, as operators send them."""

import time
from argparse import Namespace
from typing import Any

from benchmarks.apiserver.connection import APPLY_PATCH, MERGE_PATCH, TIMEOUT
from benchmarks.apiserver.target import Target, add_target_options, removed_afterwards, targets
from benchmarks.harness import BenchmarkError, Parser, Report

DESCRIPTION = (
    "The CRD resembles one from kubebuilder: a schema with defaults, limits, a CEL rule, lists with keys, and "
    "conditions in a status subresource. Each object is created, gets an annotation and a status by merge patches, "
    "and a changed spec by server-side apply. The warm-up uses a tenth as many objects and is not counted. The CRD is "
    "deleted afterwards. Checked: every object exists, and the last one has all changes."
)
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
TEXT = {"type": "string"}


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--objects", 1000, "objects per run")
    parser.option("--connections", 4, "number of connections")
    add_target_options(parser)


def fields(*required: str, **properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties} | ({"required": required} if required else {})


def keyed(key: str, items: dict[str, Any]) -> dict[str, Any]:
    return {
        "type": "array",
        "items": items,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": [key],
    }


def definition(group: str) -> dict[str, Any]:
    amounts = {"type": "object", "additionalProperties": {"x-kubernetes-int-or-string": True}}
    spec = fields(
        "image",
        image=TEXT | {"minLength": 1},
        replicas={"type": "integer", "format": "int32", "minimum": 0, "default": 1},
        maxReplicas={"type": "integer", "format": "int32", "default": 10},
        policy=TEXT | {"enum": ["Retain", "Delete"], "default": "Retain"},
        storage=fields(size=TEXT | {"pattern": "^[0-9]+[MGT]i$"}, className=TEXT),
        resources=fields(requests=amounts, limits=amounts),
        env=keyed("name", fields("name", name=TEXT, value=TEXT)),
    ) | {"x-kubernetes-validations": [{"rule": "self.replicas <= self.maxReplicas"}]}
    condition = fields(
        *("type", "status", "reason", "message", "lastTransitionTime"),
        type=TEXT | {"maxLength": 316},
        status=TEXT | {"enum": ["True", "False", "Unknown"]},
        reason=TEXT | {"pattern": "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"},
        message=TEXT,
        lastTransitionTime=TEXT | {"format": "date-time"},
    )
    status = fields(
        observedGeneration={"type": "integer", "format": "int64"}, conditions=keyed("type", condition)
    )
    schema = fields(apiVersion=TEXT, kind=TEXT, metadata={"type": "object"}, spec=spec, status=status)
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}},
    }
    names = {"kind": "Database", "plural": "databases"}
    return {
        "metadata": {"name": f"databases.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }


def database(group: str, name: str, replicas: int) -> dict[str, Any]:
    spec = {
        "image": "registry.example/database:17",
        "replicas": replicas,
        "storage": {"size": "20Gi", "className": "fast"},
        "resources": {"requests": {"cpu": "500m", "memory": "1Gi"}, "limits": {"cpu": 2, "memory": "2Gi"}},
        "env": [{"name": f"SETTING_{number}", "value": "on"} for number in range(4)],
    }
    labels = {"app.kubernetes.io/name": "database", "app.kubernetes.io/instance": name}
    return {
        "apiVersion": f"{group}/v1",
        "kind": "Database",
        "metadata": {"name": name, "labels": labels},
        "spec": spec,
    }


def phases(target: Target, group: str, collection: str, names: list[str]) -> dict[str, list[bytes]]:
    request = target.endpoint.request
    ready = {
        "type": "Ready",
        "status": "True",
        "reason": "Reconciled",
        "message": "All replicas are ready",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    status = {"status": {"observedGeneration": 1, "conditions": [ready]}}
    annotation = {"metadata": {"annotations": {f"{group}/revision": "2"}}}
    return {
        "create": [request("POST", collection, database(group, name, 1)) for name in names],
        "patch": [request("PATCH", f"{collection}/{name}", annotation, MERGE_PATCH) for name in names],
        "patch of the status": [
            request("PATCH", f"{collection}/{name}/status", status, MERGE_PATCH) for name in names
        ],
        "apply": [
            request(
                "PATCH",
                f"{collection}/{name}?fieldManager=operator&force=true",
                database(group, name, 3),
                APPLY_PATCH,
            )
            for name in names
        ],
    }


def install(target: Target, group: str) -> str:
    """Create the CRD, wait until it is served, and return the path of its objects."""
    endpoint, collection = target.endpoint, f"/apis/{group}/v1/namespaces/{target.namespace}/databases"
    endpoint.call("POST", DEFINITIONS, definition(group))
    end = time.monotonic() + TIMEOUT
    while endpoint.call("GET", collection, allowed=404 if time.monotonic() < end else 0) is None:
        time.sleep(0.05)
    return collection


def measure(report: Report, target: Target, group: str, options: Namespace) -> None:
    endpoint, collection = target.endpoint, install(target, group)
    warm = [f"warm-{number}" for number in range(options.objects // 10)]
    names = [f"database-{number}" for number in range(options.objects)]
    for requests in phases(target, group, collection, warm).values():
        target.send(requests, options.connections)
    used = []
    for name, requests in phases(target, group, collection, names).items():
        sample = target.send(requests, options.connections)
        sample.add_to(report, name)
        used.append(sample.server)
    if target.pids:
        row = report.row("all four: CPU", "us", chart="The server's processor time for each")
        row.samples.append(sum(used) / options.objects * 1e6)
    target.check_count(collection, len(warm) + len(names))
    last = endpoint.call("GET", f"{collection}/{names[-1]}")
    if last["spec"]["replicas"] != 3 or "status" not in last or "annotations" not in last["metadata"]:
        raise BenchmarkError(f"an object lacks a change: {last}")


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options)
    for _ in report.runs(options.runs):
        with new_target() as target:
            group = f"{target.namespace}.example.com"
            with removed_afterwards(target.endpoint, f"{DEFINITIONS}/databases.{group}"):
                measure(report, target, group, options)
