"""Kubernetes' own kube-apiserver gets the same requests, and must give the same responses and audit events."""

import json
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from kube.testing.thread import cluster_in_thread
from tests.compatibility.rest import (
    JSON_PATCH,
    MERGE_PATCH,
    METADATA_LIST,
    SECONDS,
    STRATEGIC_PATCH,
    TABLE,
    Rest,
)
from tests.real_apiserver import real_apiserver

pytestmark = pytest.mark.long

POLICY = """
apiVersion: audit.k8s.io/v1
kind: Policy
rules:
- {level: Metadata, namespaces: [brief]}
- {level: RequestResponse, omitManagedFields: true}
"""
PROTOBUF, YAML, APPLY = (
    "application/vnd.kubernetes.protobuf",
    "application/yaml",
    "application/apply-patch+yaml",
)
SPACE = "/api/v1/namespaces/here"
MAPS = f"{SPACE}/configmaps"
CUSTOM = "/apis/example.com/v1/namespaces/here"
VOLATILE = {"uid", "resourceVersion", "creationTimestamp", "stageTimestamp", "requestReceivedTimestamp", "user"}  # fmt: skip
"""Fields whose values differ from server to server. They must be present in both."""


class Server(NamedTuple):
    rest: Rest
    log: Path

    def events(self, audit_id: str) -> list[Any]:
        """The events of a request. The last one may be written after the response."""
        deadline = time.monotonic() + SECONDS
        while True:
            lines = self.log.read_bytes().split(b"\n")[:-1]
            found = [json.loads(line) for line in lines if f'"auditID":"{audit_id}"'.encode() in line]
            if (found and _is_last(found[-1])) or time.monotonic() > deadline:
                return [_comparable(event) for event in found]
            time.sleep(0.01)


def _is_last(event: Any) -> bool:
    return event["stage"] == "ResponseComplete" or not event["user"]


def _comparable(tree: Any) -> Any:
    if isinstance(tree, list):
        return [_comparable(each) for each in tree]
    if isinstance(tree, dict):
        if (
            tree.get("kind") == "Table"
        ):  # the descriptions of columns are worded differently, and the age grows
            return [_comparable(row["object"]) for row in tree["rows"]]
        return {
            key: "..." if key in VOLATILE else _comparable(value)
            for key, value in tree.items()
            if not key.startswith("apiserver.latency.k8s.io/")  # only slow requests have them
            and key != "authenticationMetadata"  # Kubernetes 1.34 lacks it
        }
    return tree


def define(rest: Rest, plural: str, **version: Any) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": plural, "kind": plural.title(), "singular": f"one{plural}"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **version}],
    }
    crd = {"metadata": {"name": f"{plural}.example.com"}, "spec": spec}
    rest.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd)


def create_custom(rest: Rest, plural: str, spec: Any) -> None:
    rest.until(f"{CUSTOM}/{plural}", lambda _: True)
    made = {"apiVersion": "example.com/v1", "kind": plural.title(), "metadata": {"name": "it"}, "spec": spec}
    rest.create(f"{CUSTOM}/{plural}", made)


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Server, Server]]:
    """This project's server, and the real one."""
    ours, real = tmp_path_factory.mktemp("ours"), tmp_path_factory.mktemp("real")
    policy = ours / "policy.yaml"
    policy.write_text(POLICY)
    audit = {"policy": policy, "log": ours / "audit.log"}
    flags = f"--audit-policy-file={policy}", f"--audit-log-path={real / 'audit.log'}"
    with (
        real_apiserver(real, *flags) as judge,
        cluster_in_thread(ours / "kubeconfig", nodes=0, controllers=(), scheduler=False, audit=audit),
        closing(Rest(ours / "kubeconfig")) as to_ours,
        closing(Rest(judge.kubeconfig)) as to_real,
    ):
        scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
        for rest in (to_ours, to_real):
            for name in ("here", "brief", "long"):
                rest.create("/api/v1/namespaces", {"metadata": {"name": name}})
            for name in "ab":
                big = {"metadata": {"name": name}, "data": {"k": "v" * 300_000}}
                rest.create("/api/v1/namespaces/long/configmaps", big)
            define(rest, "pools", deprecated=True, subresources={"status": {}, "scale": scale})
            create_custom(rest, "pools", {"replicas": 1})
        yield Server(to_ours, ours / "audit.log"), Server(to_real, real / "audit.log")


def named(name: str) -> dict[str, Any]:
    return {"metadata": {"name": name}, "data": {"k": "v"}}


