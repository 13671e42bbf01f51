"""When a run searches the heap for the aliases of what it replaces. A search takes longer than a typical run."""

import sys
import weakref
from contextlib import closing, contextmanager
from functools import partial
from types import ModuleType

import pytest

from kube.simulation.patches import install, references
from kube.simulation.patches.loop import PatchedLoop
from kube.simulation.patches.table import PatchRow


@pytest.fixture
def library(monkeypatch):
    """The only module in the table. Unlike with the real ones, no other code takes references to its content."""
    module = ModuleType("library")
    module.function, module.clock, module.Class = partial(int), partial(float), type("Class", (), {})
    module.function.__name__, module.clock.__name__ = "function", "clock"
    monkeypatch.setitem(sys.modules, "library", module)
    monkeypatch.setattr(install, "TABLE", [PatchRow("library", "function clock Class", None)])
    monkeypatch.setattr(install, "_CLOCK_PATHS", ("library:clock",))
    monkeypatch.setattr(install, "_ALIASES", install._Aliases())
    return module


@contextmanager
def patch():
    with closing(PatchedLoop(0)) as loop, install.install_patches(loop):
        yield


def test_a_later_run_searches_only_for_what_may_have_a_new_alias(library, monkeypatch):
    def search(name, targets):
        searches.append((name, *(each.__name__ for each in targets)))
        return getattr(references, name)(targets)

    def list_searches():
        searches.clear()
        with patch():
            return searches

    searches, kept = [], []
    for name in ("find_references", "list_foreign_holders"):
        monkeypatch.setattr(install, name, partial(search, name))
    assert list_searches()
    kept.append(library.Class())
    assert list_searches() == []
    kept.append(library.function)
    assert list_searches() == [("find_references", "function")]
    kept.append(library.clock)
    assert list_searches() == [("find_references", "clock"), ("list_foreign_holders", "clock")]
    monkeypatch.setitem(sys.modules, "imported_later", ModuleType("imported_later"))
    assert list_searches() == [("find_references", "Class")]


def test_the_next_search_releases_the_holder_of_a_former_alias(library):
    class Holder(dict):
        pass

    holder = Holder(alias=library.function)
    with patch():
        assert holder["alias"] is library.function
    former = weakref.ref(holder)
    holder = Holder(alias=holder.pop("alias"))
    with patch():
        assert former() is None


def test_a_replacement_that_a_fixture_restores_after_the_run_is_not_wrapped_again(library):
    with patch():
        replacement = library.function
    library.function = replacement
    with patch():
        assert library.function is replacement
