"""A registration or monkey patch lives as long as the code that has made it."""

import asyncio
import builtins
import codecs
import copyreg
import csv
import importlib
import json
import logging
import mimetypes
import sqlite3
import sys
import time
from contextlib import suppress

import pytest

from kube.testing.seeded_run import SeededRun
from tests.simulation.patches.runs import Container

HEADER = """
import builtins, codecs, copyreg, csv, functools, json, logging, mimetypes, sqlite3, sys, time
class Finder:
    def find_spec(self, *_): pass
def refuse(path): raise ImportError
def search(name): return codecs.lookup("ascii") if name == "shop" else None
def wrap(real): return functools.wraps(real)(lambda *args, **options: real(*args, **options))
"""


def find_codec():
    with suppress(LookupError):
        return codecs.lookup("shop")


CHANGES = {
    "sys.meta_path": ("sys.meta_path.insert(0, Finder())", sys.meta_path.copy),
    "sys.path_hooks": ("sys.path_hooks.append(refuse)", sys.path_hooks.copy),
    "codecs.register": ("codecs.register(search)", find_codec),
    "copyreg.pickle": ("copyreg.pickle(memoryview, str)", copyreg.dispatch_table.copy),
    "csv.register_dialect": ("csv.register_dialect('shop')", csv.list_dialects),
    "logging.addLevelName": ("logging.addLevelName(23, 'SHOP')", logging.getLevelNamesMapping),
    "mimetypes.add_type": (
        "mimetypes.add_type('a/shop', '.shop')",
        lambda: (mimetypes.guess_type("a.shop"), mimetypes.guess_extension("a/shop")),
    ),
    "sqlite3.register_adapter": ("sqlite3.register_adapter(range, str)", sqlite3.adapters.copy),
    "sqlite3.register_converter": ("sqlite3.register_converter('shop', str)", sqlite3.converters.copy),
    "json.dumps": ("setattr(json, 'dumps', wrap(json.dumps))", lambda: json.dumps),
    "json.encoder.JSONEncoder.default": (
        "json.JSONEncoder.default = wrap(str)",
        lambda: json.JSONEncoder.default,
    ),
    "builtins.print": ("builtins.print = functools.partial(print, flush=True)", lambda: builtins.print),
}


@pytest.fixture
def run_shop(tmp_path, monkeypatch):
    """Imports an application in two containers, and returns the lines for the summary."""

    def run(source, library="", in_test=int, **settings):
        async def main():
            asyncio.get_running_loop().isolate_modules(["own_shop"], tmp_path)
            importlib.import_module("own_shop")

        async def test():
            await Container(main)
            await Container(main)
            in_test()

        (tmp_path / "own_shop.py").write_text(HEADER + source)
        (tmp_path / "site-packages/toolkit.py").write_text(HEADER + library)
        importlib.invalidate_caches()
        seeded = SeededRun(0, is_verbose=False, checked_modules=["toolkit"], **settings)
        seeded.call(test, {})
        return seeded.notes

    (tmp_path / "site-packages").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    for owner, name in ((json, "dumps"), (json.JSONEncoder, "default"), (builtins, "print")):
        monkeypatch.setattr(owner, name, getattr(owner, name))
    mimetypes.guess_type("a")
    tables = [copyreg.dispatch_table, sys.modules["_csv"]._dialects, sqlite3.adapters, sqlite3.converters]
    tables += [logging._levelToName, logging._nameToLevel, mimetypes.types_map, *mimetypes._db.types_map_inv]
    keys = list(map(set, tables))
    hooks = list(sys.meta_path), list(sys.path_hooks)
    yield run
    sys.meta_path[:], sys.path_hooks[:] = hooks
    for table, old in zip(tables, keys, strict=True):
        for key in table.keys() - old:
            del table[key]
    vars(logging).pop("SHOP", None)
    if library := sys.modules.pop("toolkit", None):
        codecs.unregister(library.search)


@pytest.mark.parametrize("name", CHANGES)
def test_what_the_application_sets_is_restored_and_named(run_shop, name):
    source, read = CHANGES[name]
    before = read()
    (note,) = run_shop(source)
    assert f"({name}) were changed for all containers at once, until the test ended" in note
    assert read() == before


@pytest.mark.parametrize("name", CHANGES)
def test_what_a_library_sets_once_stays_and_is_named(run_shop, name):
    source, read = CHANGES[name]
    before = read()
    (note,) = run_shop("import toolkit; toolkit.start()", f"@functools.cache\ndef start(): {source}")
    assert f"({name}) were changed for all containers and for later tests" in note
    assert read() != before


def test_what_a_library_sets_at_import_stays_and_is_not_named(run_shop):
    before = {read: read() for _, read in CHANGES.values()}
    assert run_shop("import toolkit", "\n".join(source for source, _ in CHANGES.values())) == []
    assert all(read() != value for read, value in before.items())


def test_a_fresh_librarys_hooks_for_itself_are_removed_and_not_named(run_shop):
    before = list(sys.meta_path), dict(copyreg.dispatch_table)
    library = "sys.meta_path.append(Finder()); copyreg.pickle(Finder, str)"
    assert run_shop("import toolkit", library, fresh_modules=["toolkit"]) == []
    assert (sys.meta_path, copyreg.dispatch_table) == before


@pytest.mark.parametrize(
    "source",
    [
        "toolkit.call_once(lambda: logging.addLevelName(23, 'SHOP'))",
        "logging.addLevelName(23, 'SHOP'); toolkit.call_once(logging.addLevelName, 23, 'SHOP')",
        "if not hasattr(logging, 'SHOP'): logging.addLevelName(23, 'SHOP'); setattr(logging, 'SHOP', 23)",
    ],
    ids=["callback", "also by a library", "behind a flag"],
)
def test_a_registration_that_a_later_run_may_skip_stays(run_shop, source):
    library = "done = []\ndef call_once(call, *args): done or done.append(call(*args))"
    (note,) = run_shop(f"import toolkit\n{source}", library)
    assert "for later tests" in note
    assert logging.getLevelName(23) == "SHOP"


def test_the_applications_flag_is_removed_with_its_registration(run_shop):
    run_shop("logging.SHOP = 23\nlogging.addLevelName(23, 'SHOP')")
    assert (hasattr(logging, "SHOP"), logging.getLevelName(23)) == (False, "Level 23")


def test_a_replacement_of_a_simulated_function_is_named(run_shop):
    (note,) = run_shop("time.sleep = wrap(time.sleep)")
    assert "(time.sleep)" in note
    assert not hasattr(time.sleep, "__wrapped__")


def test_the_tests_own_patch_is_not_named(run_shop, monkeypatch):
    assert run_shop("", in_test=lambda: monkeypatch.setattr(json, "dump", lambda: 7)) == []
    assert json.dump() == 7


def test_an_audit_hook_gets_only_the_events_of_its_container(run_shop, monkeypatch):
    # A real hook would slow down all later tests.
    hooks = []
    monkeypatch.setattr(sys, "addaudithook", hooks.append)
    monkeypatch.setattr(sys, "audit", lambda event, *args: [hook(event, args) for hook in hooks])
    source = "import toolkit\nsys.addaudithook(toolkit.record)\nsys.audit('shop')"
    library = "seen = []\ndef record(event, _): event == 'shop' and seen.append(event)"
    assert run_shop(source, library, in_test=lambda: sys.audit("shop")) == []
    sys.audit("shop")
    assert sys.modules["toolkit"].seen == ["shop"] * 2
