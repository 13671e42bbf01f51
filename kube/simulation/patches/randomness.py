"""Random sources that follow the seed. Each container has its own."""

from typing import Any

from kube.simulation.patches.imports import IS_SHARED_IMPORT
from kube.simulation.patches.loop import get_loop, get_process
from kube.simulation.patches.settings import get_settings
from kube.simulation.scope import SCOPE


def call_own_generator(real: Any, *arguments: Any, **options: Any) -> Any:
    """Replaces a method of the generator behind the functions of ``random``."""
    if IS_SHARED_IMPORT.get():
        return real(*arguments, **options)
    return getattr(get_loop().get_state().random, real.__name__)(*arguments, **options)


def set_state(real: Any, *arguments: Any, **options: Any) -> Any:
    """With ``patch=False``, all containers use the host's generator."""
    if SCOPE.loop is not None:
        return call_own_generator(real, *arguments, **options)
    if get_process() and not IS_SHARED_IMPORT.get():
        generator = real.__self__
        get_settings().cleanup.callback(generator.setstate, generator.getstate())
        get_settings().note_change("random.seed")
    return real(*arguments, **options)


def read_entropy(real: Any, size: int) -> Any:
    # A shared module outlives the run, and so would a key that it makes at import.
    if IS_SHARED_IMPORT.get():
        return real(size)
    return get_loop().get_state().draw_entropy(size, get_loop().time())


def seed_generator(real: Any, generator: Any, a: Any = None, version: int = 2) -> None:
    if a is None and not IS_SHARED_IMPORT.get():
        a = get_loop().get_state().draw_entropy(16, get_loop().time())
    real(generator, a, version)
