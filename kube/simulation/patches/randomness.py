"""Random sources that follow the seed. Each container has its own."""

from typing import Any

from kube.simulation.patches.imports import IS_SHARED_IMPORT
from kube.simulation.patches.loop import get_loop


def call_own_generator(real: Any, *arguments: Any, **options: Any) -> Any:
    """Replaces a method of the generator behind the functions of ``random``."""
    if IS_SHARED_IMPORT.get():
        return real(*arguments, **options)
    return getattr(get_loop().get_state().random, real.__name__)(*arguments, **options)


def read_entropy(real: Any, size: int) -> Any:
    # A shared module outlives the run, and so would a key that it makes at import.
    if IS_SHARED_IMPORT.get():
        return real(size)
    return get_loop().get_state().draw_entropy(size, get_loop().time())


def seed_generator(real: Any, generator: Any, a: Any = None, version: int = 2) -> None:
    if a is None and not IS_SHARED_IMPORT.get():
        a = get_loop().get_state().draw_entropy(16, get_loop().time())
    real(generator, a, version)
