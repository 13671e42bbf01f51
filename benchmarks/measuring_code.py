"""Lets both sides of `--against` use the same code to measure."""

import os
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

CURRENT_PACKAGE = "KUBE_BENCH_PACKAGE"
"""The environment variable with the directory of the `kube` package that started the comparison."""
MEASURING_CODE = {"kube.bench": "", "kube.base.process.usage": "base/process"}
"""Both sides import these modules from that package, so that they are measured alike. Values are directories."""


class _Finder:
    @staticmethod
    def find_spec(name: str, _path: Sequence[str] | None, _target: object = None) -> ModuleSpec | None:
        if name in MEASURING_CODE:
            return PathFinder.find_spec(name, [str(Path(os.environ[CURRENT_PACKAGE], MEASURING_CODE[name]))])
        return None


def share_measuring_code() -> None:
    if CURRENT_PACKAGE in os.environ:
        sys.meta_path.insert(0, _Finder)
