"""Under kube_server, clients that were imported earlier don't use the developer's kubeconfig."""

import os
import subprocess
import sys
from types import ModuleType, SimpleNamespace

import pytest

from kube.testing import redirect
from tests.platforms.home import home_variables

TESTS = """
import asyncio, os, pytest
import kubernetes.config, kubernetes.aio.config, kubernetes_asyncio.config

MY_KUBECONFIG = OUTER = os.environ["KUBECONFIG"]

def load():
    kubernetes.config.load_kube_config()
    asyncio.run(kubernetes.aio.config.load_kube_config())
    asyncio.run(kubernetes_asyncio.config.load_kube_config())

def hosts():
    packages = (kubernetes, kubernetes.aio, kubernetes_asyncio)
    return {each.client.Configuration.get_default_copy().host for each in packages}

load()

@pytest.mark.parametrize("prepare", [load, lambda: None])
def test_during(kube_server, prepare):
    prepare()
    assert hosts() == {kube_server.url}
    assert MY_KUBECONFIG == kube_server.kubeconfig != OUTER
    assert "KUBERNETES_SERVICE_HOST" not in os.environ

def test_afterwards():
    assert MY_KUBECONFIG == kubernetes.aio.config.KUBE_CONFIG_DEFAULT_LOCATION == OUTER
"""


@pytest.mark.long
def test_clients_that_have_read_the_outer_kubeconfig_use_the_cluster_of_the_test(kube_server, tmp_path):
    (tmp_path / "test_clients.py").write_text(TESTS)
    outer = {
        "KUBECONFIG": kube_server.kubeconfig,
        **home_variables(tmp_path),
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
    }
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, env=os.environ | outer, check=True)


@pytest.mark.parametrize(
    ("name", "variables"),
    [
        ("kube.defaults", {"KUBECONFIG": "~/.kube/config"}),
        ("unrelated", {}),
        ("importer", {"KUBE_CONFIG_DEFAULT_LOCATION": "new", "Configuration": SimpleNamespace(_default=1)}),
    ],
)
def test_modules_that_are_no_clients_stay_as_they_are(name, variables):
    module = ModuleType(name)
    vars(module).update(variables)
    before = dict(vars(module))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(redirect, "sys", SimpleNamespace(modules={name: module}))
        with redirect.redirecting_clients("new"):
            assert vars(module) == before


EVERY_FIXTURE = """
import asyncio, kube, pytest, subprocess, sys

async def count_nodes():
    async with kube.Client.from_kubeconfig() as client:
        return len((await client.list("nodes")).items)

@pytest.mark.asyncio
async def test_without_an_address(kube_cluster):
    with pytest.raises(kube.KubeconfigError, match="use the fixture kube_server"):
        await count_nodes()

@pytest.mark.asyncio
@pytest.mark.kube_cluster(nodes=2, listen=("127.0.0.1", 0))
async def test_with_an_address(kube_cluster):
    assert await count_nodes() == 2

@pytest.mark.asyncio
async def test_beside_a_server(kube_server, kube_cluster):
    assert await count_nodes() == 1

def test_while_preparing(kube_prepare):
    counts = []
    kube_prepare("shop", lambda _: counts.append(asyncio.run(count_nodes())), nodes=3)
    assert counts == [3]

@pytest.fixture
def cleanup():
    yield
    assert kube.load_kubeconfig().current_context != "office"

def test_with_a_fixture_that_ends_later(cleanup, kube_server):
    pass

@pytest.mark.kube_simulation(seeds=1)
async def test_seeded(kube_cluster):
    assert kube.load_kubeconfig().current_context != "office"

@pytest.mark.asyncio
async def test_a_command_does_not_fall_back(kube_cluster):
    done = subprocess.run([sys.executable, "-m", "kube.cli.main", "env"], capture_output=True, text=True)
    assert done.stderr.startswith("Error") and "use the fixture kube_server" in done.stderr

def test_without_a_fixture():
    assert kube.load_kubeconfig().current_context == "office"

def test_shared(kube_kubeconfig):
    assert asyncio.run(count_nodes()) == 1

@pytest.mark.asyncio
async def test_after_the_shared_one(kube_cluster):
    with pytest.raises(kube.KubeconfigError):
        await count_nodes()
"""


@pytest.mark.long
def test_under_every_fixture_a_default_client_reaches_the_tests_cluster_or_none(tmp_path):
    (tmp_path / "test_it.py").write_text(EVERY_FIXTURE)
    (tmp_path / "config").write_text("current-context: office")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        env={**os.environ, "KUBECONFIG": str(tmp_path / "config")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "10 passed in" in done.stdout, done.stdout


WORKER_TESTS = """
import multiprocessing, os, pytest
from concurrent.futures import ProcessPoolExecutor

OUTER = os.environ["KUBECONFIG"]
CONTEXTS = [multiprocessing.get_context(each) for each in multiprocessing.get_all_start_methods()]

def read(_=None):
    return os.environ["KUBECONFIG"], os.environ.get("HELM_KUBECONTEXT")

def send(connection):
    connection.send(read())

def choose():
    os.environ["KUBECONFIG"] = "chosen"

@pytest.fixture(scope="session")
def ask_old_workers():
    with CONTEXTS[0].Pool(1) as pool, ProcessPoolExecutor(1) as executor:
        yield lambda: {
            pool.apply(read), *pool.map(read, [1]), *pool.imap(func=read, iterable=[1]),
            executor.submit(read).result(), *executor.map(read, [1]),
        }

def ask_new_worker():
    receiver, sender = multiprocessing.Pipe()
    with receiver, sender:
        process = multiprocessing.Process(target=send, args=[sender])
        process.start()
        process.join()
        return receiver.recv()

def test_before(ask_old_workers):
    assert {ask_new_worker(), *ask_old_workers()} == {(OUTER, "production")}

@pytest.mark.parametrize("repetition", [1, 2])
def test_during(kube_server, ask_old_workers, repetition):
    assert {ask_new_worker(), *ask_old_workers()} == {(kube_server.kubeconfig, None)}

def test_afterwards(ask_old_workers):
    assert {ask_new_worker(), *ask_old_workers()} == {(OUTER, "production")}

@pytest.mark.parametrize("context", CONTEXTS)
def test_own_choice(kube_kubeconfig, context):
    with ProcessPoolExecutor(1, context, choose) as executor:
        assert executor.submit(read).result() == ("chosen", None)
"""


@pytest.mark.long
def test_workers_of_multiprocessing_follow_the_current_test(tmp_path):
    (tmp_path / "test_workers.py").write_text(WORKER_TESTS)
    (tmp_path / "own").touch()
    outer = {
        "KUBECONFIG": str(tmp_path / "own"),
        "HELM_KUBECONTEXT": "production",
        **home_variables(tmp_path),
    }
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, env=os.environ | outer, check=True)
