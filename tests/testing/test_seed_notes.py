"""Libraries that containers would share, and the limits that pytest's summary names."""

import importlib
import sys
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from unittest import mock

import pytest

from kube import ImageRule
from kube.simulation.network.workers import describe_other_workers
from kube.testing.seed_reports import show_notes
from kube.testing.seeded_run import SeededRun
from tests.simulation.network.pods import add_pod

MAIN = """
import asyncio
LIMITS = {"orders": 1}
async def main(pod):
    await asyncio.Event().wait()
"""
POOL = """
import functools, socket
@functools.cache
def connect():
    server = socket.create_server(("127.0.0.1", 0))
    return server, socket.create_connection(server.getsockname())
def take():
    connect()[1].sendall(b"x")
"""


@pytest.fixture
def run_shop(tmp_path, monkeypatch):
    """Runs an application that begins with ``source``, and returns the lines for the summary."""

    def run(source="", pods="ab", during=nullcontext, container=None, **settings):
        async def test(kube_cluster):
            with during():
                for name in pods:
                    await add_pod(kube_cluster, name, image="web", container=container)

        (tmp_path / "noted_shop.py").write_text(source + MAIN)
        rule = ImageRule(image="web", app="noted_shop:main", directory=str(tmp_path))
        seeded = SeededRun(0, is_verbose=False, **{"programs": [rule], **settings})
        seeded.call(test, {"kube_cluster": None})
        return seeded.notes

    (tmp_path / "noted_shop.py").write_text(MAIN)
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/tickets.py").write_text("left = [1]\ndef take(): left.pop()")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    yield run
    for name in ("noted_shop", "tickets", "box_office"):
        sys.modules.pop(name, None)


TAKE = "tickets.left.pop() if tickets.left else __import__('pytest').fail('sold twice')"


@pytest.mark.parametrize(
    "source",
    [
        "import tickets",
        "import importlib; tickets = importlib.import_module('tickets')",
        "from box_office import tickets",
        "def load():\n    import tickets\n    return tickets\ntickets = load()",
    ],
)
@pytest.mark.parametrize("is_loaded", [False, True])
def test_each_container_imports_its_own_copy_of_a_library(run_shop, tmp_path, source, is_loaded):
    (tmp_path / "site-packages/box_office.py").write_text("import tickets")
    if is_loaded:
        importlib.import_module("box_office")
    assert run_shop(f"{source}\n{TAKE}") == []
    assert importlib.import_module("tickets").left == [1]


