"""Image references that name a program directly: ``host:///usr/bin/date`` is a host program, and
``python://shop.app:serve`` is a coroutine function in the embedding application.

Only the ``process`` runtime supports such references. To keep pods from starting arbitrary programs, each
reference must be allowed by a rule. A rule is written like the reference, and may contain ``*`` wildcards.
"""

import re
from collections.abc import Awaitable, Callable
from importlib import import_module
from typing import Any, Final

from kube.cri.interface import RuntimeServiceError

HOST: Final = "host://"
PYTHON_SCHEME: Final = "python://"
RUNTIME: Final = "process"
_PROGRAM_IMAGE_PATTERN: Final = re.compile(r"host://(?!(?:.*/)?\.\.(?:/|$))\S+|python://\w+(?:\.\w+)*:\w+")
"""Matches a ``host://`` or ``python://`` image reference. Paths with ``..`` are rejected, because they could
escape the directory that a rule allows.
"""


def is_host_program_image(image: str) -> bool:
    return _PROGRAM_IMAGE_PATTERN.fullmatch(image) is not None


def import_coroutine_function(image: str) -> Callable[[Any], Awaitable[object]]:
    """Imports the function that a ``python://`` reference names. Raises RuntimeServiceError."""
    module, _, name = image.removeprefix(PYTHON_SCHEME).partition(":")
    try:
        return getattr(import_module(module), name)  # type: ignore[no-any-return]  # imported dynamically
    except (ImportError, AttributeError) as error:
        raise RuntimeServiceError(f'failed to resolve reference "{image}": {error}') from None
