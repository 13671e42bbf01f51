"""Whatever value a program passes, it is refused with an error or it works, and the data stays readable."""

import asyncio
import contextlib
import inspect
import math
import os
import random
from pathlib import Path

import pytest

import kube
from kube import ApiError, Cluster, ClusterConfig, ElectionConfig, ImageRule, KubeletConfig, open_store
from kube.api.types.core_v1 import Taint
from kube.store import Compare, DeleteRange, LeaseGrant, Put, Range, StoreError, Txn
from kube.types import Tuning
from tests.host.trial import WEB, assert_healthy, assert_readable
from tests.repetitions import sample

SEEDS = range(int(os.environ.get("SEEDS", sample(1, of=2))))
ODD = [
    *(None, True, False, 0, -1, 1, 2.0, 2.5, math.nan, math.inf, 1 << 31, 1 << 63, 1 << 70),
    *("", "text", "\udc80", b"", b"bytes", bytearray(b"buffer"), Path("path"), object(), LeaseGrant(7, 60)),
    *(
        [],
        [1],
        ["a"],
        (None,),
        {"a": 1},
        {1: "a"},
        {"a": None},
        (Taint(key="a", effect="NoSchedule", time_added=1),),
    ),
]
REFUSALS = (TypeError, ValueError, OSError, kube.ConfigurationError, kube.SnapshotError)


def vary(rng, function, **valid):
    """Calls the function with valid arguments, or with one of its arguments replaced."""
    if rng.random() < 0.6:
        valid[rng.choice(list(inspect.signature(function).parameters))] = rng.choice(ODD)
    return function(**valid)


def call_store(rng, store):
    key = rng.choice([b"a", b"b", b"c"])
    operation = rng.choice(
        [vary(rng, Put, key=key, value=b"v"), vary(rng, Range, key=key), vary(rng, DeleteRange, key=key)]
    )
    compare = vary(rng, Compare, key=key, target=0, result=0, operand=0)
    calls = [
        (store.put, {"key": key, "value": b"v"}),
        (store.optimistic_put, {"key": key, "value": b"v", "mod_revision": 0}),
        (store.optimistic_delete, {"key": key, "mod_revision": 2}),
        (store.txn, {"txn": vary(rng, Txn, compares=[compare], success=[operation], failure=(operation,))}),
        (store.txn, {"txn": Txn(success=(Txn(success=(operation,)), Put(b"z", b"")))}),
        (store.grant, {"ttl": 3600}),
        (store.compact, {"revision": 2}),
        *((each, {"key": key}) for each in (store.delete_range, store.range, store.watch)),
        *((each, {"lease": 1}) for each in (store.revoke, store.keep_alive, store.time_to_live)),
    ]
    method, valid = rng.choice(calls)
    return vary(rng, method, **valid)


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
async def test_no_argument_of_a_store_call_damages_the_store(seed, tmp_path, caplog, monkeypatch):
    monkeypatch.setattr("kube.store.repair._repair_tree", lambda *_: pytest.fail("it needs a repair"))
    rng = random.Random(seed)
    async with open_store(tmp_path) as store:
        for _ in range(2000):
            with contextlib.suppress(TypeError, ValueError, StoreError):
                await call_store(rng, store)
        for lease in await store.leases():
            with contextlib.suppress(StoreError):
                await store.revoke(lease)
        before = await store.range(b"\0", b"\0")
    assert before.revision > 200
    assert "actor failed" not in caplog.text
    async with open_store(tmp_path) as store:
        assert await store.range(b"\0", b"\0") == before


