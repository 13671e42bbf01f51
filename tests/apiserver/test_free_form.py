"""Whatever JSON a free-form field is given, every reader gets the same value back.

The values are drawn from a seed. Their keys are the API's own names of fields, and their leaves are what the server
treats specially elsewhere: null, empty lists, zero times, uids.
"""

import asyncio
import json
import random
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any, NamedTuple, get_args

import msgspec
import pytest

from kube import Cluster
from kube.api.protobuf import json_to_protobuf, protobuf_to_json, supports_protobuf
from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import encode
from kube.apimachinery.yaml import yaml_to_json
from kube.apiserver.storage.codec import Codec
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.client.kubeconfig import kubeconfig
from tests.apiserver.every_resource import definition
from tests.compatibility.rest import MERGE_PATCH, Rest

PROTOBUF = "application/vnd.kubernetes.protobuf"
APPLY = "application/apply-patch+yaml"
UID = "0f8fad5b-d9cb-469f-a165-70867728950e"
ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
THINGS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "things.example.com"},
    **definition("things", "Thing", schema={"openAPIV3Schema": ANYTHING}),
}


def fields_below(annotation: Any, seen: set[type]) -> Iterator[tuple[type, msgspec.structs.FieldInfo]]:
    for argument in get_args(annotation):
        yield from fields_below(argument, seen)
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct) and annotation not in seen:
        seen.add(annotation)
        for field in msgspec.structs.fields(annotation):
            yield annotation, field
            yield from fields_below(field.type, seen)


def fields_of(*kinds: type) -> list[tuple[type, msgspec.structs.FieldInfo]]:
    seen: set[type] = set()
    return [each for kind in kinds for each in fields_below(kind, seen)]


def config(value: Any) -> list[Any]:
    return [{"opaque": {"driver": "d.example.com", "parameters": value}}]


def devices(value: Any) -> dict[str, Any]:
    requests = [{"name": "a", "exactly": {"deviceClassName": "x"}}]
    return {"devices": {"requests": requests, "config": config(value)}}


def allocated(value: Any) -> dict[str, Any]:
    device = {"driver": "d.example.com", "pool": "p", "device": "d"}
    chosen = [{"source": "FromClaim", **each} for each in config(value)]
    allocation = {"devices": {"results": [{"request": "a", **device}], "config": chosen}}
    return {"spec": devices({}), "status": {"allocation": allocation, "devices": [{**device, "data": value}]}}


def schema(value: Any, name: str) -> dict[str, Any]:
    properties = {"spec": {**ANYTHING, "default": value, "example": value, "enum": [value]}}
    plural = name.partition(".")[0]
    root = {"openAPIV3Schema": {"type": "object", "properties": properties}}
    return definition(plural, plural.capitalize(), schema=root)


def job(value: Any) -> dict[str, Any]:
    """The managed fields of a template mean nothing to the server."""
    metadata = {"managedFields": [{"manager": "a", "operation": "Update", "fieldsV1": value}]}
    spec = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    return {"spec": {"template": {"metadata": metadata, "spec": spec}}}


class Place(NamedTuple):
    """``body`` has a value at each of ``paths``. ``fields`` are their declarations."""

    api_version: str
    kind: str
    body: Callable[[Any, str], dict[str, Any]]
    paths: tuple[str, ...]
    fields: tuple[str, ...] = ()


