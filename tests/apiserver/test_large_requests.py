"""Large requests leave the event loop to the others: the longest piece of their work on it is short."""

import asyncio
import io
import json
import sys
from typing import Any, Final

import aiohttp
import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.cluster.cluster import Cluster

LINES: Final = 300_000
"""The most lines of Python that a request may run on the loop in one piece. The longest has a third of that."""

CONFIG_MAPS, PODS = "/api/v1/namespaces/default/configmaps", "/api/v1/namespaces/default/pods"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
WIDES = "/apis/example.com/v1/namespaces/default/wides"
JSON, MERGE, STEPS = "application/json", "application/merge-patch+json", "application/json-patch+json"


def config_map(name: str, value: str = "a", **metadata: Any) -> dict[str, Any]:
    data = {f"key-{number}": value for number in range(12_000)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata}, "data": data}


def pod(name: str, **container: Any) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": {"containers": [{"name": "a", "image": "a", **container}]}}


MANAGERS: Final = [
    {
        "manager": str(number),
        "operation": "Update",
        "apiVersion": "v1",
        "time": "2020-01-01T00:00:00Z",
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:data": {f"f:{number}": {}}},
    }
    for number in range(2000)
]
DEFINITION: Final = {
    "metadata": {"name": "wides.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "wides", "singular": "wide", "kind": "Wide", "listKind": "WideList"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "properties": {f"field{number}": {"type": "string"} for number in range(4000)},
                    }
                },
            }
        ],
    },
}
REVIEW: Final = {
    "spec": {
        "resourceAttributes": {
            "verb": "list",
            "resource": "pods",
            "labelSelector": {
                "requirements": [{"key": "a", "operator": "In", "values": [str(at) for at in range(30_000)]}]
            },
        }
    }
}
REQUESTS: Final = (
    ("POST", CONFIG_MAPS, config_map("a"), JSON, 201),
    ("PUT", f"{CONFIG_MAPS}/a", config_map("a", "b"), JSON, 200),
    ("PATCH", f"{CONFIG_MAPS}/a", {"data": config_map("a", "c")["data"]}, MERGE, 200),
    (
        "PATCH",
        f"{CONFIG_MAPS}/a?fieldManager=x&force=true",
        config_map("a"),
        "application/apply-patch+yaml",
        200,
    ),
    ("POST", CONFIG_MAPS, {**config_map("b"), "unknown": [{}] * 35_000}, JSON, 201),
    ("POST", CONFIG_MAPS, {"metadata": {"name": "c", "managedFields": MANAGERS}}, JSON, 201),
    ("POST", CONFIG_MAPS, {"metadata": {"name": "d"}, "data": {"a": ""}}, JSON, 201),
    (
        "PATCH",
        f"{CONFIG_MAPS}/d",
        [{"op": "add", "path": f"/data/{number}", "value": ""} for number in range(9000)],
        STEPS,
        200,
    ),
    (
        "POST",
        PODS,
        pod("a", env=[{"name": f"A{number}", "value": "a"} for number in range(4000)]),
        JSON,
        201,
    ),
    ("POST", PODS, pod("b", ports=[{"containerPort": number + 1} for number in range(4000)]), JSON, 201),
    ("POST", PODS, {"metadata": {"name": "c"}, "spec": {"containers": [{"name": "a"}] * 14_000}}, JSON, 422),
    ("POST", DEFINITIONS, DEFINITION, JSON, 201),
    (
        "POST",
        WIDES,
        {
            "apiVersion": "example.com/v1",
            "kind": "Wide",
            "metadata": {"name": "a"},
            **{f"{number}-{'x' * 100}": 1 for number in range(10_000)},
        },
        JSON,
        201,
    ),
    ("POST", REVIEWS, REVIEW, JSON, 201),
    ("DELETE", f"{CONFIG_MAPS}/d", {"unknown": [{"a": 1}] * 35_000}, JSON, 200),
    ("GET", f"{CONFIG_MAPS}/a", None, "application/yaml", 200),
    ("GET", f"{CONFIG_MAPS}/a", None, "application/vnd.kubernetes.protobuf", 200),
    ("GET", CONFIG_MAPS, None, "application/yaml", 200),
    ("GET", f"{CONFIG_MAPS}?pretty=1", None, JSON, 200),
    ("GET", PODS, None, "application/vnd.kubernetes.protobuf", 200),
    (
        "GET",
        f"{CONFIG_MAPS}?labelSelector=a+in+({','.join(f'value-{number}' for number in range(20_000))})",
        None,
        JSON,
        200,
    ),
)
"""Method, path, body, the format of the body or the answer, and the status."""


@pytest.mark.long
async def test_the_loop_does_not_wait_for_large_requests(monkeypatch: pytest.MonkeyPatch):
    lines = longest = 0
    run = asyncio.Handle._run

    def count(*_: object) -> object:
        nonlocal lines
        lines += 1
        return count

    def counted(handle: asyncio.Handle) -> None:
        nonlocal lines, longest
        task = getattr(handle._callback, "__self__", None)
        lines, before = 0, sys.gettrace()
        if isinstance(task, asyncio.Task) and "Connection" in getattr(task.get_coro(), "__qualname__", ""):
            sys.settrace(count)
        try:
            run(handle)
        finally:
            sys.settrace(before)
        longest = max(longest, lines)

    tokens = {"root": UserInfo(username="root", groups=("system:masters",))}
    async with (
        Cluster(nodes=0, replicas=1, listen=("127.0.0.1", 0), tokens=tokens) as cluster,
        aiohttp.ClientSession() as session,
    ):
        monkeypatch.setattr(asyncio.Handle, "_run", counted)
        for method, path, body, media, status in REQUESTS:
            longest = 0
            headers = {"Authorization": "Bearer root", "Accept" if body is None else "Content-Type": media}
            data = None if body is None else io.BytesIO(json.dumps(body).encode())
            async with session.request(
                method, cluster.url + path, data=data, headers=headers, ssl=False
            ) as reply:
                assert reply.status == status, (path, (await reply.text())[:500])
            assert 0 < longest < LINES, (method, path, longest)