AUDITED: dict[str, tuple[str, str, Any, dict[str, Any]]] = {
    "create": ("POST", MAPS, named("a"), {}),
    "create-in-protobuf": ("POST", MAPS, named("b"), {"accept": PROTOBUF}),
    "create-twice": ("POST", MAPS, named("a"), {"accept": PROTOBUF}),
    "create-invalid": ("POST", MAPS, named("A"), {}),
    "create-unreadable": ("POST", MAPS, b"{", {}),
    "get-in-yaml": ("GET", f"{MAPS}/a", None, {"accept": YAML}),
    "get-in-protobuf": ("GET", f"{MAPS}/a", None, {"accept": PROTOBUF}),
    "get-missing": ("GET", f"{MAPS}/none", None, {"accept": PROTOBUF}),
    "list": ("GET", f"{MAPS}?limit=5", None, {}),
    "list-in-protobuf": ("GET", MAPS, None, {"accept": PROTOBUF}),
    "list-in-yaml": ("GET", MAPS, None, {"accept": YAML}),
    "list-indented": ("GET", f"{MAPS}?pretty=true", None, {}),
    "list-of-metadata": ("GET", MAPS, None, {"accept": METADATA_LIST}),
    "list-long": ("GET", "/api/v1/namespaces/long/configmaps", None, {}),
    "list-by-name": ("GET", f"{MAPS}?fieldSelector=metadata.name%3Da", None, {}),
    "watch": ("GET", f"{MAPS}?watch=1&timeoutSeconds=1", None, {}),
    "update": ("PUT", f"{MAPS}/a", named("a"), {}),
    "merge": ("PATCH", f"{MAPS}/a", {"metadata": {"uid": None, "resourceVersion": "1"}}, {"content_type": MERGE_PATCH}),
    "merge-of-odd-items": ("PATCH", f"{MAPS}/a", {"items": 5}, {"content_type": MERGE_PATCH}),
    "merge-of-managers": ("PATCH", f"{MAPS}/a", {"metadata": {"managedFields": []}}, {"content_type": MERGE_PATCH}),
    "json-patch": ("PATCH", f"{MAPS}/a", [{"op": "remove", "path": "/data"}], {"content_type": JSON_PATCH}),
    "apply": ("PATCH", f"{MAPS}/c?fieldManager=m", {"apiVersion": "v1", "kind": "ConfigMap", **named("c")}, {"content_type": APPLY}),
    "delete": ("DELETE", f"{MAPS}/a", None, {"accept": PROTOBUF}),
    "delete-with-options": ("DELETE", f"{MAPS}/b", {"gracePeriodSeconds": 3}, {}),
    "delete-collection": ("DELETE", MAPS, None, {}),
    "brief-create": ("POST", "/api/v1/namespaces/brief/configmaps", named("a"), {}),
    "brief-failure": ("GET", "/api/v1/namespaces/brief/configmaps/none", None, {"accept": PROTOBUF}),
    "brief-delete": ("DELETE", "/api/v1/namespaces/brief/configmaps/a", None, {"accept": YAML}),
    "namespace": ("GET", SPACE, None, {}),
    "deprecated": ("GET", f"{SPACE}/endpoints", None, {}),
    "deprecated-failure": ("GET", f"{SPACE}/endpoints/none", None, {}),
    "deprecated-watch": ("GET", f"{SPACE}/endpoints?watch=1&timeoutSeconds=1", None, {}),
    "deprecated-and-forbidden": ("GET", f"{SPACE}/endpoints", None, {"headers": {"Impersonate-User": "jane"}}),
    "deprecated-custom": ("GET", f"{CUSTOM}/pools/it", None, {}),
    "scale": ("GET", f"{CUSTOM}/pools/it/scale", None, {}),
    "log": ("GET", f"{SPACE}/pods/none/log", None, {}),
    "unknown-resource": ("GET", f"{SPACE}/nothings", None, {}),
    "unknown-group": ("GET", "/apis/none/v1/nothings", None, {}),
    "health": ("GET", "/livez", None, {}),
    "version": ("GET", "/version", None, {}),
    "forwarded": ("GET", "/livez", None, {"headers": {"X-Forwarded-For": "192.0.2.1, x,2001:DB8::0:1,010.0.0.1,::ffff:1.2.3.4", "X-Real-Ip": "192.0.2.2"}}),
    "forwarded-twice": ("GET", "/livez", None, {"headers": {"X-Forwarded-For": "192.0.2.1,127.0.0.1", "X-Real-Ip": "192.0.2.1"}}),
    "latin-1": ("GET", "/livez", None, {"headers": {"User-Agent": "caf\xe9/1"}}),
    "long-agent": ("GET", "/livez", None, {"headers": {"User-Agent": "a" * 2000}}),
    "no-agent": ("GET", "/livez", None, {"headers": {"User-Agent": ""}}),
    "impersonated": ("GET", "/apis/example.com", None, {"headers": {"Impersonate-User": "jane", "Impersonate-Group": "g", "Impersonate-Uid": "1", "Impersonate-Extra-a": "b"}}),
    "discovery": ("GET", "/apis/example.com", None, {"accept": YAML}),
    "table": ("GET", f"{CUSTOM}/pools?includeObject=Object", None, {"accept": TABLE}),
    "bad-version": ("GET", f"{MAPS}/a?resourceVersion=x", None, {}),
    "bad-timeout": ("GET", "/livez?timeout=x", None, {}),
}  # fmt: skip
"""Requests in the order in which they are sent: method, path, body and further arguments."""