PARAMETERS = "config.0.opaque.parameters"
OPAQUE = ("OpaqueDeviceConfiguration.parameters",)
PROPS = "spec.versions.0.schema.openAPIV3Schema.properties.spec"
PLACES = [
    Place("apps/v1", "ControllerRevision", lambda value, _: {"revision": 1, "data": value}, ("data",), ("ControllerRevision.data",)),
    Place("resource.k8s.io/v1", "DeviceClass", lambda value, _: {"spec": {"config": config(value)}}, (f"spec.{PARAMETERS}",), OPAQUE),
    Place("resource.k8s.io/v1", "ResourceClaim", lambda value, _: {"spec": devices(value)}, (f"spec.devices.{PARAMETERS}",), OPAQUE),
    Place(
        "resource.k8s.io/v1", "ResourceClaim", lambda value, _: allocated(value),
        (f"status.allocation.devices.{PARAMETERS}", "status.devices.0.data"), ("AllocatedDeviceStatus.data",),
    ),
    Place("resource.k8s.io/v1", "ResourceClaimTemplate", lambda value, _: {"spec": {"spec": devices(value)}}, (f"spec.spec.devices.{PARAMETERS}",), OPAQUE),
    Place(
        "apiextensions.k8s.io/v1", "CustomResourceDefinition", schema,
        (f"{PROPS}.default", f"{PROPS}.example", f"{PROPS}.enum.0"),
        ("JSONSchemaProps.default", "JSONSchemaProps.example", "JSONSchemaProps.enum"),
    ),
    Place("batch/v1", "Job", lambda value, _: job(value), ("spec.template.metadata.managedFields.0.fieldsV1",)),
    Place("example.com/v1", "Thing", lambda value, _: {"spec": value, "status": value, "rules": [value]}, ("spec", "status", "rules.0")),
]  # fmt: skip


def test_each_free_form_field_has_a_place():
    """All kinds have ``fieldsV1``, for which the Job stands."""
    found = {
        (row.kind, f"{struct.__name__}.{field.encode_name}")
        for row in build_builtin_resource_table()
        if row.stored
        for struct, field in fields_below(row.objects.type, {ObjectMeta})
        if {msgspec.Raw, Any} & {field.type, *get_args(field.type)}
    }
    assert found == {(place.kind, field) for place in PLACES for field in place.fields}


LEAVES = (
    *(None, [], {}, True, False, 0, 1, -1, 0.5, 1e-7, 1e300, 2**63 - 1, 2**53 + 1),
    *("", "null", "1e400", "yes", "~", "<<", UID, "0001-01-01T00:00:00Z", "0.0.0.0"),
    *('"rules":[]', '{"uid":"a",', "a\nb\n", " \\u003a\\", "\x00\x7f\x85\u2028\ufeff", "é😀<&>"),
)


def drawn(rng: random.Random, names: list[str], depth: int = 0) -> Any:
    """An object with members of every type."""
    members: dict[str, Any] = {}
    for name in rng.choices([*names, *(leaf for leaf in LEAVES if isinstance(leaf, str))], k=6 - 2 * depth):
        inner = drawn(rng, names, depth + 1) if rng.random() < 0.4 else rng.choice(LEAVES)
        members[name] = [inner, rng.choice(LEAVES)] if rng.random() < 0.3 else inner
    return members


def value_for(place: Place, rng: random.Random) -> dict[str, Any]:
    row = build_builtin_resource_table().by_api_version(
        place.api_version, place.kind
    ) or build_builtin_resource_table().get("", "v1", "pods")
    names = sorted({field.encode_name for _, field in fields_of(row.objects.type)})
    special = ["requests", "rules", "startTime", "completionTime", "conditions", "managedFields"]
    return {
        "drawn": drawn(rng, names),
        "leaves": rng.sample(LEAVES, len(LEAVES)),
        "empty": {name: [] for name in (*special, *rng.sample(names, 20))},
        "null": dict.fromkeys((*special, *rng.sample(names, 20))),
        "status": {"conditions": [], "acceptedNames": {"status": {"conditions": None, "acceptedNames": 1}}},
    }