def test_a_library_outside_of_site_packages_is_copied(run_shop, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend((tmp_path / "site-packages").rename(tmp_path / "editable"))
    assert run_shop(f"import tickets\n{TAKE}") == []


def test_containers_share_a_checked_library(run_shop):
    with pytest.raises(pytest.fail.Exception, match="sold twice"):
        run_shop(f"import tickets\n{TAKE}", checked_modules=["tickets"])


def test_a_compiled_library_fails_a_test_with_two_containers_until_it_is_checked(run_shop):
    source = "import json, aiohttp, kube, tickets, psutil\ndef unused(): import missing, re2"
    with pytest.raises(
        RuntimeError, match=r'state of psutil\. Only real time .* checked_modules=\["psutil"\]'
    ):
        run_shop(source)
    assert run_shop(source, "a") == []
    assert run_shop(source, checked_modules=["psutil"]) == []


@pytest.mark.parametrize(
    "source", ["import yaml; yaml.SafeLoader.add_constructor", "from yaml import YAMLObject"]
)
def test_yaml_fails_a_test_only_if_the_code_uses_custom_tags(run_shop, source):
    with pytest.raises(RuntimeError, match=r'Pass fresh_modules=\["yaml"\]'):
        run_shop(source)


def test_containers_may_share_yaml_to_load_documents(run_shop):
    assert run_shop("import yaml; yaml.safe_load('a')") == []


FUNCTIONS = """
import tickets as office
from tickets import left
def count(): return len(left)
class Shop:
    async def serve(self, pod): count(); await main(pod)
async def by_alias(pod): office.left; await main(pod)
async def by_class(pod): await Shop().serve(pod)
"""


@pytest.mark.parametrize("name", ["by_alias", "by_class"])
def test_coroutine_functions_that_use_a_library_fail_and_are_referred_to_module_name(
    run_shop, tmp_path, name
):
    (tmp_path / "noted_shop.py").write_text(FUNCTIONS + MAIN)
    module = importlib.import_module("noted_shop")
    with pytest.raises(RuntimeError, match=r"state of tickets\. Run them as module:name"):
        run_shop(FUNCTIONS, programs={"web": getattr(module, name)})
    assert run_shop(FUNCTIONS, programs={"web": module.main}) == []


def test_an_import_that_fails_only_in_a_later_container_names_the_shared_library(run_shop):
    (note,) = run_shop("import tickets; tickets.take()", checked_modules=["tickets"])
    assert "raised IndexError in another. They share tickets" in note


@pytest.mark.parametrize(("names", "message"), [("tickets", "a list of names"), (["tikets"], "is not one")])
def test_a_mistake_in_checked_modules_is_refused(run_shop, names, message):
    with pytest.raises((TypeError, ValueError), match=f"checked_modules .*{message}"):
        run_shop(checked_modules=names)


def test_a_library_that_lends_a_connection_to_another_container_is_named(run_shop, tmp_path):
    (tmp_path / "site-packages/tickets.py").write_text(POOL)
    source = "import tickets; tickets.take()"
    (note,) = run_shop(source, checked_modules=["tickets"])
    assert 'add "tickets" to fresh_modules' in note
    assert run_shop(source, fresh_modules=["tickets"]) == []


@pytest.mark.parametrize(
    "patch", [lambda: mock.patch("noted_shop.LIMITS", 5), lambda: mock.patch.dict("noted_shop.LIMITS", a=2)]
)
def test_a_patch_in_the_test_is_named(run_shop, patch):
    (note,) = run_shop(during=patch)
    assert "the test patches noted_shop" in note


def test_a_patch_of_a_fixture_is_named(run_shop, monkeypatch):
    monkeypatch.setattr("noted_shop.LIMITS", 5)
    (note,) = run_shop()
    assert "the test patches noted_shop" in note


def test_a_patch_of_a_library_that_containers_copy_fails_the_test(run_shop):
    with pytest.raises(RuntimeError, match=r'the test patches tickets.*checked_modules=\["tickets"\]'):
        run_shop("import tickets", during=partial(mock.patch, "tickets.left", []))


def test_a_patch_that_reaches_the_containers_is_not_named(run_shop):
    patch = partial(mock.patch, "noted_shop.tickets.left", [])
    assert run_shop("import tickets", during=patch, checked_modules=["tickets"]) == []


def test_the_workers_and_time_zone_of_two_pods_are_named_once(run_shop):
    container = {"command": ["gunicorn", "-w4"], "env": [{"name": "TZ", "value": "Asia/Tokyo"}]}
    zone, workers = run_shop(container=container)
    assert "TZ=Asia/Tokyo" in zone
    assert "WSGI_THREADS=4" in workers


@pytest.mark.parametrize(
    ("command", "variables", "ending"),
    [
        ("gunicorn shop:app", {}, "WSGI_THREADS=1."),
        ("sh -c 'gunicorn --workers 2 --threads=3'", {}, "WSGI_THREADS=6."),
        ("gunicorn -c settings.py", {}, "serves at once."),
        ("gunicorn -w $COUNT", {}, "serves at once."),
        ("gunicorn -w 2 -k uvicorn.workers.UvicornWorker", {}, "more replicas."),
        ("uvicorn shop:app", {"WEB_CONCURRENCY": "2"}, "more replicas."),
    ],
)
def test_other_workers_get_a_remedy(command, variables, ending):
    assert describe_other_workers(command.split(), [], variables).endswith(ending)


@pytest.mark.parametrize("command", ["", "gunicorn --threads 10", "uvicorn --workers 1", "nc -w 5"])
def test_a_command_that_gets_its_workers_is_not_named(command):
    assert not describe_other_workers(command.split(), [], {})


def test_the_remedy_for_threads_in_a_pods_arguments_is_not_repeated():
    args = ["-w4", "--threads=2"]
    assert describe_other_workers(["gunicorn"], args, {}).endswith("WSGI_THREADS=8.")
    assert "THREADS" not in describe_other_workers(["gunicorn"], args, {"WSGI_THREADS": "8"})


def test_the_summary_merges_settings_and_names_the_tests(run_shop):
    notes = run_shop("import gc, socket; gc.set_threshold(999); socket.setdefaulttimeout(7)")
    reports = [SimpleNamespace(nodeid=f"a[seed{seed}]", kube_notes=[note]) for seed, note in enumerate(notes)]
    reports += [SimpleNamespace(nodeid=f"{name}[seed0]", kube_notes=["Pass it."]) for name in "edcba"]
    lines = []
    show_notes(SimpleNamespace(stats={"passed": reports}, write_line=lines.append))
    library, settings = lines
    assert library == "kube_simulation: Pass it. (in a, b, c and 2 more)"
    assert settings.startswith("kube_simulation: settings (gc.set_threshold, socket.setdefaulttimeout) were")
    assert settings.endswith("(in a)")
