"""Runs the scenarios of a question on copies of one cluster, and saves them."""

import os
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from math import ceil
from pathlib import Path
from typing import Any, Final

import yaml
from msgspec import Struct

from kube.api.types.core_v1 import Node
from kube.apimachinery.config_files import ConfigurationError
from kube.scenarios.inputs.files import LoadedScenario, load_scenario_from_bytes
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.run import Inspect, Report, ScenarioRun, run_trial_in_virtual_time
from kube.scenarios.trial import Trial

_MAX_DRAIN_SECONDS: Final = 750
"""The simulated seconds allowed for draining one node, and again for the recovery after it is uncordoned."""
_SLOW_STARTS: Final = 3
_GENERATED_FILE_HEADER: Final = "# Written by kube simulate.\n"


class Simulator(Struct, frozen=True, kw_only=True):
    origin: SourceCluster
    dump: Path
    folder: Path
    """Where the scenarios are saved."""
    common: Mapping[str, Any] = {}
    """Fields that every scenario gets, such as ``seed``."""
    accepted: Collection[str] = ()
    progress: Callable[[LoadedScenario], AbstractContextManager[Report | None]] = lambda _: nullcontext()

    def run(
        self, name: str, fields: Mapping[str, Any], *, settle: float = 0, inspect: Inspect | None = None
    ) -> Trial:
        """Runs a scenario, given the fields of its file. Without a ``duration``, it ends ``settle`` seconds after
        its last step. Raises ConfigurationError.
        """
        longest = (
            2 * self.extend_timeout(_MAX_DRAIN_SECONDS) * len(self.origin.objects_of_kind(Node)) + settle
        )
        path = self.save(name, {"duration": longest, **fields})
        loaded = load_scenario_from_bytes(path.read_bytes(), path, self.origin)
        with self.progress(loaded) as report:
            run = ScenarioRun(
                loaded, None, report, settle=None if "duration" in fields else settle, inspect=inspect
            )
            trial = run_trial_in_virtual_time(run)
        self.save(name, {**fields, "duration": ceil(trial.result.simulated)})
        return trial

    def extend_timeout(self, seconds: float) -> float:
        """Adds time for a few pods that start slowly, one after the other."""
        return seconds + _SLOW_STARTS * self.origin.siblings.longest_startup

    def save(self, name: str, fields: Mapping[str, Any]) -> Path:
        path = self.folder / f"{name}.yaml"
        refuse_to_overwrite_user_file(path, _GENERATED_FILE_HEADER.encode())
        dump = self.dump.resolve()
        with suppress(ValueError):  # on Windows, no relative path leads to another drive
            dump = Path(os.path.relpath(dump, self.folder.resolve()))
        tree = {"from": dump.as_posix(), **self.common, **fields}
        text = yaml.safe_dump(tree, sort_keys=False, default_flow_style=None)
        path.write_bytes(f"{_GENERATED_FILE_HEADER}{text}".encode())
        return path


def refuse_to_overwrite_user_file(path: Path, beginning: bytes) -> None:
    """Raises ConfigurationError if ``path`` exists and was not written by an earlier run of this command."""
    if path.exists() and not path.read_bytes().startswith(beginning):
        raise ConfigurationError(f"{path} exists already: name another folder with --write-scenario")