class Written:
    """One object with a value in a place."""

    def __init__(self, place: Place, number: int, rng: random.Random) -> None:
        self.place, self.value = place, value_for(place, rng)
        self.name = f"o{number}s.example.com"
        self.plural = f"{place.kind.lower()}{'es' if place.kind.endswith('s') else 's'}"
        scope = "" if place.kind in ("DeviceClass", "CustomResourceDefinition") else "/namespaces/default"
        self.collection = f"/apis/{place.api_version}{scope}/{self.plural}"
        self.url = f"{self.collection}/{self.name}"
        self.has_protobuf = supports_protobuf(place.api_version, place.kind)
        head = {"apiVersion": place.api_version, "kind": place.kind, "metadata": {"name": self.name}}
        self.tree = head | place.body(self.value, self.name)

    def create(self, rest: Rest, way: str) -> None:
        data = json.dumps(self.tree, separators=(",", ":")).encode()
        if way == "indented":
            rest.create(self.collection, json.dumps(self.tree, indent=2, ensure_ascii=False).encode())
        elif way == "protobuf" and self.has_protobuf:
            rest.create(self.collection, json_to_protobuf(data), content_type=PROTOBUF)
        elif way == "applied":
            rest.ok("PATCH", self.url, data, content_type=APPLY, fieldManager="test")
        else:
            rest.create(self.collection, data)
        if self.place.kind == "ResourceClaim" and "status" in self.tree:
            rest.put(f"{self.url}/status", rest.get(self.url) | {"status": self.tree["status"]})

    def check(self, tree: Any, reader: str) -> None:
        for path in self.place.paths:
            found = tree
            for step in path.split("."):
                found = found[int(step) if step.isdecimal() else step]
            # As text, because to Python 1 equals true.
            assert json.dumps(found, sort_keys=True) == json.dumps(self.value, sort_keys=True), (
                f"{self.url}: {path} {reader}"
            )

    def check_over_http(self, rest: Rest) -> None:
        only = {"fieldSelector": f"metadata.name={self.name}"}
        self.check(rest.get(self.url), "as JSON")
        self.check(rest.get(self.collection, pretty="true", **only)["items"][0], "in an indented list")
        self.check(json.loads(yaml_to_json(rest("GET", self.url, accept="application/yaml").body)), "as YAML")
        if self.has_protobuf:
            self.check(
                json.loads(protobuf_to_json(rest("GET", self.url, accept=PROTOBUF).body)), "as protobuf"
            )
        with closing(rest.watch(self.collection, **only)) as events:
            self.check(next(events)[1], "by watch")

    async def check_in_process(self, cluster: Cluster) -> None:
        group, version = self.place.api_version.split("/")
        found: Any = await cluster.client.get((group, version, self.plural), self.name)
        self.check(json.loads(encode(found)), "in process")


@asynccontextmanager
async def started(folder: Path) -> AsyncIterator[tuple[Cluster, Rest]]:
    settings: dict[str, Any] = {"nodes": 0, "controllers": (), "scheduler": False, "listen": ("127.0.0.1", 0)}
    async with Cluster(data_dir=folder / "data", **settings) as cluster:
        kubeconfig.write(folder / "config", cluster.kubeconfig())
        with closing(Rest(folder / "config")) as rest:
            yield cluster, rest


def define_things(rest: Rest) -> None:
    rest.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", THINGS)
    rest.until("/apis/example.com/v1/things", lambda _: True)


@pytest.mark.long
async def test_free_form_values_round_trip(tmp_path: Path):
    rng = random.Random(22)
    ways = [(place, way) for place in PLACES for way in ("compact", "indented", "protobuf", "applied")]
    objects = [Written(place, number, rng) for number, (place, _) in enumerate(ways)]

    def write(rest: Rest) -> None:
        define_things(rest)
        for each, (_, way) in zip(objects, ways, strict=True):
            each.create(rest, way)

    def label(rest: Rest) -> None:
        for each in objects:
            rest.merge(each.url, {"metadata": {"labels": {"a": "b"}}})

    async def check(cluster: Cluster, rest: Rest) -> None:
        await asyncio.to_thread(rest.until, "/apis/example.com/v1/things", lambda _: True)
        for each in objects:
            await asyncio.to_thread(each.check_over_http, rest)
            await each.check_in_process(cluster)

    async with started(tmp_path) as (cluster, rest):
        await asyncio.to_thread(write, rest)
        await check(cluster, rest)
    async with started(tmp_path) as (cluster, rest):
        await check(cluster, rest)
        await asyncio.to_thread(label, rest)
        await check(cluster, rest)


