import asyncio
import functools
import importlib
import sys
from pathlib import Path
from types import ModuleType

import aiohttp
import pytest

from kube import ImageRule
from kube.simulation.loop import UnsupportedIOError
from kube.simulation.patches.private_modules import PrivateModules
from kube.simulation.scope import use_real_functions
from tests.simulation.network.pods import add_pod
from tests.simulation.patches.runs import Container, simulate

MAIN = """
import os, pathlib, time
import prometheus_client

time.sleep(0.5)  # so that the imports of two containers overlap
NAME = os.environ["HOSTNAME"] + os.environ["OF_RULE"]
HITS = prometheus_client.Counter("hits", "")

def app(environ, start_response):
    from parts import visits

    if environ["PATH_INFO"] == "/crash":
        os._exit(1)
    visits.count += 1
    print("visit", visits.count)
    start_response("200 OK", [])
    return [f"{NAME} {visits.count} {pathlib.Path('label').read_text()}".encode()]
"""


def write_rule(directory, app="main:app", **fields):
    (directory / "parts").mkdir(parents=True)
    (directory / "parts/visits.py").write_text("count = 0")
    (directory / "main.py").write_text(MAIN)
    (directory / "label").write_text(directory.name)
    return ImageRule(
        image=directory.name, app=app, directory=str(directory), environment={"OF_RULE": "!"}, **fields
    )


async def get(ip, path="/"):
    async with aiohttp.request("GET", f"http://{ip}:8080{path}") as response:
        return await response.text()


@pytest.mark.long
@pytest.mark.parametrize("app", ["main:app", "main.py:app"])
def test_each_start_has_its_own_modules_variables_and_directory(tmp_path, app):
    async def test(kube_cluster):
        images = {"a": "red", "b": "red", "c": "blue"}
        a, b, c = await asyncio.gather(*[add_pod(kube_cluster, name, image=images[name]) for name in images])
        assert [await get(ip) for ip in (a, b, a, c)] == ["a! 1 red", "b! 1 red", "a! 2 red", "c! 1 blue"]
        assert observe_host() == before
        assert (await kube_cluster.client.logs("a")).endswith("visit 1\nvisit 2\n")
        with pytest.raises(aiohttp.ClientError):
            await get(a, "/crash")
        await asyncio.sleep(30)
        assert [await get(a), await get(b)] == ["a! 1 red", "b! 2 red"]

    def observe_host():
        return (
            Path.cwd(),
            list(sys.path),
            [sys.modules.get(name) for name in ("main", "parts", "prometheus_client")],
        )

    before = observe_host()
    rules = [write_rule(tmp_path / name, app) for name in ("red", "blue")]
    simulate(test, programs=rules, fresh_modules=["prometheus_client"], start_delay=0)
    assert observe_host() == before


async def start_pod(kube_cluster):
    await add_pod(kube_cluster, "a", image="red")


@pytest.mark.parametrize(
    ("is_host_image", "message"), [(False, "pass patch=True"), (True, "leave out hostImage")]
)
def test_an_application_that_needs_more_than_the_run_has_is_refused(tmp_path, is_host_image, message):
    with pytest.raises(UnsupportedIOError, match=message):
        simulate(start_pod, programs=[write_rule(tmp_path / "red", host_image=is_host_image)], patch=False)


def test_a_virtual_environment_gets_a_warning(tmp_path):
    rule = write_rule(tmp_path / "red", venv=sys.prefix)
    with pytest.warns(RuntimeWarning, match="venv of red has no effect"):
        simulate(start_pod, programs=[rule], fresh_modules=["prometheus_client"])


def test_an_application_owns_the_modules_and_plain_folders_beside_it(tmp_path, monkeypatch):
    for name in ("app/parts", "app/aiohttp", "app/static-files", "app/spread", "site-packages/spread"):
        (tmp_path / name).mkdir(parents=True)
    for name in ("app/util.py", "app/LICENSE", "site-packages/shop.py", "site-packages/library.py"):
        (tmp_path / name).touch()
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    assert PrivateModules(["shop"], tmp_path / "app", ()).packages == {"shop", "util", "parts", "spread"}


@pytest.mark.parametrize(("is_isolated", "expected"), [(True, ["a b"]), (False, [])])
def test_only_a_running_application_prints_whole_lines_to_its_log(tmp_path, is_isolated, expected):
    async def main():
        if is_isolated:
            asyncio.get_running_loop().isolate_modules(["main"], tmp_path)
        sys.stdout.write("a ")
        sys.stdout.write("b\n")
        with use_real_functions():
            sys.stdout.write("outside\n")
        try:
            await asyncio.sleep(100)
        finally:
            sys.stdout.write("unwound\n")

    async def test():
        container = Container(main)
        container.process.write_log = lambda text, _: lines.append(text)
        await asyncio.sleep(1)
        container.kill()

    lines = []
    simulate(test)
    assert lines == expected


def test_a_library_that_an_application_imports_first_stays_shared(tmp_path, monkeypatch):
    async def main():
        asyncio.get_running_loop().isolate_modules(["main"], tmp_path)
        importlib.import_module("shared_library")

    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/shared_library.py").touch()
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    simulate(lambda: Container(main))
    assert sys.modules.pop("shared_library", None)


def test_an_application_owns_a_package_that_has_replaced_itself_with_an_object(tmp_path, monkeypatch):
    (tmp_path / "settings").mkdir()
    (tmp_path / "settings/__init__.py").touch()
    monkeypatch.setitem(sys.modules, "settings", object())
    assert "settings" in PrivateModules(["main"], tmp_path, ()).packages


def test_the_end_of_a_run_empties_the_caches_of_fastapi(monkeypatch):
    module = ModuleType("fastapi.dependencies.models")
    module.inspect_handler = functools.cache(str)
    module.inspect_handler(get)
    monkeypatch.setitem(sys.modules, module.__name__, module)
    simulate(lambda: asyncio.sleep(0))
    assert module.inspect_handler.cache_info().currsize == 0


def test_a_rule_with_mounts_is_refused(tmp_path):
    with pytest.raises(UnsupportedIOError, match="mounts or workingDir"):
        simulate(start_pod, programs=[write_rule(tmp_path / "red", mounts={"/app": tmp_path})])
