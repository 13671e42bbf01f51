"""Redirects reads below the mount paths of read-only volumes, unless the host has the path."""

from __future__ import annotations

import builtins
import io
import os
from os import lstat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from .imports import ImportWatcher

_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_APPEND


def patch_files(mounts: dict[str, str], imports: ImportWatcher) -> None:
    """``mounts`` maps mount paths to the volumes' paths on the host."""
    missing = {path: source for path, source in mounts.items() if not _is_mounted(path, source)}
    if not missing:
        return
    redirect = _Mounts(missing).redirect
    _Reader(io, "open", redirect, lambda mode="r", *_, **__: not set(mode) & set("wax+"))
    vars(builtins)["open"] = io.open
    _Reader(os, "open", redirect, lambda flags, *_, **__: not flags & _WRITE_FLAGS)
    _Reader(os, "access", redirect, lambda mode, **_: not mode & os.W_OK)
    for name in ("stat", "lstat", "listdir", "scandir", "readlink", "listxattr", "getxattr"):
        if hasattr(os, name):
            _Reader(os, name, redirect)
    if os.name == "nt":  # there, these don't call os.stat
        for name in ("exists", "lexists", "isfile", "isdir"):
            _Reader(os.path, name, redirect)

    def patch_ssl(module: Any) -> None:
        for name in ("load_verify_locations", "load_cert_chain"):
            setattr(module.SSLContext, name, _redirect_arguments(getattr(module.SSLContext, name), redirect))

    imports.after_import("ssl", patch_ssl)


def _is_mounted(path: str, source: str) -> bool:
    try:
        return os.path.samefile(path, source)
    except OSError:
        return False


class _Mounts:
    def __init__(self, mounts: dict[str, str]) -> None:
        prefixes = ((os.path.normpath(path) + os.sep, source) for path, source in mounts.items())
        self._innermost_first = sorted(prefixes, reverse=True)

    def redirect(self, given: Any) -> Any:
        if not isinstance(given, (str, bytes, os.PathLike)):
            return given
        path = os.path.splitdrive(os.path.normpath(os.fsdecode(given)))[1] + os.sep
        for prefix, source in self._innermost_first:
            if path.startswith(prefix) and not _exists_on_host(given):
                found = os.path.normpath(os.path.join(source, path[len(prefix) :]))
                return os.fsencode(found) if isinstance(given, bytes) else found
        return given


def _exists_on_host(path: Any) -> bool:
    try:
        lstat(path)
    except OSError:
        return False
    return True


class _Reader:
    """Replaces a built-in function of a module. Unlike a function, it does not become a method in a class, which
    ``pathlib`` relies on before Python 3.11. ``is_read`` takes the arguments after the path.
    """

    def __init__(
        self,
        module: Any,
        name: str,
        redirect: Callable[[Any], Any],
        is_read: Callable[..., bool] = lambda *_, **__: True,
    ) -> None:
        self.__wrapped__ = getattr(module, name)
        self.__module__ = module.__name__
        self.__name__ = name
        self.__qualname__ = name
        self._redirect = redirect
        self._is_read = is_read
        setattr(module, name, self)
        for functions in (
            os.supports_fd,
            os.supports_dir_fd,
            os.supports_follow_symlinks,
            os.supports_effective_ids,
        ):
            if self.__wrapped__ in functions:  # shutil chooses its safe algorithms by these sets
                functions.add(self)

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        if self._is_read(*arguments[1:], **options):
            arguments = (*map(self._redirect, arguments[:1]), *arguments[1:])
            for name in options.keys() & {"file", "path"}:
                options[name] = self._redirect(options[name])
        return self.__wrapped__(*arguments, **options)

    def __reduce__(self) -> str:
        return self.__name__


def _redirect_arguments(method: Callable[..., None], redirect: Callable[[Any], Any]) -> Callable[..., None]:
    """OpenSSL opens the files itself. Both methods take two paths first."""

    def load(context: object, *arguments: Any, **options: Any) -> None:
        for name in options.keys() & {"cafile", "capath", "certfile", "keyfile"}:
            options[name] = redirect(options[name])
        method(context, *map(redirect, arguments[:2]), *arguments[2:], **options)

    return load
