"""Objects with unusual field values, generated from the field table. No request may end in a server error."""

import json
import random
from typing import Any, Final

import aiohttp
import pytest

from kube.api import schema
from kube.api.resources import build_builtin_resource_table
from kube.api.schema import GoType, SchemaField
from kube.api.types.authentication_v1 import UserInfo
from kube.cluster.cluster import Cluster
from tests.apiserver.every_resource import TABLE_OF_ROWS

OBJECTS: Final = 150
MERGE: Final = "application/merge-patch+json"
STRATEGIC: Final = "application/strategic-merge-patch+json"
TABLE: Final = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
KNOWN_500: Final = (
    "does not contain declared merge key",
    "resourceVersion should not be set",
    "strconv.ParseUint",
    "resource name may not be empty",
    "target.",
)
"""Requests that Kubernetes also answers with this code."""

STRINGS: Final = (
    *(
        "",
        "a",
        "A b",
        "x" * 300,
        "\u00fc",
        "\n",
        "\x00",
        "a/b",
        "..",
        "%s",
        "*",
        "1",
        "-1",
        "150%",
        "TCP",
        "None",
    ),
    *(
        "10.0.0.1",
        "fd00::1",
        "10.0.0.0/8",
        "::ffff:1.2.3.4",
        "example.com/a",
        "{",
        "$(A)",
        "a in (b)",
        "9" * 30,
    ),
    *("* * * * *", "0 0 31 2 *", "TZ=UTC * * * * *", "\U0001f600"),
)
INTEGERS: Final = (0, 1, -1, 80, 65536, 2**31 - 1, -(2**31), 2**31, 2**63 - 1, -(2**63))
SCALARS: Final[dict[str, tuple[Any, ...]]] = {
    "string": STRINGS,
    "bool": (True, False),
    "int": INTEGERS,
    "int32": INTEGERS,
    "int64": INTEGERS,
    "float64": (0, 1.5, -1e308),
    "byte": ("", "YQ==", "////"),
    "IntOrString": (*INTEGERS, *STRINGS),
    "Quantity": (
        "0",
        "-1",
        "100m",
        "1n",
        "1E3",
        "8Ei",
        "-8Ei",
        "1e99",
        "1e-99",
        "9223372036854775808",
        1.5,
        None,
    ),
    "Time": ("0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "2024-01-01T00:00:00+14:00", None),
    "MicroTime": ("0001-01-01T00:00:00.000000Z", "9999-12-31T23:59:59.999999Z"),
    "Duration": ("0s", "-1s", "2562047h"),
}
ANYTHING: Final = ({}, [], 1, "a", None, {"a": [{"b": None}]}, {"apiVersion": "v1", "kind": "Pod"})


class Odd:
    """Values for the types of the API, which depend on a seed."""

    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)

    def struct(self, package: str, name: str, depth: int) -> dict[str, Any]:
        fields = schema.fields_of(package, name) if depth < 6 else ()
        share = 0.5 / (1 + depth * 0.5)
        return {each.json: self.value(each, depth) for each in fields if self.chance.random() < share}

    def value(self, field: SchemaField, depth: int) -> Any:
        wrappers = [each for each in field.type.wrappers if each != "*"]
        if field.type.name == "byte" and wrappers:
            wrappers.pop()
        return self._wrapped(field.type, wrappers, depth)

    def _wrapped(self, of: GoType, wrappers: list[str], depth: int) -> Any:
        if wrappers:
            inner = [self._wrapped(of, wrappers[1:], depth) for _ in range(self.chance.choice((0, 1, 2)))]
            return inner if wrappers[0] == "[]" else {self.chance.choice(STRINGS): each for each in inner}
        if of.is_struct:
            return self.struct(of.package, of.name, depth + 1)
        return self.chance.choice(SCALARS.get(of.name, ANYTHING))

    def change(self, tree: dict[str, Any], package: str, name: str) -> None:
        """Set one field somewhere in the tree."""
        fields = [each for each in schema.fields_of(package, name) if each.json not in ("apiVersion", "kind")]
        if not fields:
            return
        field = self.chance.choice(fields)
        held = tree.get(field.json)
        if isinstance(held, dict) and field.type.is_struct and self.chance.random() < 0.9:
            self.change(held, field.type.package, field.type.name)
        elif field.json != "metadata":
            tree[field.json] = self.value(field, 1)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 2])
async def test_every_request_is_answered(seed):
    odd, rows = Odd(seed), [row for row in build_builtin_resource_table() if row.gvr in TABLE_OF_ROWS]
    users = {"root": UserInfo(username="root", groups=("system:masters",))}
    listen = {"listen": ("127.0.0.1", 0), "tokens": users}
    async with (
        Cluster(nodes=0, replicas=1, controllers=(), scheduler=False, **listen) as cluster,
        aiohttp.ClientSession(headers={"Authorization": "Bearer root"}) as session,
    ):

        async def call(method: str, path: str, body: Any = None, **headers: str) -> dict[str, Any]:
            sent = {"Content-Type": "application/json", **headers}
            data = None if body is None else json.dumps(body)
            url = cluster.url + path
            async with session.request(method, url, data=data, headers=sent, ssl=False) as reply:
                answer = await reply.json()
            if reply.status >= 500:
                assert any(known in answer["message"] for known in KNOWN_500), (method, path, data, answer)
            return answer if reply.status < 300 else {}

        await call("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        stored = 0
        for _ in range(OBJECTS):
            row = odd.chance.choice(rows)
            root = f"/apis/{row.api_version}" if row.group else "/api/v1"
            url = f"{root}/namespaces/default/{row.plural}" if row.namespaced else f"{root}/{row.plural}"
            model, package = TABLE_OF_ROWS[row.gvr], row.type.__module__.rpartition(".")[2].replace("_", "/")
            tree = json.loads(json.dumps(model.tree)) | {"metadata": {"name": model.name}}
            for _ in range(odd.chance.randrange(4)):
                odd.change(tree, package, row.type.__name__)
            made = await call("POST", url, tree)
            if not made:
                continue
            stored += 1
            it = f"{url}/{made['metadata']['name']}"
            odd.change(made, package, row.type.__name__)
            await call("PUT", it, made)
            part = odd.struct(package, row.type.__name__, 1) | {"metadata": {"finalizers": None}}
            await call("PATCH", it, part, **{"Content-Type": odd.chance.choice((MERGE, STRATEGIC))})
            if row.subresource("status"):
                await call("PATCH", f"{it}/status", {"status": part.get("status")}, **{"Content-Type": MERGE})
            await call("GET", it, **TABLE)
            await call("DELETE", it, {"gracePeriodSeconds": 0})
        assert stored > OBJECTS / 4
