"""The limits that pytest's summary names."""

import importlib
import sys
from collections import Counter
from contextlib import nullcontext
from types import SimpleNamespace
from unittest import mock

import pytest

from kube import ImageRule
from kube.simulation.network.workers import describe_other_workers
from kube.simulation.patches import shared_libraries
from kube.testing.seed_reports import show_notes
from kube.testing.seeded_run import SeededRun
from tests.simulation.network.pods import add_pod

MAIN = """
import asyncio
LIMITS = {"orders": 1}
async def main(pod):
    await asyncio.Event().wait()
"""
SHARED_TICKETS = (
    'containers share any global state of tickets. Pass fresh_modules=["tickets"]. '
    'If sharing is harmless, pass checked_modules=["tickets"].'
)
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
    monkeypatch.setattr(shared_libraries, "_USERS", Counter())
    yield run
    for name in ("noted_shop", "tickets"):
        sys.modules.pop(name, None)


@pytest.mark.long
def test_a_library_is_named_from_its_second_container_until_it_is_fresh(run_shop):
    source = "def count():\n    from prometheus_client import Counter\ncount()"
    assert run_shop(source, "a") == []
    (note,) = run_shop(source, "a", fresh_modules=["tickets"])
    assert 'Pass fresh_modules=["prometheus_client", "tickets"]' in note
    assert run_shop(source, fresh_modules=["prometheus_client"]) == []


@pytest.mark.parametrize(
    ("source", "is_named"),
    [
        ("import yaml; yaml.safe_load('a')", False),
        ("import yaml; yaml.SafeLoader.add_constructor", True),
        ("from yaml import YAMLObject", True),
    ],
)
def test_yaml_is_named_only_if_the_code_uses_custom_tags(run_shop, source, is_named):
    assert ('Pass fresh_modules=["yaml"]' in "".join(run_shop(source))) is is_named


def test_coroutine_functions_that_share_a_library_are_referred_to_module_name(run_shop, tmp_path):
    source = "import prometheus_client"
    (tmp_path / "noted_shop.py").write_text(source + MAIN)
    programs = {"web": importlib.import_module("noted_shop").main}
    (note,) = run_shop(source, programs=programs, fresh_modules=["prometheus_client"])
    assert "Run them as module:name" in note


def test_an_import_that_fails_only_in_a_later_container_names_the_argument_that_helps(run_shop):
    source = "import tickets; tickets.take()"
    note, _ = run_shop(source)
    assert "raised IndexError in another" in note
    assert 'fresh_modules=["tickets"]' in note
    assert run_shop(source, fresh_modules=["tickets"]) == []


def test_one_line_names_the_libraries_that_are_not_known_to_be_safe(run_shop):
    source = "import json, aiohttp, kube, tickets, structlog\ndef unused(): import missing"
    (note,) = run_shop(source)
    assert 'of structlog, tickets. Pass fresh_modules=["structlog", "tickets"].' in note
    (note,) = run_shop(source, checked_modules=["structlog"])
    assert 'of tickets. Pass fresh_modules=["tickets"].' in note
    assert 'checked_modules=["structlog", "tickets"]' in note
    assert run_shop(source, checked_modules=["structlog"], fresh_modules=["tickets"]) == []


def test_a_compiled_library_is_named_but_not_suggested_as_fresh(run_shop):
    (note,) = run_shop("import psutil, tickets")
    assert 'fresh_modules=["tickets"]. Only real time separates the compiled code of psutil' in note
    assert 'checked_modules=["psutil"]' in note


def test_a_library_outside_of_site_packages_is_named(run_shop, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend((tmp_path / "site-packages").rename(tmp_path / "editable"))
    assert run_shop("import tickets") == [SHARED_TICKETS]


@pytest.mark.parametrize(("names", "message"), [("tickets", "a list of names"), (["tikets"], "is not one")])
def test_a_mistake_in_checked_modules_is_refused(run_shop, names, message):
    with pytest.raises((TypeError, ValueError), match=f"checked_modules .*{message}"):
        run_shop(checked_modules=names)


def test_a_test_whose_later_seed_adds_a_library_gets_one_line(run_shop):
    source = "import tickets, structlog"
    shorter, longer = run_shop(source, checked_modules=["structlog"]), run_shop(source)
    runs = {"a[seed0]": shorter, "a[seed1]": longer, "b[seed0]": shorter}
    reports = [SimpleNamespace(nodeid=name, kube_notes=notes) for name, notes in runs.items()]
    lines = []
    show_notes(SimpleNamespace(stats={"passed": reports}, write_line=lines.append))
    assert lines == [f"kube_simulation: {longer[0]} (in a)", f"kube_simulation: {shorter[0]} (in b)"]


def test_a_library_that_lends_a_connection_to_another_container_is_named(run_shop, tmp_path):
    (tmp_path / "site-packages/tickets.py").write_text(POOL)
    source = "import tickets; tickets.take()"
    (note,) = run_shop(source, checked_modules=["tickets"])
    assert 'add "tickets" to fresh_modules' in note
    assert run_shop(source, fresh_modules=["tickets"]) == []


def test_an_import_that_always_fails_names_the_library_without_blaming_it(run_shop):
    assert run_shop("import tickets; tickets.take(); tickets.take()") == [SHARED_TICKETS]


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


def test_a_patch_that_reaches_the_containers_is_not_named(run_shop):
    assert run_shop("import tickets", during=lambda: mock.patch("noted_shop.tickets.left", [])) == [
        SHARED_TICKETS
    ]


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


def test_the_library_that_a_fresh_library_imports_is_named(run_shop, tmp_path):
    (tmp_path / "site-packages/box_office.py").write_text("import tickets")
    (note,) = run_shop("import box_office", fresh_modules=["box_office"])
    assert 'state of tickets. Pass fresh_modules=["box_office", "tickets"].' in note
    assert not run_shop("import box_office", fresh_modules=["box_office", "tickets"])


def test_fresh_modules_is_not_suggested_if_all_shared_libraries_are_compiled(run_shop):
    (note,) = run_shop("import psutil")
    assert "fresh_modules" not in note
