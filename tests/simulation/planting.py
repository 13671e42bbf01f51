"""Small mutations of the source, which an import hook compiles in a separate process. The files never
change.
"""

import gc
import importlib.abc
import importlib.machinery
import importlib.util
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path

from tests.simulation.outcome import STORE

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Mutant:
    """``old`` occurs once in ``file``, a path below kube. ``promise`` is what the mutation breaks, and
    ``simulation`` the one that has to find it. ``controller`` is the name of the controller that it is in.
    """

    name: str
    file: str
    old: str
    new: str
    promise: str
    simulation: str = STORE
    controller: str = ""
    step: int = 1
    """Only the runs whose seeds are multiples of this number can find it."""

    def source(self) -> str:
        text = (ROOT / "kube" / self.file).read_text(encoding="utf-8")
        if text.count(self.old) != 1:
            raise LookupError(f"{self.name}: {self.old!r} occurs {text.count(self.old)} times in {self.file}")
        return text.replace(self.old, self.new)

    @property
    def module(self) -> str:
        return "kube." + self.file.removesuffix(".py").replace("/", ".")


class _Loader(importlib.abc.SourceLoader):
    def __init__(self, path: str, source: str) -> None:
        self._path = path
        self._source = source

    def get_filename(self, fullname: str) -> str:  # the loader's interface
        return self._path

    def get_data(self, path: str) -> bytes:
        if path != self._path:
            raise OSError(path)  # no bytecode
        return self._source.encode()


class _Finder(importlib.abc.MetaPathFinder):
    def __init__(self, mutant: Mutant) -> None:
        self.mutant = mutant
        self.used = False
        self._source = mutant.source()  # during a run, its error would pass for the planted bug

    def find_spec(
        self, fullname: str, path: object, target: object = None
    ) -> importlib.machinery.ModuleSpec | None:  # the finder's interface
        if fullname != self.mutant.module:
            return None
        self.used = True
        file = str(ROOT / "kube" / self.mutant.file)
        return importlib.util.spec_from_file_location(fullname, file, loader=_Loader(file, self._source))


def hunt(mutant: Mutant, seeds: Iterable[int]) -> tuple[int, str] | None:
    """The first seed that finds the mutant, and its message. Call this in a new process."""
    assert mutant.module not in sys.modules, f"{mutant.module} was imported without the mutation"
    finder = _Finder(mutant)
    sys.meta_path.insert(0, finder)
    runs = import_module("tests.simulation.seeds")
    gc.freeze()  # a collection would otherwise copy the pages that this process shares with its parent
    gc.set_threshold(50_000, 20, 20)
    for seed in seeds:
        failures = runs.run_batch([seed], mutant.simulation).failures
        if failures:
            return seed, failures[0].words.splitlines()[0][:300]
    assert finder.used, f"{mutant.module} is not imported"
    return None
