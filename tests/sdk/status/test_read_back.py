"""Reading back gives what was written, by every write method, here and on kube-apiserver."""

import asyncio
import os
from datetime import UTC, datetime
from random import Random
from typing import Annotated, Literal

import pytest
from msgspec.structs import replace

import kube
from kube import Client, Cluster, ConflictError, Controller, CustomResource, Model, cel_rule, list_type
from kube.apimachinery.meta.v1 import Condition, ObjectMeta
from tests.real_apiserver import real_apiserver
from tests.repetitions import sample
from tests.sdk.contract.world import manifest
from tests.sdk.sites import OPEN_CRD, Route, Site, stored

SEEDS = range(30 if os.environ.get("HYPOTHESIS_PROFILE") == "search" else sample(1, of=2))
BARE = {"nodes": 0, "controllers": (), "scheduler": False}


class Item(Model, gc=False):
    name: str
    note: str | None = None
    tags: tuple[str, ...] = ()


RULES = ["size(self.names) + size(self.counts) < 9", "!has(self.note) || size(self.note) < 9"]


class Values(Model, rules=[cel_rule(each) for each in RULES]):
    number: int = 1
    limit: int | None = 5
    note: str | None = None
    mode: Literal["a", "b", None] = None  # noqa: PYI061  # this spelling is under test
    at: datetime | None = None
    names: tuple[str, ...] = ()
    ports: tuple[int, ...] = (80,)
    maybe: tuple[str, ...] | None = None
    counts: dict[str, int] = {}  # noqa: RUF012  # msgspec copies it
    gaps: dict[str, int | None] = {}  # noqa: RUF012  # msgspec copies it
    items: tuple[Item, ...] = ()
    keyed: Annotated[tuple[Item, ...], list_type("map", "name")] = ()
    section: Item | None = None


class Status(Values):
    conditions: tuple[Condition, ...] = ()


class Box(CustomResource, group="example.com"):
    spec: Values = Values()
    status: Status = Status()


@pytest.fixture
async def client():
    async with Cluster(**BARE, manifests=[Box]) as cluster:
        yield cluster.client


def box(name="a", **fields):
    return Box(metadata=ObjectMeta(name=name), **fields)


def draw(rng, before):
    """Returns the next plain model: some of its values are set, grown, reordered, shrunk, emptied or None."""

    def names(old):
        old = list(old or ())
        grown = [*old, *(each for each in "abcd" if each not in old)][: len(old) + 1]
        return tuple(rng.choice([rng.sample("abcd", 3), grown, old[::-1], old[1:], []]))

    def item(name):
        return Item(name=name, note=rng.choice([None, "", "x"]), tags=names(()))

    values = {
        "number": rng.choice([0, 1, 2]),
        "limit": rng.choice([None, 0, 5]),
        "note": rng.choice([None, "", "x"]),
        "mode": rng.choice([None, "a", "b"]),
        "at": rng.choice([None, datetime(2030, 1, 1, microsecond=5, tzinfo=UTC)]),
        "names": names(before.get("names")),
        "ports": rng.choice([(), (80,), (1, 80)]),
        "maybe": rng.choice([None, names(before.get("maybe"))]),
        "counts": {each: rng.randrange(2) for each in names(before.get("counts"))},
        "gaps": {each: rng.choice([None, 0]) for each in names(before.get("gaps"))},
        "items": tuple(map(item, names(each.name for each in before.get("items", ())))),
        "keyed": tuple(map(item, names(each.name for each in before.get("keyed", ())))),
        "section": rng.choice([None, item("a")]),
    }
    return {name: value if rng.random() < 0.7 else before.get(name, value) for name, value in values.items()}


async def create_again(client, create, obj, model):
    await client.delete(obj)
    await create(box(obj.metadata.name, spec=Values(**model)))


WRITES = {
    "spec-create": lambda c, obj, model: create_again(c, c.create, obj, model),
    "spec-manifest": lambda c, obj, model: create_again(c, c.create_from_manifest, obj, model),
    "spec-update": lambda c, obj, model: c.update(replace(obj, spec=Values(**model))),
    "spec-apply": lambda c, obj, model: c.apply(box(obj.metadata.name, spec=Values(**model))),
    "spec-patch": lambda c, obj, model: c.patch(
        obj, [{"op": "add", "path": "/spec", "value": Values(**model)}]
    ),
    "status-update": lambda c, obj, model: c.update_status(replace(obj, status=Status(**model))),
    "status-condition": lambda c, obj, model: c.set_condition(obj, "Ready", True, fields=Status(**model)),
    "status-subresource": lambda c, obj, model: c.update_subresource(
        Box, obj.metadata.name, "status", replace(obj, status=Status(**model))
    ),
    "status-apply": lambda c, obj, model: c.apply(
        box(obj.metadata.name, status=Status(**model)), subresource="status"
    ),
}


