"""kube-apiserver accepts the CRD of any class, and then accepts and rejects the same objects as the class."""

import os
from collections import Counter
from itertools import product
from random import Random

import pytest

import kube
from tests.real_apiserver import real_apiserver
from tests.sdk.crd.random_classes import LEAVES, ODD_VALUES, build_class, draw_model, mutate
from tests.sdk.sites import Site, site

pytestmark = pytest.mark.long
IS_SEARCH = os.environ.get("HYPOTHESIS_PROFILE") == "search"
SEEDS = range(200 if IS_SEARCH else 10)


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    with real_apiserver(tmp_path_factory.mktemp("apiserver")) as server:
        yield server.kubeconfig


@pytest.fixture
async def client(kubeconfig):
    async with kube.Client.from_kubeconfig(kubeconfig) as client:
        yield client


async def judge(client, cls, spec) -> str:
    """Returns "accepted" or "rejected" if the server and the class agree, and otherwise how they differ."""
    data = {"apiVersion": "example.com/v1", "kind": cls.__name__, "metadata": {"name": "a"}, "spec": spec}
    try:
        instance = kube.from_dict(data, cls)
    except kube.ApiError as error:
        instance = error
    try:
        stored = await client.create(data, dry_run=True, field_validation="Strict")
    except kube.ApiError as error:
        if error.code not in (400, 422):
            raise
        return (
            "rejected"
            if isinstance(instance, kube.ApiError)
            else f"only the server rejects {spec!r}: {error}"
        )
    if isinstance(instance, kube.ApiError):
        return f"only the class rejects {spec!r}: {instance}"
    assert kube.from_dict(kube.to_dict(stored), cls).spec == instance.spec
    assert (await client.create(instance, dry_run=True)).spec == instance.spec
    return "accepted"


async def test_random_classes_and_objects_get_the_same_verdict(client):
    shapes = {seed: draw_model(Random(seed), depth=2) for seed in SEEDS}
    classes = {seed: build_class(f"Seed{seed}", shape.annotation) for seed, shape in shapes.items()}
    await client.apply(classes.values())
    verdicts = Counter()
    for seed, shape in shapes.items():
        rng = Random(seed)
        for _ in range(5):
            valid = shape.draw(rng)
            assert await judge(client, classes[seed], valid) == "accepted", (seed, valid)
            for _ in range(5):
                verdict = await judge(client, classes[seed], mutate(rng, valid))
                verdicts[verdict if verdict in ("accepted", "rejected") else f"seed {seed}: {verdict}"] += 1
    assert verdicts.keys() == {"accepted", "rejected"}
    assert min(verdicts.values()) > verdicts.total() / 10


async def test_every_type_gives_the_same_verdict_on_odd_values(client):
    fields = {f"f{number}": leaf.annotation | None for number, leaf in enumerate(LEAVES)}
    namespace = {"__module__": __name__, "__annotations__": fields, **dict.fromkeys(fields)}
    cls = build_class("Leaves", type(kube.Model)("Spec", (kube.Model,), namespace))
    await client.apply(cls)
    pairs = list(product(fields, ODD_VALUES))
    pairs = pairs if IS_SEARCH else Random(0).sample(pairs, 200)
    verdicts = {await judge(client, cls, {name: value}) for name, value in pairs}
    assert verdicts == {"accepted", "rejected"}


async def test_rules_columns_and_subresources_work(client):
    _, created = await client.apply([Site, site()])
    with pytest.raises(kube.InvalidError, match="too few replicas"):
        await client.patch(created, {"spec": {"minReplicas": 2}})
    await client.set_condition(created, "Ready", True, fields={"replicas": 1})
    await client.scale(Site, "shop", 3)
    found = await client.wait_for(Site, "shop", lambda found: found.spec.replicas == 3)
    assert (found.status.conditions[0].type, (await client.get_scale(found)).status.replicas) == ("Ready", 1)
