"""What each container has for itself, because a process would."""

import asyncio
import os
import random
import sys
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType
from typing import Any
from weakref import WeakKeyDictionary


class PrivateModules:
    """A container's own copies of some top-level packages, and its working directory."""

    def __init__(self, packages: Collection[str], directory: Path) -> None:
        self.packages = packages
        self.names = {name for name in tuple(sys.modules) if name.partition(".")[0] in packages}
        """The modules of those packages that anything has imported."""
        self._hidden: dict[str, ModuleType] = {}
        self._directory = str(directory)
        self._other_directory = ""

    def enter(self) -> None:
        self._swap_modules()
        sys.path.insert(0, self._directory)
        self._other_directory = os.getcwd()  # noqa: PTH109  # pathlib is too slow for each switch
        os.chdir(self._directory)

    def leave(self) -> None:
        self._swap_modules()
        sys.path.remove(self._directory)
        os.chdir(self._other_directory)

    def _swap_modules(self) -> None:
        modules = sys.modules
        visible = {name: modules.pop(name) for name in self.names if name in modules}
        modules.update(self._hidden)
        self._hidden = visible


class ProcessState:
    def __init__(self, seed: str, main_ended: asyncio.Future[None]) -> None:
        self.random = random.Random(f"random {seed}")
        self.entropy = random.Random(f"entropy {seed}")
        self.main_ended = main_ended
        self.variables: dict[Any, Any] | None = None
        """The content of ``os.environ``, in its internal encoding."""
        self.signal_handlers: dict[int, Any] = {}
        self.exit_functions: list[tuple[object, Callable[[], object]]] = []
        self.default_executor: ThreadPoolExecutor | None = None
        self.executors: WeakKeyDictionary[ThreadPoolExecutor, ThreadPoolExecutor] = WeakKeyDictionary()
        """This process's copy of each executor that it has used."""
        self.anyio_variables: dict[Any, Any] = {}
        self.modules: PrivateModules | None = None