@pytest.mark.long
async def test_numbers_beyond_float64_are_refused(tmp_path: Path):
    def attempt(rest: Rest) -> None:
        define_things(rest)
        for index, place in enumerate(PLACES):
            each = Written(place, index, random.Random(0))
            each.create(rest, "compact")
            template = json.dumps(each.tree | place.body({"n": "NUMBER"}, each.name))
            for number in ("1e400", "-1.5E+309", "9" * 309, "9" * 5000):
                data = template.replace('"NUMBER"', number).encode()
                for mode in ("Warn", "Ignore"):
                    told = rest.refused(
                        400, "BadRequest", "POST", each.collection, data, fieldValidation=mode
                    )
                    assert "cannot unmarshal number" in told["message"]
                    rest.refused(
                        400,
                        "BadRequest",
                        "PATCH",
                        each.url,
                        data,
                        content_type=MERGE_PATCH,
                        fieldValidation=mode,
                    )
                rest.refused(400, "BadRequest", "PATCH", each.url, data, content_type=APPLY, fieldManager="a")

    async with started(tmp_path) as (_, rest):
        await asyncio.to_thread(attempt, rest)


async def test_odd_text_breaks_no_reader(tmp_path: Path):
    """Go reads what is not Unicode as U+FFFD. An earlier release has stored numbers beyond float64."""
    url = "/apis/resource.k8s.io/v1/deviceclasses"

    def attempt(rest: Rest) -> None:
        for name, text, mode in (("a", rb"\ud800", "Warn"), ("b", b"\xff", "Warn"), ("c", b"\xff", "Ignore")):
            body = json.dumps(
                {"metadata": {"name": name}, "spec": {"config": config({"s": "TEXT"})}}
            ).encode()
            made = rest.create(url, body.replace(b"TEXT", text), fieldValidation=mode)
            assert made["spec"]["config"] == config({"s": "\ufffd"})
        rest.merge(f"{url}/old", {"metadata": {"labels": {"a": "b"}}})
        assert b'{"n":1e400}' in rest("GET", f"{url}/old").body
        for accept in (PROTOBUF, "application/yaml"):
            assert rest("GET", url, accept=accept).status == 200

    head = {
        "kind": "DeviceClass",
        "apiVersion": "resource.k8s.io/v1",
        "metadata": {"name": "old", "uid": UID},
    }
    old = encode(head | {"spec": {"config": config({"n": msgspec.Raw(b"1e400")})}})
    async with started(tmp_path) as (cluster, rest):
        await cluster.store.unguarded.put(b"/registry/deviceclasses/old", old)
        await asyncio.to_thread(attempt, rest)


def test_the_resource_version_goes_into_the_metadata_of_an_object_without_uid():
    labels = {"uid": UID, "z": ""}
    value = encode({"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a", "labels": labels}})
    obj, _ = Codec(build_builtin_resource_table().get("", "v1", "configmaps").objects).decode(value)
    entry = StoredObjectVersion(b"", 0, obj, value)
    entry.set_revision(7)
    assert json.loads(entry.encoded)["metadata"] == {"name": "a", "resourceVersion": "7", "labels": labels}


async def test_the_first_status_of_a_pod_leaves_its_host_aliases_their_owner(tmp_path: Path):
    def attempt(rest: Rest) -> None:
        url = "/api/v1/namespaces/default"
        rest("POST", f"{url}/serviceaccounts", {"metadata": {"name": "default"}})
        spec = {
            "containers": [{"name": "a", "image": "a"}],
            "hostAliases": [{"ip": "0.0.0.0", "hostnames": ["a"]}],
        }
        pod = rest.create(f"{url}/pods", {"metadata": {"name": "a"}, "spec": spec})
        status = {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}], "startTime": "2027-01-01T00:00:00Z"}
        status |= {
            "hostIP": "10.1.0.1",
            "hostIPs": [{"ip": "10.1.0.1"}],
            "containerStatuses": [{"name": "a"}],
        }
        after = rest.put(f"{url}/pods/a/status", pod | {"status": pod["status"] | status})
        of_spec, of_status = sorted(
            after["metadata"]["managedFields"], key=lambda entry: "subresource" in entry
        )
        assert [of_spec] == pod["metadata"]["managedFields"]
        assert 'k:{"ip":"10.0.0.1"}' in of_status["fieldsV1"]["f:status"]["f:podIPs"]

    async with started(tmp_path) as (_, rest):
        await asyncio.to_thread(attempt, rest)