async def check_sequence(client, obj, methods, seed, *, rereads=True):
    rng = Random(seed)
    model = {}
    for step in range(10):
        model = draw(rng, model)
        method = rng.choice(methods)
        await WRITES[method](client, obj, model)
        found = await client.get(obj)
        part = getattr(found, method.partition("-")[0])
        assert {name: getattr(part, name) for name in model} == model, (method, seed, step)
        obj = found if rereads else obj


async def in_reconcile(client, function):
    """Calls the function as the first reconcile of a new Box, and returns the Box as it is then."""
    done = asyncio.get_running_loop().create_future()

    async def reconcile(obj, own):
        if not done.done():
            [outcome] = await asyncio.gather(function(obj, own), return_exceptions=True)
            done.set_result(outcome)

    created = await client.create(Box(metadata=ObjectMeta(name="own", labels={"own": "yes"})))
    async with Controller(Box, reconcile, label_selector="own").running(client):
        if isinstance(outcome := await done, BaseException):
            raise outcome
    found = await client.get(created)
    await client.delete(found)
    return found


async def check_all_sequences(client):
    # An apply removes only what it has applied itself, so it is not mixed with other methods.
    mixed = [each for each in WRITES if "apply" not in each]
    for seed in SEEDS:
        for number, methods in enumerate([*([each] for each in WRITES), mixed]):
            [obj] = await client.apply(box(f"box-{seed}-{number}"))
            await check_sequence(client, obj, methods, f"{seed} {number}")
        methods = ["status-update", "status-condition", "spec-patch"]
        await in_reconcile(client, lambda obj, own: check_sequence(own, obj, methods, seed, rereads=False))  # noqa: B023  # called at once
    nulls = dict.fromkeys(("note", "mode", "names", "items", "keyed", "gaps", "section"))
    await client.apply(manifest("example.com/v1", "Box", "nulls", spec=nulls))
    assert (await client.get(Box, "nulls")).spec == Values()


@pytest.mark.long
async def test_sequences_of_values_read_back_as_written(client):
    await check_all_sequences(client)


@pytest.mark.long
async def test_sequences_of_values_read_back_as_written_on_kube_apiserver(tmp_path):
    with real_apiserver(tmp_path) as server:
        async with Client.from_kubeconfig(server.kubeconfig) as client:
            await client.apply(Box)
            await check_all_sequences(client)


async def test_fields_that_are_not_passed_are_kept(client):
    full = Status(note="x", names=("a",), counts={"a": 1})
    obj = await client.set_condition(await client.create(box()), "Ready", False, fields=full)
    for fields in (Status(number=2), {"counts": {"b": 2}}):
        obj = await client.set_condition(obj, "Ready", False, fields=fields)
    assert replace(obj.status, conditions=()) == replace(full, number=2, counts={"a": 1, "b": 2})
    obj = await client.set_condition(obj, "Ready", True, fields=replace(obj.status, note=None))
    assert (obj.status.note, obj.status.names) == (None, ("a",))


async def test_a_reconcile_builds_on_its_own_writes(client):
    async def write(obj, own):
        obj = await own.set_condition(obj, "Ready", True)
        await own.patch(obj, {"status": {"number": 7}}, subresource="status")
        await own.set_condition(obj, "Ready", False, fields={"number": 8})
        await own.set_condition(obj, "Ready", True)
        await own.set_condition(obj, "Built", True)
        await own.update_status(replace(obj, status=replace(obj.status, note="done")))

    status = (await in_reconcile(client, write)).status
    assert [(each.type, each.status) for each in status.conditions] == [("Ready", "True"), ("Built", "True")]
    assert status.note == "done"