def list_options():
    """Yields the name of each option, and a function that puts a value for it into the cluster's arguments."""
    for name in ClusterConfig.__struct_fields__:
        # These remove a part that the rollout needs, or name something outside of the test.
        if name not in ("nodes", "controllers", "scheduler", "data_dir", "store", "tracing", "replicas"):
            yield name, lambda value, name=name: {name: value}
    nested = {
        KubeletConfig: lambda **one: {
            "nodes": [KubeletConfig(**{"node_name": "odd", **one}), KubeletConfig(node_name="b")]
        },
        ImageRule: lambda **one: {
            "runtime": "simulated",
            "programs": [ImageRule(**{"image": "other", "command": "true", **one})],
        },
        ElectionConfig: lambda **one: {"leader_election": ElectionConfig(**one)},
        Tuning: lambda **one: {"tuning": Tuning(**one)},
    }
    for cls, build in nested.items():
        for name in set(cls.__struct_fields__) - {"register_node"}:
            yield f"{cls.__name__}.{name}", lambda value, name=name, build=build: build(**{name: value})


async def try_option(build, value, data_dir):
    try:
        cluster = Cluster(data_dir=data_dir, **build(value))
        await cluster.start()
    except (*REFUSALS, ApiError) as error:
        if isinstance(error, TimeoutError):
            raise
        return
    try:
        await assert_healthy(cluster)
    finally:
        await cluster.stop()
    await assert_readable(data_dir)


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
async def test_an_option_is_refused_or_the_cluster_works(seed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = random.Random(seed)
    for name, build in sorted(list_options()):
        value = rng.choice(ODD)
        print(name, ascii(value))  # noqa: T201  # pytest shows it after a failure
        await try_option(build, value, tmp_path / name)


@pytest.mark.parametrize("seed", SEEDS)
async def test_a_fault_rule_is_refused_or_only_fails_requests(seed):
    rng = random.Random(seed)
    fields = (
        "status",
        "retry_after",
        "user",
        "agent",
        "verb",
        "namespace",
        "name",
        "nth",
        "times",
        "share",
        "seed",
    )
    async with Cluster() as cluster:
        for _ in range(300):
            try:
                rule = cluster.faults.fail(
                    resource="secrets", optional=True, **{rng.choice(fields): rng.choice(ODD)}
                )
            except TypeError, ValueError:
                continue
            with rule, contextlib.suppress(ApiError):
                await cluster.client.list("secrets")
        await assert_healthy(cluster)


@pytest.fixture
def home(tmp_path, monkeypatch):
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))
    (tmp_path / "cwd").mkdir()
    monkeypatch.chdir(tmp_path / "cwd")
    return tmp_path


@pytest.mark.parametrize("prefix", ["~", "$HOME"])
async def test_paths_are_expanded_as_in_a_shell(home, prefix):
    (home / "web.yaml").write_text(WEB)
    audit = {"policy": {"rules": [{"level": "None"}]}, "log": f"{prefix}/audit.log"}
    settings = {"data_dir": f"{prefix}/data", "manifests": f"{prefix}/*.yaml", "audit": audit}
    async with Cluster(listen=("127.0.0.1", 0), **settings) as cluster:
        kube.write_kubeconfig(f"{prefix}/config", cluster.kubeconfig())
        async with kube.Client.from_kubeconfig(f"{prefix}/config") as client:
            await client.get("deployment/web")
    assert {each.name for each in home.iterdir()} == {"audit.log", "config", "cwd", "data", "web.yaml"}
    assert not list((home / "cwd").iterdir())


async def test_a_directory_that_an_earlier_release_created_under_a_tilde_is_still_used(home, caplog):
    async with open_store(home / "cwd/~/data") as store:
        await store.put(b"a", b"1")
    async with open_store("~/data") as store:
        assert (await store.range(b"a")).count == 1
    assert "move it" in caplog.text


async def test_a_relative_data_directory_survives_a_change_of_directory(home):
    async with open_store("data") as store:
        os.chdir(home)
        assert Path(store.front.directory.path) == home / "cwd/data"
        await asyncio.gather(store.put(b"a", b"1"))


def test_an_empty_data_directory_is_refused():
    with pytest.raises(ValueError, match="data_dir is empty"):
        Cluster(data_dir="")


def test_an_unset_variable_in_a_path_is_reported(home, caplog):
    Cluster(data_dir="$NO_SUCH_VARIABLE/data")
    assert "the variable NO_SUCH_VARIABLE is not set" in caplog.text
