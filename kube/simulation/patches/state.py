"""What each container has for itself, because a process would."""

import asyncio
import hashlib
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from weakref import WeakKeyDictionary

from kube.simulation.patches.private_modules import PrivateModules


class ProcessState:
    def __init__(self, seed: str, main_ended: asyncio.Future[None]) -> None:
        self.random = random.Random(f"random {seed}")
        self.main_ended = main_ended
        self.variables: dict[Any, Any] | None = None
        """The content of ``os.environ``, in its internal encoding."""
        self.unfinished_lines = {"stdout": "", "stderr": ""}
        self.signal_handlers: dict[int, Any] = {}
        self.exit_functions: list[tuple[object, Callable[[], object]]] = []
        self.default_executor: ThreadPoolExecutor | None = None
        self.executors: WeakKeyDictionary[ThreadPoolExecutor, ThreadPoolExecutor] = WeakKeyDictionary()
        """This process's copy of each executor that it has used."""
        self.anyio_variables: dict[Any, Any] = {}
        self.modules: PrivateModules | None = None
        self._seed = seed
        self._last_draw = 0.0
        self._draws = 0

    def draw_entropy(self, size: int, now: float) -> bytes:
        """Draws at earlier times have no influence. A library that keeps a random ID draws it only in the first run."""
        self._draws = self._draws + 1 if now == self._last_draw else 0
        self._last_draw = now
        return hashlib.shake_256(f"{self._seed} {now} {self._draws}".encode()).digest(size)
