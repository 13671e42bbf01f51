"""Decides which installed libraries each container imports afresh."""

import sys
from importlib.machinery import EXTENSION_SUFFIXES, PathFinder
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from kube.base.cache import memoize

SAFE: Final = frozenset(
    {
        *("aiohttp", "fastapi", "flask", "hypercorn", "quart", "starlette", "uvicorn", "werkzeug"),
        *("aio_pika", "aiosqlite", "asyncpg", "httpx", "nats", "redis", "requests", "websockets"),
        *("aiofiles", "aiolimiter", "anyio", "cachetools", "msgspec", "pydantic", "pydantic_settings"),
        *("psycopg", "psycopg_pool"),
        *("kube", "pytest", "_pytest", "tenacity", "typing_extensions", "yarl", "__main__"),
        "time_machine",  # before version 3, it imports itself in each call of a clock, and a second copy crashes
        # The libraries above use these, and would not recognize the classes of a second copy.
        *(
            "aiormq",
            "annotated_types",
            "attr",
            "attrs",
            "certifi",
            "click",
            "dotenv",
            "h11",
            "h2",
            "httpcore",
        ),
        *(
            "idna",
            "itsdangerous",
            "jinja2",
            "markupsafe",
            "multidict",
            "pamqp",
            "pydantic_core",
            "sniffio",
            "urllib3",
        ),
        # Compiled libraries
        *("bcrypt", "charset_normalizer", "cryptography", "greenlet", "msgpack", "orjson", "ujson"),
        *sys.stdlib_module_names,
    }
)
"""In ordinary use, these keep settings and data in objects that the application creates."""
SHAREABLE: Final = frozenset({"sqlalchemy", "structlog"})
"""These keep their data in objects too, but have global settings. So a container gets a copy where it can."""
_HOOKING: Final = frozenset({"sentry_sdk"})
"""Each copy of these would add its hooks to the libraries that containers share."""


def is_installed(package: str) -> bool:
    return sys.modules.get(package) is not None or (package not in sys.modules and bool(find_spec(package)))


def is_separable(package: str) -> bool:
    """Returns whether the package has only Python source, so that it can be imported a second time."""
    module = sys.modules.get(package)
    spec = find_spec(package) if module is None else getattr(module, "__spec__", None)
    spec = spec or PathFinder.find_spec(package)
    if spec is None or package in _HOOKING:
        return False
    if spec.submodule_search_locations is None:
        return (spec.origin or "").endswith(".py")
    return not any(map(_has_compiled_files, spec.submodule_search_locations))


@memoize(1024, keep=True)
def _has_compiled_files(directory: str) -> bool:
    return any(each.name.endswith(tuple(EXTENSION_SUFFIXES)) for each in Path(directory).rglob("*"))