async def test_the_change_of_another_writer_is_kept_or_is_a_conflict(client):
    async def write(obj, own):
        obj = await own.set_condition(obj, "Ready", False)
        await client.set_condition(obj, "Theirs", True, fields={"number": 2})
        await own.patch(obj, {"status": {"note": "mine"}}, subresource="status")
        await own.set_condition(obj, "Ready", True)
        for overwrite in (
            lambda: own.set_condition(obj, "Ready", True, fields={"number": obj.status.number + 1}),
            lambda: own.set_condition(obj, "Theirs", False),
            lambda: own.update_status(obj),
        ):
            with pytest.raises(ConflictError, match="has changed since"):
                await overwrite()

    status = (await in_reconcile(client, write)).status
    assert [(each.type, each.status) for each in status.conditions] == [("Ready", "True"), ("Theirs", "True")]
    assert status.number == 2


async def test_a_condition_is_not_set_on_a_new_object_with_the_same_name(client):
    old = await client.create(box())
    await client.delete(old)
    await client.create(box())
    with pytest.raises(ConflictError):
        await client.set_condition(old, "Ready", True)


@pytest.mark.parametrize(
    ("paths", "new"),
    [("ba", [Route(path="a", port=1), Route(path="b", port=1)]), ("aa", [Route(path="a")])],
    ids=["edited and sorted", "one of two twins"],
)
async def test_an_ambiguous_merge_is_refused(client, paths, new):
    mirrors = [{"path": path, "hidden": number} for number, path in enumerate(paths)]
    await client.apply([OPEN_CRD, stored(image="a", mirrors=mirrors)])
    found = await client.get(Site, "shop")
    with pytest.raises(kube.ApiError, match="unclear which"):
        await client.update(replace(found, spec=replace(found.spec, mirrors=new)))


async def test_fields_keep_what_the_class_lacks_and_a_renamed_item_is_refused(client):
    await client.apply([OPEN_CRD, stored(image="a")])
    obj = await client.set_condition(
        await client.get("site/shop"), "A", True, fields={"items": [{"name": "a", "hidden": 1}]}
    )
    obj = await client.set_condition(obj, "A", True, fields=Status(items=(Item(name="a", note="x"),)))
    assert obj.status["items"] == [{"name": "a", "hidden": 1, "note": "x"}]
    with pytest.raises(kube.ApiError, match="unclear which"):
        await client.set_condition(obj, "A", True, fields=Status(items=(Item(name="b"),)))


async def test_has_is_false_for_an_empty_list_and_an_immutable_list_cannot_be_emptied(client):
    class Spec(Model, rules=[cel_rule("!has(self.hosts) || self.hosts[0] != 0")]):
        hosts: tuple[int, ...] = ()
        fixed: Annotated[tuple[int, ...], cel_rule("self == oldSelf", "immutable")] = ()

    class Pool(CustomResource, group="example.com"):
        spec: Spec

    _, pool = await client.apply([Pool, Pool(metadata=ObjectMeta(name="a"), spec=Spec(fixed=(1,)))])
    with pytest.raises(kube.InvalidError, match="immutable"):
        await client.update(replace(pool, spec=Spec()))


async def test_a_condition_fits_a_built_in_kind_without_an_observed_generation(client):
    labels = {"a": "b"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    web = await client.create(manifest("apps/v1", "Deployment", "a", spec=spec))
    web = await client.set_condition(web, "example.com/Checked", False)
    assert web.status.conditions[0].reason == "NotChecked"
    assert await client.set_condition(web, "example.com/Checked", False) is web


async def test_a_naive_time_and_a_status_in_a_plain_patch_are_explained(client):
    naive = box(spec=Values(at=datetime.fromisoformat("2030-01-01T00:00:00")))
    for write in (client.create, client.apply):
        with pytest.raises(kube.InvalidError, match="needs a time zone"):
            await write(naive)
    with pytest.warns(UserWarning, match='subresource="status"'):
        await client.patch(await client.create(box()), {"status": {"note": "x"}})


async def test_the_labels_of_a_custom_object_do_not_matter_to_an_update_of_its_status(client):
    async def write(obj, own):
        await own.patch(
            obj, [{"op": "add", "path": "/status", "value": Status(number=6)}], subresource="status"
        )
        await own.patch(obj, [{"op": "add", "path": "/status/note", "value": "x"}], subresource="status")
        await own.patch(obj, {"status": {"number": 7}}, subresource="status", dry_run=True)
        await own.update_status(
            replace(obj, metadata=replace(obj.metadata, labels={}), status=Status(number=8))
        )

    assert (await in_reconcile(client, write)).status == Status(number=8)
