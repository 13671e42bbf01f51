"""The standard library's process-wide settings."""

import asyncio
import atexit
import bdb
import codecs
import csv
import decimal
import gc
import importlib
import logging.config
import mimetypes
import os
import random
import signal
import socket
import sqlite3
import sys
import threading
import urllib.request
import warnings
from contextlib import closing
from datetime import date
from functools import cache
from pathlib import Path

import pytest

from tests.simulation.patches.runs import run_in_containers

SETTINGS = {
    "socket.setdefaulttimeout": (lambda: socket.setdefaulttimeout(7), socket.getdefaulttimeout),
    "sys.excepthook": (lambda: setattr(sys, "excepthook", print), lambda: sys.excepthook),
    "sys.path": (lambda: sys.path.append("plugins"), lambda: list(sys.path)),
    "sys.settrace": (lambda: sys.settrace(lambda *_: None), sys.gettrace),
    "sys.setprofile": (lambda: sys.setprofile(lambda *_: None), sys.getprofile),
    "threading.settrace": (lambda: threading.settrace(lambda *_: None), threading.gettrace),
    "os.chdir": (lambda: os.chdir(".."), Path.cwd),
    "gc.set_threshold": (lambda: gc.set_threshold(12345), gc.get_threshold),
    "csv.field_size_limit": (lambda: csv.field_size_limit(7), csv.field_size_limit),
    "warnings.filters": (lambda: warnings.filterwarnings("ignore", "old"), lambda: list(warnings.filters)),
    "mimetypes.add_type": (
        lambda: mimetypes.add_type("a/b", ".html"),
        lambda: mimetypes.guess_type("a.html"),
    ),
    "sqlite3.register_adapter": (lambda: sqlite3.register_adapter(date, str), sqlite3.adapters.copy),
    "codecs.register_error": (
        lambda: codecs.register_error("namereplace", codecs.ignore_errors),
        lambda: codecs.lookup_error("namereplace"),
    ),
    "install_opener": (lambda: urllib.request.install_opener(object()), lambda: urllib.request._opener),
    "logging": (logging.disable, lambda: logging.root.isEnabledFor(logging.ERROR)),
}


@pytest.mark.parametrize("name", SETTINGS)
@pytest.mark.parametrize("patch", [True, False])
def test_a_setting_is_restored_and_named(name, patch):
    change, read = SETTINGS[name]
    before = read()
    (note,) = run_in_containers(change, change, patch=patch)
    assert f"({name})" in note
    assert read() == before


def test_what_is_registered_once_serves_later_runs_and_is_named(request):
    @cache
    def initialize():
        csv.register_dialect("shop", delimiter=";")
        csv.register_dialect("excel", delimiter=";")

    request.addfinalizer(lambda: csv.unregister_dialect("shop"))
    (note,) = run_in_containers(initialize)
    assert "for later tests" in note
    assert run_in_containers(initialize, lambda: csv.get_dialect("shop")) == []
    assert csv.get_dialect("excel").delimiter == ","


def test_the_hosts_loggers_and_log_file_work_after_a_containers_dict_config(caplog, tmp_path, monkeypatch):
    handlers = {"file": {"class": "logging.FileHandler", "filename": tmp_path / "pod"}}
    config = {"version": 1, "handlers": handlers, "root": {"handlers": ["file"], "level": "ERROR"}}
    logger = logging.getLogger("billing")
    with closing(logging.FileHandler(tmp_path / "host", "w")) as handler:
        monkeypatch.setattr(logger, "handlers", [handler])
        run_in_containers(lambda: logging.config.dictConfig(config), lambda: logging.root.warning("hidden"))
        logger.warning("overdue")
    assert caplog.messages == ["overdue"]
    assert (tmp_path / "host").read_text() == "overdue\n"


def test_each_container_has_its_own_decimal_context():
    def change():
        seen.append(decimal.getcontext().prec)
        decimal.getcontext().prec = 3

    seen = [decimal.getcontext().prec]
    assert run_in_containers(change, change) == []
    assert seen == [decimal.getcontext().prec] * 3


def test_the_tests_own_log_level_is_not_named(caplog):
    assert run_in_containers(int, in_test=lambda: caplog.set_level(logging.INFO, "billing")) == []


@pytest.mark.parametrize("patch", [True, False])
def test_what_a_shared_library_sets_at_import_stays(tmp_path, monkeypatch, patch):
    (tmp_path / "vendoring.py").write_text("import sys; sys.path.append('of library')")
    monkeypatch.syspath_prepend(tmp_path)
    before = list(sys.path)
    run_in_containers(
        lambda: sys.path.append("of container"), lambda: importlib.import_module("vendoring"), patch=patch
    )
    del sys.modules["vendoring"]
    assert sys.path == [*before, "of library"]


def test_the_exception_handler_of_the_shared_loop_is_named():
    (note,) = run_in_containers(lambda: asyncio.get_running_loop().set_exception_handler(print))
    assert "set_exception_handler" in note


def test_variables_and_signal_handlers_are_restored_and_named_without_patches(monkeypatch):
    number = signal.SIGBREAK if sys.platform == "win32" else signal.SIGUSR2
    monkeypatch.setenv("SHOP", "test")
    notes = run_in_containers(
        lambda: os.environ.update(SHOP="pod"),
        lambda: signal.signal(number, print),
        in_test=lambda: monkeypatch.setenv("OF_TEST", "1"),
        patch=False,
    )
    assert [each.split()[1] for each in notes if "until" in each] == [
        "(os.environ)",
        f"(signal.{number.name})",
    ]
    assert os.environ["SHOP"] == "test"
    assert signal.getsignal(number) is not print


def test_a_containers_random_seed_ends_with_the_test_without_patches():
    before = random.getstate()
    (note,) = run_in_containers(lambda: random.seed(1), lambda: random.seed(2), patch=False)
    assert "(random.seed)" in note
    assert random.getstate() == before


def test_an_exit_function_is_named_without_patches(request):
    request.addfinalizer(lambda: atexit.unregister(int))
    (note,) = run_in_containers(lambda: atexit.register(int), patch=False)
    assert "(atexit.register)" in note


def test_a_debugger_that_starts_in_a_container_stays(request):
    previous = threading.gettrace()
    request.addfinalizer(lambda: threading.settrace(previous))
    trace = bdb.Bdb().trace_dispatch
    assert run_in_containers(lambda: threading.settrace(trace)) == []
    assert threading.gettrace() == trace


def test_the_audit_hook_of_shared_code_is_named_and_gets_only_the_events_of_containers(monkeypatch):
    # A real hook would slow down all later tests.
    hooks = []
    monkeypatch.setattr(sys, "addaudithook", hooks.append)
    monkeypatch.setattr(sys, "audit", lambda name, *args: [hook(name, args) for hook in hooks])
    seen = []
    (note,) = run_in_containers(
        lambda: sys.addaudithook(lambda name, args: name == "till" and seen.extend(args))
    )
    sys.audit("till", "test")
    run_in_containers(lambda: sys.audit("till", "container"))
    assert "for later tests" in note
    assert seen == ["container"]