def test_audit_events(servers: tuple[Server, Server]):
    ours, real = {}, {}
    for server, found in zip(servers, (ours, real), strict=True):
        for name, (method, path, body, more) in AUDITED.items():
            headers = {"Audit-ID": name, "User-Agent": "test/1", **more.get("headers", {})}
            server.rest(method, path, body, **more | {"headers": headers})
            found[name] = server.events(name)
    assert ours == real


SPEC = {"n": 3, "text": "ab", "none": None, "lines": ["x", "y", "z"], "maps": [{"a": 1, "b": True}, {"a": 2, "s": "q\n"}]}  # fmt: skip
PATHS = [
    *(f".spec.lines[{index}]" for index in ("-", "1:-", "::-", "::0", "::-1", "0:9", "-9:", "2:1", "1:1", "9", "-1", "", "9" * 20, "9" * 5000, "0,-", "0,9", "1:")),
    *(f".spec.maps[?({test})].a" for test in ("@.a=1", "@.a=>1", "@.a==1.0", "@.b>false", "@.b==true", "@.a==x", "@.a>1", "", '@.s=="q\\n"', '@.s=="\\q"')),
    ".spec.n word", ".spec.n}", ".spec.n} {.spec.text", ".spec....n", ".spec.n " + "9" * 400, ".spec.n\\", ".spec.n\n", ".spec.", ".", ".spec.none[0]", ".spec.none[?(@.a)]",
    ".spec" + "['a']" * 2000,
]  # fmt: skip


def test_invalid_printer_columns_behave_as_in_kubernetes(servers: tuple[Server, Server]):
    """A path that can't be parsed ends the table, and one that doesn't fit the object has an empty cell."""
    ours, real = {}, {}
    for server, found in zip(servers, (ours, real), strict=True):
        for number, path in enumerate(PATHS):
            columns = [
                {"name": kind, "type": kind, "jsonPath": path} for kind in ("string", "integer", "number")
            ]
            define(server.rest, f"c{number}", additionalPrinterColumns=columns)
        for number, path in enumerate(PATHS):
            create_custom(server.rest, f"c{number}", SPEC)
            found[number, path[:50]] = server.rest.get(f"{CUSTOM}/c{number}", accept=TABLE)["rows"][0][
                "cells"
            ]
    assert ours == real


PATCHES = {
    JSON_PATCH: [],
    MERGE_PATCH: {},
    STRATEGIC_PATCH: {},
    APPLY: {},
    "application/json": {},
    "application/apply-patch+cbor": {},
}


def test_patch_types_behave_as_in_kubernetes(servers: tuple[Server, Server]):
    ours, real = {}, {}
    pod = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    deployment = {
        "metadata": {"name": "it"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pod},
    }
    deployments = "/apis/apps/v1/namespaces/here/deployments"
    for server, found in zip(servers, (ours, real), strict=True):
        server.rest.create(deployments, deployment)
        for item in (
            f"{CUSTOM}/pools/it",
            f"{CUSTOM}/pools/none",
            f"{deployments}/it",
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/pools.example.com",
            "/apis/apiregistration.k8s.io/v1/apiservices/v1.apps",
        ):
            for part in ("", "/status", "/scale"):
                for kind, patch in PATCHES.items():
                    reply = server.rest("PATCH", item + part, patch, content_type=kind, fieldManager="m")
                    found[f"{item}{part} {kind}"] = reply.status, reply.status == 415 and reply.body.decode()
    assert ours == real


def test_resource_versions_that_are_no_numbers(servers: tuple[Server, Server]):
    """Kubernetes responds with 500 to a get or a watch, and with 400 to a list and to a get of an Event."""
    ours, real = {}, {}
    maps, watch = "/api/v1/namespaces/long/configmaps", "watch=1&timeoutSeconds=1&"
    exact, streaming = (
        "resourceVersionMatch=Exact&",
        "resourceVersionMatch=NotOlderThan&sendInitialEvents=true&",
    )
    for server, found in zip(servers, (ours, real), strict=True):
        for collection, name in ((maps, "a"), (f"{CUSTOM}/pools", "it"), (f"{SPACE}/events", "none")):
            for method, start in (
                *(("GET", f"/{each}?") for each in (name, "none")),
                *(("GET", f"?{each}") for each in ("", "limit=1&", exact, watch, watch + streaming)),
                ("DELETE", "?dryRun=All&"),
            ):
                for version in ("x", "-1", "1.5", "%2B1", "%C3%A9", "9" * 20, "9" * 20 + "x"):
                    path = f"{collection}{start}resourceVersion={version}"
                    reply = server.rest(method, path)
                    found[method, path] = reply.status, reply.json
    assert ours == real
